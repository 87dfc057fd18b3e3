"""Entries that several files state. They are stored once, and end with the last of those files.

That applies to links, and to the entries of exports, which name the same memory in each file. An
equal text alone makes no entry the same. A history can still have such a memory in two sources, and
a sync then separates them.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from functools import cached_property

from hive.importers.model import Caller, Item
from hive.importers.rows.change import Change
from hive.importers.rows.history import History, Kind
from hive.importers.rows.identities import id_kind
from hive.importers.rows.locating.sources import Sources
from hive.importers.rows.planning import Action, Event, Record, Row, State, key_part


class SharedRecords:
    def __init__(self, history: History, sources: Sources, texts: Sequence[Change]) -> None:
        self._history = history
        self._sources = sources
        self._texts = texts

    @cached_property
    def _by_identity(self) -> dict[str, list[tuple[str, Event]]]:
        rows = (row for change in self._texts for row in change.rows if not row.key)
        holders = self._history.sources_with(key_part(row.identity) for row in rows)
        own = self._sources.own.items()
        ids = [id for id, source in own if source.kind is Kind.TEXTS and id in holders]
        self._history.records(*ids)  # one request for all
        found = defaultdict(list)
        for id in ids:
            for record in self._history.records(id):
                if record.state is State.CURRENT:
                    found[record.last.identity].append((id, record.last))
        return found

    def join(self, change: Change) -> bool:
        """Gives new rows the memories that other files have for them. Returns whether it did."""
        events = {}
        for row, record in change.plan.added:
            holders = self._by_identity.get(row.identity, ()) if _is_exported(change, row) else ()
            others = {event.content: event for id, event in holders if id != change.source.id}
            if others:
                event = others.get(row.content) or others.popitem()[1]
                events[event.id] = event._replace(record=record.last.record if record else "")
        self._history.note(change.source.id, change.document.name, list(events.values()))
        return bool(events)

    def write_once(self, changes: Sequence[Change]) -> None:
        """Leaves a new memory to the first of the files that have it."""
        first: dict[str, Item] = {}
        for change in changes if len(changes) > 1 else ():
            added = []
            for row, record in change.plan.added:
                is_shared = not record and _is_exported(change, row)
                if is_shared and first.setdefault(row.content, row.item) is not row.item:
                    change.repeats.append((row, first[row.content]))
                else:
                    added.append((row, record))
            change.plan.added = added

    def separate(self, client: Caller) -> None:
        """Gives an unchanged row its own memory, if another existing file has that memory too.

        What was changed in hive is repeated on the copy. A memory stays common if the agent cannot
        repeat that: it lacks the right, or would sign another organisation's text.
        """
        own = self._sources.own
        given_up: set[tuple[str, str]] = set()
        for change in self._texts:
            common = []
            for row, record in change.plan.known:
                if row.key or _is_exported(change, row):
                    continue
                holders = [
                    id
                    for id, event in self._by_identity.get(row.identity, ())
                    if event.id == record.last.id and event.action != Action.BORROWED
                    if (id, event.id) not in given_up
                ]
                others = (own[id].location for id in holders if id != change.source.id)
                may_exist = self._sources.finder.may_exist
                if change.source.id not in holders or not any(map(may_exist, others)):
                    continue
                if self._history.is_changed_in_hive(record):
                    current = client.call("get", id=self._history.current_id(record.last.id))
                    if current["foreign"] or self._history.denied:
                        continue
                    change.copied_edits[row.item] = current
                given_up.add((change.source.id, record.last.id))
                common.append((row, record))
            if common:
                change.renew(common)

    def release(self, changes: Sequence[Change]) -> None:
        """Keeps the plans from ending or changing what another file still states."""
        edited = [
            change
            for change in changes
            if change.replaced
            or change.ended
            or change.stale
            or not all(row.has_id for row, _ in change.plan.updated)
        ]
        for has_links in (False, True):
            if some := [change for change in edited if change.source.kind.has_links == has_links]:
                self._release(some, has_links)

    def _release(self, changes: Sequence[Change], has_links: bool) -> None:
        history = self._history

        def entry_of(record: Record) -> str:
            event = record.last
            is_exported = event.identity != event.content and not (
                has_links or id_kind(event.identity)
            )
            return event.identity if is_exported else history.current_id(event.id)

        def holds(record: Record) -> bool:
            """An export of hive's own memories does not keep their file from changing them."""
            return record.state is State.CURRENT and (
                has_links or record.last.action != Action.BORROWED
            )

        ids = [
            id
            for id, source in history.sources_with(_edited_digests(changes)).items()
            if source.kind.has_links == has_links and source.kind is not Kind.PASSAGES
            if id not in history.isolated
        ]
        history.records(*ids)  # one request for all
        counts = Counter(
            entry for id in ids for entry in set(map(entry_of, filter(holds, history.records(id))))
        )

        def is_still_stated(record: Record) -> bool:
            counts[entry := entry_of(record)] -= 1
            return counts[entry] > 0

        for change in changes:
            change.release(is_still_stated)
        for change in changes:
            change.stale = [step for step in change.stale if counts[entry_of(step[1])] <= 1]
            updated = []
            for row, record in change.plan.updated:
                if not row.has_id and is_still_stated(record):
                    change.released.append(record)
                    change.plan.added.append((row, None))
                else:
                    updated.append((row, record))
            change.plan.updated = updated


def _edited_digests(changes: Sequence[Change]) -> Iterator[str]:
    """Records that share an entry have its id, its content or its erasure mark in common."""
    for change in changes:
        updated = (step[1] for step in (*change.stale, *change.plan.updated))
        for record in (*change.replaced, *change.ended, *updated):
            event = record.last
            yield from (key_part(event.identity), event.content, event.erasure_mark)


def _is_exported(change: Change, row: Row) -> bool:
    """Whether it has an id of another product, or is in hive's own export."""
    return not row.key and (row.has_id or bool(change.document.origins))
