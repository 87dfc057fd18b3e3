"""What a signer reviews: cards, proposals, charters and federation files.

A signer must see every term. So each term has a label here, and one without a label is an error.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, Final

from ..common.output import joined, table

_LABELS: Final = {
    "action": "Action",
    "after_entry": "Follows log entry",
    "assertions": "May assert",
    "at": "Takes effect",
    "drafted": "Drafted",
    "effect": "Effect",
    "ends": "Revokes",
    "faults": "Lying voters tolerated",
    "federation": "Federation",
    "fingerprint": "Fingerprint",
    "generation": "Key rotations so far",
    "head": "Hash of that entry",
    "holders": "Root holders",
    "inception": "Its identity",
    "issuer_key": "Issuer key",
    "issuers": "Issuers",
    "keys": "Keys",
    "life": "Valid",
    "logs_that_stay_good": "Logs that stay valid",
    "name": "Name",
    "namespaces": "Namespaces",
    "new_freshness_issuers": "Issuers that confirm revocations",
    "nodes": "Node quota",
    "org_key": "Organisation key",
    "org_threshold": "Signatures needed",
    "organisation": "Organisation",
    "organisations": "Organisations",
    "quorum": "Quorum",
    "reason": "Reason",
    "record": "Proposed record",
    "regions": "Regions",
    "root": "Root",
    "root_key": "Root key",
    "signatures_needed": "Signatures needed",
    "signed_by": "Signed by",
    "threshold": "Signatures needed",
    "voters": "Voters",
}


def review(terms: Mapping[str, Any]) -> str:
    """A table of the terms, or one table for each record of a proposal."""
    rest = {name: value for name, value in terms.items() if name != "proposal"}
    parts = [*terms.get("proposal", ()), rest]
    return "\n\n".join(table(_rows(part)) for part in parts if part)


def _rows(terms: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    for name, value in terms.items():
        for position, line in enumerate(_lines(name, value)):
            yield "" if position else _LABELS[name], line


def _lines(name: str, value: Any) -> list[str]:
    if name == "voters":
        return [
            f"{voter['name']} in {voter['region']}, id {voter['id']}, key {voter['key']}"
            for voter in value
        ]
    if name == "root":
        version, threshold = value.removeprefix("R(").split("), ")
        return [f"version {version}; {threshold} holders must sign"]
    if isinstance(value, Mapping):
        return [f"{owner}: {_text(owned)}" for owner, owned in value.items()]
    return [_text(value)]


def _text(value: object) -> str:
    return (joined(value) or "none") if isinstance(value, list) else str(value)
