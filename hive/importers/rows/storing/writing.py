"""Carries out the plans of rows. Each batch is in the history before its first write.

A memory changes by an update, and ends by an update to `[removed]`. A link has no versions, so a
changed one is written anew and the old one is *retracted*: invalidated from its start. Only queries
as of an earlier time still see it.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from itertools import groupby, islice, starmap
from typing import Any, cast

from hive.batches import batched
from hive.errors import NotFound, NotPermitted, Refused, StateError
from hive.graph.model import Fact, format_time
from hive.importers import links
from hive.importers.model import Caller, Item, Report, batches
from hive.importers.patience import OUTAGE_REASONS
from hive.importers.rows.adoption import StoredLink
from hive.importers.rows.change import Change
from hive.importers.rows.changes import Changes
from hive.importers.rows.history import History
from hive.importers.rows.locating.renames import file_id
from hive.importers.rows.planning import Action, Event, Record, Row, State
from hive.importers.rows.storing.batched_edits import EDIT_BATCH_COUNT, Edit, send_edits
from hive.importers.rows.storing.proposals import require_no_proposal
from hive.importers.rows.withholding.sketches import event_for
from hive.importers.stored import item_of
from hive.memory.deltas.attributes import ATTRIBUTES
from hive.memory.deltas.bodies import REMOVED
from hive.memory.deltas.metadata import parse_metadata

_Step = tuple[Row, Record | None]


class RowWriter:
    """`advance` counts finished rows."""

    def __init__(
        self,
        client: Caller,
        history: History,
        changes: Changes,
        place: Mapping[str, Any],
        report: Report,
        *,
        advance: Callable[[int], object],
        unqueued: Mapping[str, bool],
        sync: bool,
    ) -> None:
        self._client = client
        self._history = history
        self._changes = changes
        self._place = place
        self._report = report
        self._unqueued = unqueued
        self._advance = advance
        self._edit_options = {"agent": place["agent"], **unqueued}
        self._sync = sync
        self._source_ids = [change.source.id for change in changes.all]
        self._new_keys: set[str] = set()
        self.ids: dict[Item | Fact, str] = {}
        """Of the rows that were written."""
        self.left_out: Counter[str] = Counter()

    def run(self) -> None:
        for change in self._changes.all:
            self._changes.note_unwritten(change)
            self._changes.note_placement(change)
            self._changes.missing.note_import(change.source, is_synced=self._sync)
            has_line_break = change.document.ends_with_line_break
            self._history.note_line_break(change.source.id, is_present=has_line_break)
        texts = self._changes.texts
        graphs = [change for change in self._changes.all if change.source.kind.has_links]
        self._add_texts(self._update_texts(texts))
        self._refresh_texts(texts)
        for change in graphs:
            self._write_links(change)
        self._end_texts(texts)
        for change in graphs:
            self._end_links(change)
            self._note_file_id(change)
        for change in texts:
            self._end_conflicts(change)
            self._finish(change)

    def _finish(self, change: Change) -> None:
        self.ids.update((row.item, self.ids[first]) for row, first in change.repeats)
        events = [event_for(Action.STORED, row, id=self.ids[row.item]) for row, _ in change.repeats]
        self._history.note(change.source.id, change.document.name, events)
        current_id = self._history.current_id
        written = ((self.ids[new], old) for new, old in change.earlier if new in self.ids)
        self._history.note_earlier_rows([(id, current_id(old.last.id)) for id, old in written])
        if change.document.records:
            self._history.note_columns(change.source.id, change.columns)
        if change.source.key:
            folder = self._changes.scope.folder_of(change.source.location)
            self._history.note_folder(change.source.id, folder)
        self._note_file_id(change)

    def _note_file_id(self, change: Change) -> None:
        has_moved = change.has_moved or change.source.id in self._changes.scope.moves
        is_changed = change.new_rows or change.ended or has_moved
        if change.rows and (is_changed or change.source.id not in self._history.file_ids):
            self._history.note_file_id(change.source.id, file_id(change.document.path))

    @contextmanager
    def _batch(self, events: Sequence[tuple[Change, Event]]) -> Iterator[list[str | None]]:
        """The block appends an id for each event. After an error, the batch stays unfinished."""
        history = self._history
        history.require_only_writer(self._source_ids)  # so that usually only the later import stops
        sizes = {}
        for file, steps in groupby(events, lambda step: (step[0].source.id, step[0].document.name)):
            own = [event for _, event in steps]
            sizes[history.begin(*file, own)] = len(own)
        history.save()
        history.require_only_writer(self._source_ids)
        ids: list[str | None] = []
        yield ids
        remaining = iter(ids)
        for batch, size in sizes.items():
            history.finish(batch, list(islice(remaining, size)))
        history.save(paced=not all(change.source.kind.has_links for change, _ in events))

    def _edit(self, record: Record, place: str, **arguments: Any) -> Edit:
        return Edit({"id": self._history.current_id(record.last.id), **arguments}, place)

    def _send(self, verb: str, edits: Sequence[Edit]) -> Iterator[str | None]:
        """The result of `_send_one` for each edit, with as few calls as possible."""
        return send_edits(self._client, verb, edits, self._place["agent"], self._send_one)

    def _send_one(self, verb: str, edit: Edit) -> str | None:
        """The new delta's id. None if the agent may not change it, which fails a sync."""
        try:
            return str(self._client.call(verb, **edit.arguments, **self._edit_options)["id"])
        except NotFound:  # erased meanwhile; its id tells the next import so
            return str(edit.arguments["id"])
        except (NotPermitted, Refused) as error:
            if self._sync or (isinstance(error, Refused) and error.reason in OUTAGE_REASONS):
                raise
            self.left_out[f"replacing earlier versions of {edit.place}: {error}"] += 1
            return None

    def _update_texts(self, changes: Sequence[Change]) -> list[tuple[Change, _Step]]:
        """Writes the new versions. Returns the rows that need a new memory instead."""
        edits: list[tuple[Change, tuple[Row, Record]]] = []
        added: list[tuple[Change, _Step]] = []
        for change in changes:
            for row, old in (*change.plan.added, *change.plan.updated):
                if old and old.state in (State.CURRENT, State.ENDED) and not _is_borrowed(old):
                    edits.append((change, (row, old)))
                else:
                    added.append((change, (row, old)))
        for steps in batched(edits, EDIT_BATCH_COUNT):
            with self._batch(list(starmap(_storing, steps))) as ids:
                written = self._send("update", list(starmap(self._update, steps)))
                for (change, (row, record)), id in zip(steps, written, strict=True):
                    ids.append(id)
                    if id:
                        self.ids[row.item] = id
                        self._report.imported += 1
                        self._report.updated += record.state is State.CURRENT
                        self._advance(1)
                    else:
                        added.append((change, (row, None)))
        return added

    def _update(self, change: Change, step: tuple[Row, Record]) -> Edit:
        row, record = step
        return self._edit(record, change.document.name, **change.to_store(row).as_changes())

    def _add_texts(self, added: Sequence[tuple[Change, _Step]]) -> None:
        remaining = iter(added)
        for items in batches(change.to_store(row) for change, (row, _) in added):
            steps = list(islice(remaining, len(items)))
            arguments: dict[str, Any] = {"items": list(map(self._new_memory, items))}
            arguments |= self._unqueued
            if any("if_absent" in item for item in arguments["items"]):
                arguments["check_locally"] = True  # an import must work on separate nodes too
            with self._batch(list(starmap(_storing, steps))) as ids:
                if self._changes.adoption.has_unwritten_rows:
                    require_no_proposal(self._client, self._place["namespace"], items)
                written = self._client.call("remember_many", **arguments, **self._place)["ids"]
                self.ids.update(zip((row.item for _, (row, _) in steps), written, strict=True))
                self._report.imported += len(items)
                ids += written
            for change, (row, _) in steps:
                if change.copied_edits and row.item in change.copied_edits:
                    self._repeat_edit(self.ids[row.item], change.copied_edits[row.item])
            self._advance(len(items))

    def _repeat_edit(self, id: str, current: dict[str, Any]) -> None:
        """Changes a new memory as the one that it replaces was changed in hive."""
        if current["supersedes"]:
            fields = item_of(current).as_changes()
            fields |= {x: current[x] for x in (*ATTRIBUTES, "expires_at_ms") if x in current}
            del fields["created_at_ms"]  # `get` reports one for every memory
            id = self._client.call("update", id=id, **fields, **self._edit_options)["id"]
        if end_ms := current.get("invalidated_from_ms"):
            end = format_time(end_ms)
            self._client.call("kg_invalidate", id=id, valid_until=end, **self._edit_options)

    def _new_memory(self, item: Item) -> dict[str, Any]:
        """An import replaces no value that it did not write, so a key that is in use stays out."""
        if item.key is None:
            return item.as_argument()
        if item.key in self._new_keys or not self._is_free(item.key):
            self.left_out["a key that is in use, or that this agent may not read"] += 1
            return item.as_argument()
        self._new_keys.add(item.key)
        return item.as_argument() | {"key": item.key, "if_absent": True}

    def _is_free(self, key: str) -> bool:
        try:
            self._client.call("get", key=key, **self._place)
        except (NotFound, NotPermitted) as error:
            return isinstance(error, NotFound)
        return False

    def _refresh_texts(self, changes: Sequence[Change]) -> None:
        stale = [(change, step) for change in changes for step in change.stale]
        for steps in batched(stale, EDIT_BATCH_COUNT):
            with self._batch(list(starmap(_storing, steps))) as ids:
                for change, (row, record) in steps:
                    ids.append(self._refresh(change, row, record))
                    self._report.refreshed += bool(ids[-1])
                    self._advance(1)

    def _refresh(self, change: Change, row: Row, record: Record) -> str | None:
        """Sets the source and adds missing cells. What was changed in hive stays."""
        fields: dict[str, Any] = {"source": row.item.source}
        if (item := change.to_store(row)) != row.item:
            try:
                memory = self._client.call("get", id=self._history.current_id(record.last.id))
            except NotFound:  # it has just been erased
                return None
            if memory["text"] == item.text:
                fields["metadata"] = {**parse_metadata(item.metadata), **memory["metadata"]}
        return self._send_one("update", self._edit(record, change.document.name, **fields))

    def _end_texts(self, changes: Sequence[Change]) -> None:
        ended = [(change, record) for change in changes for record in change.ended]
        for steps in batched(ended, EDIT_BATCH_COUNT):
            with self._batch([(change, old.event(Action.ENDED)) for change, old in steps]) as ids:
                edits = [
                    self._edit(old, change.document.name or "a missing file", **self._ending(old))
                    for change, old in steps
                ]
                for id in self._send("update", edits):
                    ids.append(id)
                    self._report.removed += bool(id)
                    self._advance(1)

    def _ending(self, record: Record) -> dict[str, Any]:
        """Under a key, `[removed]` would be an ordinary value. So its validity ends instead."""
        if record.last.identity != record.last.content and "/" not in record.last.identity:
            with suppress(NotFound, NotPermitted):  # the update reports it
                if "key" in self._client.call("get", id=self._history.current_id(record.last.id)):
                    return {"valid_from_ms": 0, "valid_until_ms": "now"}
        return _removal()

    def _end_conflicts(self, change: Change) -> None:
        if not change.conflicts:
            return
        records = {record.last.record: record for record in self._history.records(change.source.id)}
        for conflicts in batched(change.conflicts, EDIT_BATCH_COUNT):
            events = [records[conflict.record].event(Action.STORED) for conflict in conflicts]
            with self._batch([(change, event) for event in events]) as ids:
                for conflict in conflicts:
                    ids.append(self._end_head(conflict.id))
                    self._advance(1)

    def _end_head(self, id: str) -> str | None:
        """The new id of the head that stays; None if the memory has none."""
        try:
            done = self._client.call(
                "update", id=id, branch=True, **self._edit_options, **_removal()
            )
        except (NotFound, StateError) as error:  # erased or replaced meanwhile
            self.left_out[f"ending a concurrent version: {error}"] += 1
            return None
        self._report.removed += 1
        return None if done["supersedes"] in (id, None) else str(done["id"])

    def _write_links(self, change: Change) -> None:
        plan = change.plan
        returning = [old for _, old in plan.added if old and old.state is State.ENDED]
        retractions = [
            self._invalidation(record, link, retracts=True)
            for record, link in self._changes.adoption.links_of(returning).items()
            if link.ends_at_ms > max(link.fact.valid_from_ms, 1)  # or both would hold in the past
        ]
        list(self._send("kg_invalidate", retractions))
        steps: list[_Step] = [*plan.added, *((row, None) for row, _ in plan.updated)]
        for some in batched(steps, links.BATCH_COUNT):
            facts = [cast("Fact", row.value) for row, _ in some]
            new = [fact for fact in facts if fact not in self.ids]  # another file may have it too
            with self._batch([_storing(change, step) for step in some]) as ids:
                arguments = list(map(links.link_argument, new))
                done = self._client.call(
                    "link_many",
                    links=arguments,
                    once=False,
                    import_source=change.source.id,
                    **self._place,
                )
                self.ids.update(zip(new, done["ids"], strict=True))
                self._report.links += len(new)
                ids += (self.ids[fact] for fact in facts)
            self._advance(len(some))

    def _end_links(self, change: Change) -> None:
        replaced = dict.fromkeys(change.replaced)
        for records in batched([*replaced, *change.ended], EDIT_BATCH_COUNT):
            stored = self._changes.adoption.links_of(records)
            with self._batch([(change, old.event(Action.ENDED)) for old in stored]) as ids:
                edits = [
                    self._invalidation(record, link, retracts=record in replaced)
                    for record, link in stored.items()
                ]
                for record, id in zip(stored, self._send("kg_invalidate", edits), strict=True):
                    ids.append(id)
                    if record in replaced:
                        self._report.links_updated += bool(id)
                    else:
                        self._report.links_ended += 1
                        self._advance(1)

    def _invalidation(self, record: Record, link: StoredLink, *, retracts: bool) -> Edit:
        """A link about the past cannot end now, so it is retracted too."""
        now_ms = self._history.now_ms
        start_ms = max(link.fact.valid_from_ms, 1)
        is_retracted = (retracts or link.fact.valid_until_ms <= now_ms) and start_ms < now_ms
        end = format_time(start_ms) if is_retracted else None
        reason = "changed in its source" if retracts else "no longer in its source"
        return self._edit(record, "links", valid_until=end, reason=reason)


def _removal() -> dict[str, Any]:
    changes = Item(REMOVED).as_changes() | {"verbatim": False}
    del changes["source"]  # a forget by source must still find it
    return changes


def _storing(change: Change, step: _Step) -> tuple[Change, Event]:
    row, record = step
    action = Action.STORED_AGAIN if row.content in change.admitted else Action.STORED
    return change, event_for(action, row, record)


def _is_borrowed(record: Record) -> bool:
    return record.last.action == Action.BORROWED
