"""Finds the matches of a forget that are only *withdrawn*: their memories live on elsewhere.

For example, bob stops sharing `ann/shop` and forgets what he wrote there. His private copies stay.
"""

from __future__ import annotations

from collections.abc import Sequence

from hive.api.calls.call import Call
from hive.api.projects.erasure import all_copies
from hive.memory.deltas.log import Held
from hive.memory.relocation import HistoryCopy
from hive.node.projects.copies import Copies
from hive.node.projects.planning import plan_history
from hive.node.projects.writer import RelocationWriter
from hive.wire.ids import DeltaId


async def left_behind(call: Call, targets: Sequence[Held], *, by_content: bool) -> set[DeltaId]:
    """Those of a filter's matches that are only withdrawn, because the memory lives on elsewhere.

    A filter on content takes the whole memory if it has matched a copy of the current version.
    """
    matched = {held.delta.id for held in targets}
    withdrawn: set[DeltaId] = set()
    places: set[str] = set()
    lost_count = 0
    for copies in await all_copies(call, targets):
        memory = copies.memory
        ids = matched.intersection(copies.deltas)
        if by_content:
            is_matched = any(map(memory.is_current, ids))
        else:
            is_matched = any(head.id in ids for head in memory.heads)
            if copies.layout is None:  # this node cannot tell which copy is in use
                is_matched = all(id in ids for id in copies.deltas if memory.is_current(id))
        if memory.heads and not is_matched:
            withdrawn |= ids
            places.add(memory.namespace)
            sources = {copies.deltas[id].delta.header.namespace for id in ids}
            history = None if by_content else _uncopied_history(call, copies)
            saved = history.earlier if history else []  # a dry run has not written these
            lost_count += sum(version not in saved for version in memory.earlier_only_in(sources))
    if shown := sorted(filter(call.may_read, places)):
        call.warnings.append(
            f"these memories live on in {', '.join(shown[:3])}: forget them there, or by id, "
            "to erase them everywhere"
        )
    if lost_count:
        call.warnings.append(
            f"earlier versions that have no other copy are erased too ({lost_count:,})"
        )
    return withdrawn


async def without_uncopied(
    call: Call, matches: list[list[Held]], *, dry_run: bool
) -> list[list[Held]]:
    """A withdrawal leaves the memories whose private copy the node has yet to write.

    It first copies the earlier versions that a stop has left out. The caller holds `editing`.
    """
    relocator = call.node.relocator
    targets = [held for group in matches for held in group]
    matched = {held.delta.id for held in targets}
    waiting: set[bytes] = {held.delta.id for held in targets if relocator.awaits_copy(held)}
    if relocator.layouts and not dry_run:
        writer = RelocationWriter(call.node, relocator.finder())
        for copies in await all_copies(call, targets):
            lives_on = matched.isdisjoint(head.id for head in copies.memory.heads)
            history = _uncopied_history(call, copies) if lives_on else None
            layout = copies.layout
            if history and layout and not await writer.copy_history(copies, history, layout):
                waiting.update(copies.deltas)
    copied = [group for group in matches if waiting.isdisjoint(held.delta.id for held in group)]
    if count := len(matches) - len(copied):
        call.warnings.append(
            f"entries that have no private copy yet are not erased ({count:,}): "
            "repeat this later, or forget them by id"
        )
    return copied


def _uncopied_history(call: Call, copies: Copies) -> HistoryCopy | None:
    """None unless the memory's current version is in its project's private home."""
    layout = copies.layout
    is_at_home = layout and layout.root_of(copies.memory.namespace) == layout.home
    return plan_history(call.node, copies, layout) if is_at_home else None
