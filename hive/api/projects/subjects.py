"""Applies a subject request to the node's list of projects, whose names can be a person's.

A host adds a folder's name to the list just by starting there. An erasure removes such an entry.
It only reports one whose removal could hide memories, restart sharing or turn hive on again.
"""

from __future__ import annotations

from typing import Final

from hive.api import outbox
from hive.memory.erasure.terms import Term
from hive.node.inventory.items import ErasedNames
from hive.node.node import Node
from hive.node.projects.project_table import ProjectEntry
from hive.trust.capability import covers_namespace

WARNING_COUNT_MAX: Final = 20


def project_warnings(node: Node, term: Term, prefix: str) -> list[str]:
    found = (each for each in node.projects.entries if _mentions(node, each, term, prefix))
    kept = [each.name or "a repository" for each in found if _is_needed(node, each)]
    return [
        f"the list of projects has the term in the entry of {name}, which stays because that "
        "project was used, shared or turned off"
        for name in kept[:WARNING_COUNT_MAX]
    ]


async def erase_unused_projects(node: Node, term: Term, prefix: str, dry_run: bool) -> ErasedNames:
    is_changed = not dry_run and await node.projects.remove(
        lambda entry: _mentions(node, entry, term, prefix) and not _is_needed(node, entry)
    )
    return ErasedNames(needs_pass=is_changed)


def _mentions(node: Node, entry: ProjectEntry, term: Term, prefix: str) -> bool:
    sharing = entry.sharing
    names = [name for name in (entry.name, *sharing.other_names, *sharing.read_names) if name]
    shared = sharing.bindings
    places = (*shared, *(f"{node.settings.namespace}/{each}" for each in names))
    is_below = any(covers_namespace(prefix, each) for each in places)
    return is_below and any(map(term.is_in, (*names, *shared, sharing.founder)))


def _is_needed(node: Node, entry: ProjectEntry) -> bool:
    """Any segment of a namespace counts, because agents' personal namespaces can differ."""
    was_off = entry.switch.is_off or entry.switch.off_periods
    if entry.needs_announcing or entry.sharing.was_bound or was_off:
        return True
    queued = (each.write.namespace for each in outbox.queued_writes(node).values())
    names = {entry.name, *entry.sharing.other_names, *entry.sharing.read_names}
    return any(names.intersection(each.split("/")) for each in (*node.store.namespaces(), *queued))
