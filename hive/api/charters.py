"""Drafts charters from the names that an operator types."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from hive.errors import ConfigError, StateError
from hive.federation.governance_files import CharterFile, roots_of
from hive.node import clocks
from hive.node.node import Node
from hive.node.presentation.labels import full_label
from hive.node.trust import signing
from hive.protocol.certified_log.charter import (
    ENABLE,
    VOTERS,
    Charter,
    SignedCharter,
    check_voters,
)
from hive.protocol.certified_log.entries import Voter
from hive.protocol.roster.members import Member
from hive.trust.records import KEY_COUNT_MAX, IssuerRecord, NodeRecord, OrgRecord
from hive.trust.verification.chain import Chain
from hive.wire.schema import Record

ID_DIGITS_MIN: Final = 8


def draft_charter(
    node: Node,
    action: str,
    voters: Sequence[str] = (),
    faults: int | None = None,
    issuers: Sequence[str] = (),
) -> CharterFile:
    """A charter that continues this node's log, signed if the node holds a root key.

    Enabling a log again with its own terms gives a change of the voters that changes nothing.
    """
    log, now_ms = node.governance.status(), signing.record_time_ms()
    if action == ENABLE and node.governance.is_enabled:
        names = voters or [node.own.inception.hex()]
        file = draft_charter(node, VOTERS, names, faults or 0, issuers) if log.index else None
        if file is None or not is_in_force(node, file.signed.charter):
            hint = "change the voters with `hive governance voters`"
            raise StateError("governance is already enabled", hint=hint)
        return file
    if action != ENABLE and not log.index:
        raise StateError("this node has no governance log", hint="run `hive governance enable`")
    target, root = log.target, node.trust.root
    kept = target.voters if action == VOTERS else ()
    chosen = tuple(find_voter(node, name, kept) for name in voters)
    chosen = chosen or kept or (find_voter(node, node.own.inception.hex()),)
    faults = (target.faults if action == VOTERS else 0) if faults is None else faults
    check_voters(chosen, faults)
    assert root is not None
    charter = Charter(
        action=action,
        root=root.id,
        generation=log.charter_generation + (action != VOTERS),
        index=log.index,
        head=log.head,
        at_ms=now_ms,
        voters=chosen,
        faults=faults,
        issuers=_issuers(node, issuers) or target.issuers,
    )
    file = CharterFile(SignedCharter(charter), roots_of(node.trust))
    return file.signed_by(node.keyring, now_ms) or file


def is_in_force(node: Node, charter: Charter) -> bool:
    """Whether this node's log has the charter's voters, faults and issuers. No reset is."""
    log = node.governance.status()
    target = log.target
    return (
        charter.action in (ENABLE, VOTERS)
        and charter.generation == log.charter_generation
        and len(charter.voters) == len(target.voters)
        and all(voter in target.voters for voter in charter.voters)
        and (charter.faults, charter.issuers) == (target.faults, target.issuers)
    )


def is_current(node: Node, charter: Charter) -> bool:
    """Whether a change of the voters was drafted since their last change, and can take effect.

    A charter that names a future entry is not, because it could undo a change up to that entry.
    """
    log = node.governance.status()
    is_recent = log.target.index <= charter.index <= log.index
    return charter.generation == log.charter_generation and is_recent


def describe_change(node: Node, charter: Charter) -> dict[str, object]:
    """All that a charter changes in this node's log, for a root holder to review."""
    target = node.governance.status().target
    orgs = org_names(node)

    def missing(voters: Sequence[Voter], others: Sequence[Voter]) -> list[str]:
        return [
            f"{orgs.get(voter.org)}/{full_label(voter.name, voter.node)} in {voter.region}"
            for voter in voters
            if voter not in others
        ]

    change: dict[str, object] = {
        "removes_voters": missing(target.voters, charter.voters),
        "adds_voters": missing(charter.voters, target.voters),
        "voters": [voter.node.hex() for voter in charter.voters],
        "is_current": is_current(node, charter),
    }
    if charter.faults != target.faults:
        change["faults"] = charter.faults
    if charter.issuers != target.issuers:
        change["new_freshness_issuers"] = [issuer.hex()[:16] for issuer in charter.issuers]
    return change


def org_names(node: Node) -> dict[bytes, str]:
    """The name of each organisation."""
    records = (each.record for each in node.trust.records_of(OrgRecord))
    return {each.inception: each.name for each in records if isinstance(each, OrgRecord)}


def _live(node: Node, kind: type[Record]) -> list[tuple[Chain, Record]]:
    """The valid records of a kind, oldest first."""
    now = clocks.read()
    found = [
        (node.records.member_chain(each.id, now), each.record)
        for each in node.trust.records_of(kind)
    ]
    live = [(chain, record) for chain, record in found if chain]
    return sorted(live, key=lambda each: (each[0].generation, each[0].not_before_ms))


def find_voter(node: Node, name: str, kept: Sequence[Voter] = ()) -> Voter:
    """A node by NAME, ORG/NAME or id prefix. One that is in `kept` keeps its nomination."""
    records = (record for _, record in _live(node, NodeRecord))
    nodes = {each.inception: Voter.of(each) for each in records if isinstance(each, NodeRecord)}
    nodes |= {each.node: each for each in kept}
    orgs, digits = org_names(node), name.lower() if len(name) >= ID_DIGITS_MIN else "-"
    found = [
        each
        for each in nodes.values()
        if name
        in (each.name, f"{orgs.get(each.org)}/{each.name}", full_label(each.name, each.node))
        or any(id.hex().startswith(digits) for id in (each.node, each.peer))
    ]
    # A replaced voter is still in `kept`, and usually has the name of its replacement.
    removed = {entry.member.node for entry in node.roster.entries() if entry.is_removed}
    found = [voter for voter in found if voter.node not in removed] or found
    # The roster has no keys, so its other nodes cannot be nominated. They make a name ambiguous.
    unmet = [member for member in _in_roster(node, name) if member.node not in nodes]
    if unmet and not any(voter in kept for voter in found):
        raise ConfigError(
            f"this node lacks the record of {full_label(unmet[0].name, unmet[0].node)}",
            hint="start both nodes with `hive up`; for another node of that name, give its id",
        )
    if not found:
        raise ConfigError(
            f"this node knows no valid node named {name[:80]!r}",
            hint="start both nodes with `hive up`; `hive peers` lists the known ones",
        )
    if len(found) > 1:
        ids = ", ".join(
            f"{voter.peer.hex()[:12]} ({full_label(voter.name, voter.node)} of "
            f"{orgs.get(voter.org)})"
            for voter in found
        )
        raise ConfigError(f"several nodes are named {name!r}", hint=f"use one of the ids: {ids}")
    return found[0]


def unchosen_namesakes(node: Node, name: str, chosen: Sequence[Voter]) -> list[str]:
    """The labels of the nodes that a name also fits, where `find_voter` kept a current voter."""
    ids = {voter.node for voter in chosen}
    others = (member for member in _in_roster(node, name) if member.node not in ids)
    return [full_label(member.name, member.node) for member in others]


def _in_roster(node: Node, name: str) -> list[Member]:
    orgs = org_names(node)
    return [
        member
        for member in node.roster.active(signing.record_time_ms())
        if name in (member.name, f"{orgs.get(member.org)}/{member.name}")
    ]


def _issuers(node: Node, orgs: Sequence[str]) -> tuple[bytes, ...]:
    newest = {chain.org_name: chain.identity for chain, _ in _live(node, IssuerRecord)}
    for name in orgs:
        if name not in newest:
            raise ConfigError(
                f"no organisation named {name[:80]!r} has a valid issuer",
                hint=f"choose from: {', '.join(newest)}",
            )
    if len(orgs) > KEY_COUNT_MAX:
        raise ConfigError(f"at most {KEY_COUNT_MAX} organisations can issue freshness statements")
    return tuple(sorted({newest[name] for name in orgs}))
