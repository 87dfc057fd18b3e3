"""Finds the surplus versions that imports on two standbys wrote while they were apart.

If both updated a row, its memory has two *heads*, and listings show both. A sync continues the
current head and ends the other, unless an agent wrote that one.
"""

from __future__ import annotations

from collections import defaultdict
from typing import NamedTuple

from hive.importers.rows.history import History
from hive.importers.rows.planning import Action, Event


class Conflict(NamedTuple):
    """A head that an import stored, and that is not the current one."""

    record: str
    id: str
    is_with_agent: bool
    """It is the row's last import, and lost to an agent's edit. It stays until the row changes."""


def reconcile(history: History, source: str, name: str) -> list[Conflict]:
    """Makes each record follow its current head, in the unsaved history. Returns the others."""
    history.records(source)  # fetches the ids of re-issued versions
    written: dict[str, list[Event]] = defaultdict(list)
    for event in history.events(source):
        if event.id and event.action != Action.BORROWED:
            written[event.record].append(event)
    edited = {
        history.current_id(events[-1].id): events for events in written.values() if len(events) > 1
    }
    conflicts = []
    winners = []
    for last, (*others, current) in history.heads(list(edited)).items():
        by_id = {history.current_id(event.id): event for event in edited[last]}
        if current in by_id and current != last:  # the history orders batches, not their writes
            winners.append(by_id[current])
        conflicts += [
            Conflict(by_id[id].record, id, is_with_agent=id == last and current not in by_id)
            for id in others
            if id in by_id and by_id[id].action != Action.ENDED
        ]
    history.note(source, name, winners)
    return conflicts
