"""Decides when a repository continues a project, so that two entries become one.

A new origin may mean a transfer, or a template that became a client's repository. hive cannot
tell, so the repository starts a private project. The person continues the old one by choosing its
namespace. Unrelated repositories that choose one namespace stay two projects.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from hive.memory.sharing import merge
from hive.node.projects.project_table import ProjectEntry


def predecessors(entry: ProjectEntry, entries: Sequence[ProjectEntry]) -> Iterator[ProjectEntry]:
    """The projects that the repository had under another origin, or may have on another disk."""
    for old in entries:
        is_earlier = old.identity.precedes(entry.identity) or _is_copy(entry, old)
        if is_earlier and old.name and not entry.sharing.includes(old.name):
            yield old


def _is_copy(new: ProjectEntry, old: ProjectEntry) -> bool:
    """A copy reads its original, unless that was shared. Only a folder's entry has a history."""
    if old.identity.is_remote:
        folder = "" if new.identity.origin else new.repository_name
        return old.may_be_original_of(new.identity.history, folder)
    history = old.identity.history
    if not history or new.name in old.sharing.read_names:
        return False
    return history == new.identity.history or old.name in new.sharing.read_names


def _undecided_chain(entry: ProjectEntry, entries: Sequence[ProjectEntry]) -> list[ProjectEntry]:
    """A project, then those of its earlier origins, back to the person's last decision."""
    chain = [entry]
    while not chain[-1].sharing.was_bound:
        earlier = (old for old in predecessors(chain[-1], entries) if old.identity.origin)
        if (previous := next((old for old in earlier if old not in chain), None)) is None:
            break
        chain.append(previous)
    return chain


def earlier_projects(
    entry: ProjectEntry, entries: Sequence[ProjectEntry]
) -> Iterator[list[ProjectEntry]]:
    """The `_undecided_chain` of each predecessor."""
    others = [other for other in entries if not entry.sharing.includes(other.name)]
    return (_undecided_chain(old, others) for old in predecessors(entry, others))


def stopped_with(entry: ProjectEntry, entries: Sequence[ProjectEntry]) -> list[ProjectEntry]:
    """The projects of earlier origins that a stop in this repository also concerns.

    If one of them is shared and has no other clone here, this is the only place to stop it.
    """
    for chain in () if entry.sharing.was_bound else earlier_projects(entry, entries):
        oldest = chain[-1]
        is_orphan = oldest.identity.origin and not oldest.identity.clones
        if is_orphan and not oldest.sharing.is_kept_private:
            return chain
    return []


def continued_by_binding(
    entry: ProjectEntry, entries: Sequence[ProjectEntry], personal: str, namespace: str
) -> list[ProjectEntry]:
    """The projects that the repository continues if the person chooses this namespace.

    There are several, the latest first, if its origin has changed more than once.
    """
    for chain in earlier_projects(entry, entries):
        for count, old in enumerate(chain, start=1):
            is_double = old.sharing.is_kept_private and entry.sharing.was_bound_to(
                old.sharing, personal
            )
            if is_double or old.sharing.continues_in(personal, namespace):
                return chain[:count]
    namesakes = (old for old in entries if _is_namesake(old, entry))
    return [old for old in namesakes if old.sharing.continues_in(personal, namespace)][:1]


def _is_namesake(old: ProjectEntry, new: ProjectEntry) -> bool:
    """A fresh clone of a transferred repository has only its name in common with the old one."""
    if new.sharing.includes(old.name) or not (old.identity.origin and new.identity.origin):
        return False
    return bool(old.repository_name) and old.repository_name == new.repository_name


def continued(old: ProjectEntry, new: ProjectEntry, personal: str) -> ProjectEntry:
    return ProjectEntry(
        merge(old.sharing, new.sharing, personal),
        old.identity.continued_by(new.identity),
        old.switch.including(new.switch),
    )
