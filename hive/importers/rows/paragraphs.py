"""Finds the edits of a named note. Its paragraphs are rows that their content identifies."""

from __future__ import annotations

from contextlib import suppress
from typing import cast

from hive.errors import NotFound
from hive.importers.matching import Stored, edited_paragraphs
from hive.importers.model import Caller, Item
from hive.importers.rows.history import History
from hive.importers.rows.planning import Record, RowPlan


def pair_edits(client: Caller, history: History, plan: RowPlan) -> None:
    """Turns an added and an outdated paragraph into an update if they are similar."""
    new = {cast("Item", row.value): row for row, record in plan.added if record is None}
    stale: dict[Stored, Record] = {}
    for record in plan.outdated if new else ():
        with suppress(NotFound):  # it has just been erased
            memory = client.call("get", id=history.current_id(record.last.id))
            stale[Stored(memory["id"], Item(memory["text"], memory["source"]), None)] = record
    by_line = {old.item.source: old for old in stale}
    same_line = [(by_line[item.source], item) for item in new if item.source in by_line]
    for old, item in [*edited_paragraphs(list(stale), list(new)), *same_line]:
        if old in stale and item in new:
            plan.updated.append((new.pop(item), stale.pop(old)))
    replaced = {record for _, record in plan.updated}
    plan.added = [(row, record) for row, record in plan.added if record or row.value in new]
    plan.outdated = [record for record in plan.outdated if record not in replaced]
