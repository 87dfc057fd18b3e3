"""Finds the node that an operator means. A replacement often has the name of its predecessor."""

from __future__ import annotations

from collections.abc import Iterable

from hive.errors import NotFound, StateError
from hive.node.node import Node
from hive.node.presentation.labels import full_label, listed_names
from hive.node.retirement.holdings import Survey
from hive.protocol.roster.members import Member
from hive.protocol.roster.nodes import RosterEntry
from hive.trust.identity.clones import clones_in, sources_of


def label_of(member: Member) -> str:
    return full_label(member.name, member.node)


def named(node: Node, name: str) -> list[RosterEntry]:
    """The organisation's nodes with a name, label or id, also retired ones. The oldest is first."""
    known = (tenure.entry for tenure in node.roster.history())
    own = [node.roster.without_own_exit(one) for one in known if one.member.org == node.own.org]
    org_name = node.identity.org_requests.ledger.org_name
    plain, _, digits = name.removeprefix(f"{org_name}/").partition("#")
    found = [
        entry
        for entry in own
        if plain in (entry.member.name, entry.member.node.hex())
        if entry.member.node.hex().startswith(digits)
    ]
    if not found:
        names = listed_names(sorted(entry.member.name for entry in own if not entry.is_removed))
        raise NotFound(
            f"{org_name} has no node named {name[:80]!r}",
            hint=f"its nodes are {names}; for an agent, use `hive revoke NAME --reason retired`",
        )
    return sorted(found, key=lambda entry: _enrolled_ms(node, entry.member))


def choose_subject(node: Node, entries: list[RosterEntry], survey: Survey) -> Member:
    """A shared name means the oldest node, and only if the others are plainly its replacements."""
    left = [entry.member for entry in entries if not entry.is_retired]
    oldest, *newer = left
    if len(left) < len(entries):
        raise StateError(
            f"a node named {oldest.name} was already retired; nothing was changed",
            hint=f"to retire another node of that name, give its label: {_labels(left)}",
        )
    has_clones = bool(clones_of(node, oldest))
    are_replacements = not has_clones and all(survey.find(member.node) for member in newer)
    if newer and survey.find(oldest.node) and not are_replacements:
        raise StateError(
            f"{len(left)} nodes are named {oldest.name}, and the oldest is running",
            hint=f"give a label; from old to new: {_labels(left)}",
        )
    return oldest


def clones_of(node: Node, member: Member) -> list[bytes]:
    """The unrevoked nodes that were restored or copied from it."""
    return [
        clone.inception
        for clone in clones_in(node.trust, node.own.org)
        if any(source.inception == member.node for source in sources_of(clone))
    ]


def _labels(members: Iterable[Member]) -> str:
    return ", ".join(map(label_of, members))


def _enrolled_ms(node: Node, member: Member) -> int:
    first = node.trust.stored.first_of_node(member.node) if node.trust.stored else None
    return int(getattr(first.record, "not_before_ms", 0)) if first else 0
