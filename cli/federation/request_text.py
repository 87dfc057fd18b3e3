"""Describes a request to the root's holders, such as an organisation's request to join."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, Final

from ..common.output import counted, facts, joined, quoted, unbroken
from ..common.times import moment

_Request = Mapping[str, Any]
_Rows = Iterator[tuple[str, object]]
_PURPOSES: Final = {
    "join": "admit {}",
    "renew": "renew {}",
    "grant": "give {} more rights",
    "expel": "expel {}",
    "root": "change the root's holders",
    "voters": "change the voters",
}
_OUTCOMES: Final = {
    "pending": "is pending",
    "approved": "is approved",
    "rejected": "was rejected",
    "opposed": "was made elsewhere, and this organisation voted against it",
    "expired": "has expired",
}


def describe_request(request: _Request) -> str:
    """One sentence on its state. A pending request also has its terms and its fingerprint."""
    name, state = quoted(request["name"]), request["state"]
    if state == "invited":
        return (
            f"{name} is invited until {moment(request['expires_ms'])}, and has not asked to join."
        )
    if (request["kind"], state) == ("root", "approved") and request.get("changed") is False:
        return (
            f"The root is already held by {joined(request['holders'])}, with a threshold of "
            f"{request['threshold']}. No key changed; --renew replaces the keys."
        )
    purpose = _PURPOSES.get(request["kind"], "change {}").format(name)
    sentence = f"The request to {purpose} {_OUTCOMES.get(state) or unbroken(state)}"
    if "approvals_needed" in request:
        needed = counted(request["approvals_needed"], "approval")
        sentence += f", with {len(request['approved_by'])} of {needed}"
    rows = [*_terms(request), *_votes(request)] if state == "pending" else [*_objections(request)]
    lines = [f"{sentence}.", *(f"  {row}" for row in facts(rows).splitlines())]
    if "fingerprint" in request:
        lines.append(f"fingerprint: {request['fingerprint']}")
    return "\n".join(lines)


def _terms(request: _Request) -> _Rows:
    """All that an approval would bring about."""
    yield "Made at", " on ".join(filter(None, (request.get("sponsor"), request.get("at"))))
    rights = request.get("adds", request)
    yield "Namespaces", joined(rights.get("namespaces", ()))
    for share in request.get("shares", ()):
        yield "Shares", f"{share['namespace']} with {joined(share['with'])}"
    yield "Regions", joined(rights.get("regions", ()))
    yield "May assert", joined(rights.get("assertions", ()))
    yield "Node quota", rights.get("nodes")
    if "holders" in request:
        yield "New holders", f"{joined(request['holders'])}; {request['threshold']} must approve"
    yield "Removes voters", joined(request.get("removes_voters", ()))
    yield "Adds voters", joined(request.get("adds_voters", ()))
    yield "Lying voters tolerated", request.get("faults")
    if "new_freshness_issuers" in request:
        yield "Issuers that confirm revocations", joined(request["new_freshness_issuers"]) or "none"
    yield "Expelled as", request.get("cause")
    yield "Writes cut off", request.get("writes_cut_off")


def _votes(request: _Request) -> _Rows:
    if "round" in request:
        yield "Round", f"{request['round']} of 2"
    yield "Approved by", joined(request.get("approved_by", ()))
    yield from _objections(request)
    yield "Waiting for", joined(request.get("waiting_for", ()))
    if "expires_ms" in request:
        yield "Expires", moment(request["expires_ms"])


def _objections(request: _Request) -> _Rows:
    yield "Rejected by", joined(request.get("rejected_by", ()))
    yield "Reason", request.get("reason")
    yield "Problem", request.get("problem")
