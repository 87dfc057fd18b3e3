"""Spares the edits that arrived between a listing by content and the forget of its ids.

The forget then finds them as late edits, and they are held like any other.
"""

from __future__ import annotations

from hive.api.calls.call import Call
from hive.api.calls.results import EDITED_SINCE
from hive.api.erasure.steps.plan import Selection
from hive.api.erasure.steps.related import forgettable_reader
from hive.memory.deltas.log import Held
from hive.memory.life_cycle import unseen_edits
from hive.memory.reissue import origins_of
from hive.node.erasure.split_items import Item, item_of
from hive.wire.ids import DeltaId


async def without_unseen(call: Call, selection: Selection, entries: list[Held]) -> list[Held]:
    """The entries without the new texts that are later than `selection.confirmed`."""
    if not selection.confirmed:
        return entries
    confirmed = [held for held in entries if held.delta.id in selection.confirmed]
    seen = selection.confirmed.union(
        x.id for held in confirmed for x in origins_of(held.delta.header)
    )
    reader = forgettable_reader(call)
    judged = set(selection.confirmed)
    unseen: set[DeltaId] = set()
    for held in entries:
        if held.delta.id not in judged:
            life = await reader.life_of(held, whole=True)
            judged.update(version.id for version in life.versions)
            unseen.update(unseen_edits(life.versions, seen))
    if not (edits := [held for held in entries if held.delta.id in unseen]):
        return entries
    call.warnings.append(
        f"{EDITED_SINCE}, and their new texts were not erased ({len(edits):,}): an update is held "
        "for review, which `hive doctor` reports, and a put stays"
    )
    unseen |= _new_parts(call, entries, confirmed, edits)
    return [held for held in entries if held.delta.id not in unseen]


def _new_parts(
    call: Call, entries: list[Held], confirmed: list[Held], edits: list[Held]
) -> set[DeltaId]:
    """A split item's new value has parts under keys of their own."""
    newest_hlc: dict[Item, int] = {}
    edited = {item_of(call.node, held.delta) for held in edits}
    for held in confirmed:
        if (item := item_of(call.node, held.delta)) and item in edited:
            newest_hlc[item] = max(newest_hlc.get(item, 0), held.delta.header.hlc)
    return {
        held.delta.id
        for held in (entries if newest_hlc else ())
        if (item := item_of(call.node, held.delta)) in newest_hlc
        if item and held.delta.header.hlc > newest_hlc[item]
    }
