"""Joins the two entries that release 0.7 kept when a project was continued."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from hive.memory.sharing import can_merge_unasked
from hive.node.projects.continuation import continued, predecessors
from hive.node.projects.project_table import ProjectEntry

if TYPE_CHECKING:
    from hive.node.assembly.parts import NodeParts


async def run(node: NodeParts) -> None:
    projects = node.projects
    for _ in range(sum(bool(entry.identity.previous_origin) for entry in projects.entries)):
        if (joined := _next_joined(projects.current, node.settings.namespace)) is None:
            return
        await projects.put(joined)


def _next_joined(entries: Sequence[ProjectEntry], personal: str) -> ProjectEntry | None:
    """If joining would share more than before, they stay apart until `continued_by_binding`."""
    for new in (entry for entry in entries if entry.identity.previous_origin):
        for old in predecessors(new, entries):
            records = old.sharing, new.sharing
            is_double = old.identity.origin and new.sharing.was_bound_to(old.sharing, personal)
            if is_double and can_merge_unasked(*records, personal):
                return continued(old, new, personal)
    return None
