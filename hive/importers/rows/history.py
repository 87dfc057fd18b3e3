"""An import's view of the node's history (`hive.store.import_log`). Its entries are:

    source   a source's kind, agent, hashed path or name, and key columns
    events   what an import is about to do to a source's records (`rows.planning.Event`)
    ids      the deltas that those events wrote; null for an event that did not happen
    erased   ids that were erased before a restore or a move dropped their deltas
    earlier  pairs of ids: a row without an id, and an earlier one of the same record
    erasure  what forgets have erased (`hive.store.erased_passages`). Only the node reads it
    recheck  the history came from a backup: the store may have imports that the history lacks
    reviewed  the hashed path or name of an import that ran after a restore had lost digests
    marks    lines of an old history (`hive.importers.earlier`)
    columns  digests of a table's column names
    file     what recognises a source's file after a rename (`renames.file_id`)
    folder   the hashed location of the imported folder that a table is in
    path     the hashed path of a later file of a named source, for a forget by source
    line-break  whether a table ended with a line break
    reading  the rules and options by which a table or JSON file is read (`model.Reading`)
    keep-old  whether a table without ids keeps the rows that have changed or vanished
    home     the default agent of this home or of a standby
    machine  a machine that has imported a source's path, and whether it synced it (`missing`)
    placement  how a source's file relates to git and to a moved folder (`Placement`)
    project  a project to which an import without a namespace has sent files, and since when
    by-default  whether a source in a project began without a namespace, and so stays private
    fingerprint  what lets the next import skip an unchanged file (`unchanged`)

The events and ids of a source are fetched when they are first needed (`hive.store.import_index`).

Events without their ids are *unfinished*: the import was killed, and the store tells what happened.

Events that their agent had no `authority` for form an *isolated* source. No import continues such a
source, but what was erased from it stays out.
"""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from enum import StrEnum, auto
from itertools import islice
from typing import Any, Final, NamedTuple

from hive.api.calls.arguments import VERSION_ID_COUNT_MAX
from hive.batches import batched
from hive.errors import StateError
from hive.importers.model import Caller, Reading, SharedLines
from hive.importers.rows.authority import Authority
from hive.importers.rows.planning import Event, Loss, Record, State, join_records, records_of
from hive.memory.namespaces import is_namespace
from hive.store.import_digests import digest_of
from hive.store.import_log import (
    BLOCKS_PER_CALL_MAX,
    BY_DEFAULT,
    COLUMNS,
    EARLIER,
    ERASED,
    EVENTS,
    FILE,
    FINGERPRINT,
    FOLDER,
    HOME_AGENT,
    IDS,
    KEEP_OLD,
    LINE_BREAK,
    MACHINE,
    MARKS,
    PATH,
    PLACEMENT,
    PROJECT,
    READING,
    RECHECK,
    REVIEWED,
    SOURCE,
    ImportLogEntry,
    entries_in,
    hashed_names,
    is_id,
)

EARLIER_PAIR_COUNT_MAX: Final = 256
"""The node reads such an entry only if it is a single block."""
REQUEST_COUNT_MAX: Final = 16
"""An import that has asked for rows so often is large, and fetches all that are left."""
_OF_SOURCE: Final = (COLUMNS, FILE, FOLDER, KEEP_OLD, LINE_BREAK, MACHINE, PATH, PLACEMENT, READING)
_MALFORMED: Final = (ValueError, TypeError, LookupError, RecursionError)
"""An agent can add any content."""


class Kind(StrEnum):
    TEXTS = auto()
    LINKS = auto()
    LINKS_BESIDE_TEXTS = auto()
    """Of a memory export. `hive kg import --sync` with the same source name must not end them."""
    PASSAGES = auto()
    """The ids of the texts that `taken.marks` followed. It is only read, for erasures."""
    STATEMENTS = auto()
    """An agent's entities and links between memories, which are written once and never end."""

    @property
    def has_links(self) -> bool:
        return self in (Kind.LINKS, Kind.LINKS_BESIDE_TEXTS)


class Source(NamedTuple):
    id: str
    kind: Kind
    author: str
    """Empty for a named source, which any agent continues."""
    location: str
    """`Document.location`, hashed."""
    path: str
    """The hashed path of the file that first had this location."""
    key: list[str]


class Fingerprint(NamedTuple):
    """Digests of a file and of its source's records after an import, and what that reported."""

    file: str
    records: str
    item_count: int
    forgotten_count: int = 0
    """Always written as 0, because a file with withheld rows is always read again."""


class Placement(NamedTuple):
    checkout: str = ""
    """The digest of the git origin, and the hashed path in that repository."""
    ignore_depth: int = 0
    """How far below the imported folder the file lay, if its first import skipped ignored files."""
    is_move_unconfirmed: bool = False
    """Whether it still has entries that only its missing folder had."""


class Batch(NamedTuple):
    id: str
    clock: int
    events: list[Event]


def _format_event(event: Event) -> str:
    return " ".join((*event[:5], event.sketch))


def _parse_event(line: str, name: str) -> Event:
    action, record, identity, content, erasure_mark, *sketch = line.split(" ", 5)
    return Event(action, record, identity, content, erasure_mark, "", "".join(sketch), name)


class History:
    """Changes take effect here at once, and reach the node with `save`."""

    def __init__(self, client: Caller, destination: Mapping[str, Any]) -> None:
        """`destination` is the result of that operation."""
        namespaces = destination.get("project_namespaces", [destination["namespace"]])
        self._client = client
        self._place = {"namespace": destination["namespace"], "agent": destination["author"]}
        self.sources: dict[str, Source] = {}
        self.begun_ms: dict[str, int] = {}
        """When each source was first declared."""
        self.checked: set[str] = set()
        """The sources that were compared with the store since the last `recheck`."""
        self.reviewed: set[tuple[str, int]] = set()
        """Each hashed location with the time of a restore, after which it was imported."""
        self.isolated: set[str] = set()
        self.declarations: dict[tuple[str, str], Source] = {}
        """By id and author, the latest last. Standbys may have one source at different paths."""
        self.columns: dict[str, list[str]] = {}
        self.file_ids: dict[str, str] = {}
        self.folders: dict[str, str] = {}
        self._later_paths: set[tuple[str, str]] = set()
        self.ends_with_line_break: dict[str, bool] = {}
        self.readings: dict[str, Reading] = {}
        self.keeps_old: dict[str, bool] = {}
        self.machines: dict[str, dict[str, bool]] = defaultdict(dict)
        """By source: whether each machine that has imported it has also synced it."""
        self.fingerprints: dict[str, Fingerprint] = {}
        self._placements: dict[str, Placement] = {}
        self.projects: list[str] = []
        self.home_agents: set[str] = set()
        self.is_home_agent = False
        self.has_other_writers = False
        """Whether another organisation writes to the namespace."""
        self.shared_marks: list[SharedLines] = []
        """Only `hive.importers.earlier` reads them."""
        self._kinds: dict[str, Kind] = {}
        self._has_agent_entries = False
        self._outline_end = ""
        """A cursor, if the node has left out the events and ids before it."""
        self._fetched: set[str] = set()
        """The sources whose events and ids were fetched after the outline."""
        self._request_count = 0
        self._batches: dict[str, list[Batch]] = defaultdict(list)
        self._source_of: dict[str, str] = {}
        self._ids: dict[str, list[str | None]] = {}
        self._events: dict[str, list[Event]] = {}
        self._records: dict[str, list[Record]] = {}
        self._losses: dict[str, Loss] = {}
        self._reissued: dict[str, str] = {}
        self._asked: set[str] = set()
        self._changed: set[str] = set()
        self._unsaved: list[ImportLogEntry] = []
        self._cursors = dict.fromkeys(namespaces, "")
        self.denied: list[str] = []
        """The rights to change entries that the agent lacks."""
        self.now_ms = 0
        """The node's time at the last read."""
        self._clock = 0
        self._expired_up_to_ms = 0
        self._load(entries_in(self._first_blocks(namespaces)))

    def _first_blocks(self, namespaces: Sequence[str]) -> list[str]:
        """A project's namespaces are read whole, because one can finish a batch of another."""
        if list(namespaces) == [self._place["namespace"]]:
            return list(self._read(namespaces[0], outline=True))
        return [block for name in namespaces for block in self._read(name)]

    def _read(self, namespace: str, **options: bool) -> Iterator[str]:
        while True:
            place = self._place | {"namespace": namespace, "cursor": self._cursors[namespace]}
            page = self._client.call("import_history", **place, **options)
            if page["is_outline"]:
                self._outline_end = page["cursor"]
            else:
                options = {}
            self._cursors[namespace] = page["cursor"]
            if namespace == self._place["namespace"]:
                self.denied = page["denied"]
                self.has_other_writers |= page["has_other_writers"]
            self.now_ms = page["now_ms"]
            self.is_home_agent = page["is_home_agent"]
            self._clock = max(self._clock, self.now_ms)
            self._expired_up_to_ms = max(self._expired_up_to_ms, page["expired_up_to_ms"])
            yield from page["blocks"]
            if not page["has_more"]:
                return

    def sources_with(self, digests: Iterable[str]) -> Mapping[str, Source]:
        """All that have an event with one of these `event_digests`, and perhaps others.

        A later result has all the sources of an earlier one.
        """
        if not self._outline_end or self.sources.keys() <= self._fetched:
            return self.sources
        wanted = list(islice(digests, VERSION_ID_COUNT_MAX + 1))
        if len(wanted) > VERSION_ID_COUNT_MAX or self._request_count >= REQUEST_COUNT_MAX:
            self._fetch_rows(self.sources)
        elif wanted:
            self._request_count += 1
            found = self._client.call("import_rows", digests=wanted, **self._place)
            self._fetch_rows(found["sources"])
        return {id: source for id, source in self.sources.items() if id in self._fetched}

    def _fetch_rows(self, sources: Iterable[str]) -> None:
        new = [id for id in sources if id not in self._fetched] if self._outline_end else []
        if not new:
            return
        self._request_count += 1
        if self._request_count > REQUEST_COUNT_MAX:
            new += (id for id in self.sources if id not in self._fetched)
        new = list(dict.fromkeys(new))
        pages = batched(new, VERSION_ID_COUNT_MAX)
        self._load(entries_in(block for some in pages for block in self._read_rows(some)))
        self._fetched.update(new)

    def _read_rows(self, sources: Sequence[str]) -> Iterator[str]:
        arguments = {"sources": sources, "until": self._outline_end, **self._place}
        cursor = ""
        while True:
            page = self._client.call("import_rows", cursor=cursor, **arguments)
            yield from page["blocks"]
            if not (cursor := page["cursor"]):
                return

    def _batches_of(self, *sources: str) -> list[Batch]:
        self._fetch_rows(sources)
        return [batch for source in sources for batch in self._batches[source]]

    def _load(self, entries: Sequence[ImportLogEntry]) -> None:
        authority = Authority(self._place["agent"], (entry.stamp for entry in entries))
        parsed = []
        for entry in entries:
            with suppress(*_MALFORMED):
                kind, *values = json.loads(entry.json_text)
                if kind == SOURCE:
                    id = values[0] = str(values[0])
                    self._kinds.setdefault(id, Kind(values[1]))
                    authority.declare(entry.stamp, id, has_links=Kind(values[1]).has_links)
                parsed.append((entry, kind, values))
        for entry, kind, values in parsed:
            with suppress(*_MALFORMED):
                if entry.stamp.agent:
                    self._apply_from_agent(authority, entry, kind, values)
                else:
                    self._apply(entry, kind, values)

    def _apply_from_agent(
        self, authority: Authority, entry: ImportLogEntry, kind: str, values: list[Any]
    ) -> None:
        self._has_agent_entries = True
        agent = entry.stamp.agent
        if kind in (MARKS, PROJECT) and agent == self._place["agent"]:
            self._apply(entry, kind, values)
        elif kind == MARKS:  # it may be this agent's former identity
            self.shared_marks.append(SharedLines(entry.id, agent, str(values[0])))
        elif kind in (SOURCE, EVENTS, IDS, *_OF_SOURCE):
            source = self._source_of.get(values[0]) if kind == IDS else values[0]
            if source and authority.may_change(entry.stamp, source):
                self._apply(entry, kind, values)
            elif kind in (EVENTS, IDS):
                self._isolate(entry, kind, values)

    def _isolate(self, entry: ImportLogEntry, kind: str, values: list[Any]) -> None:
        """Gives the entry's source and batch ids that belong to its agent alone."""
        agent = entry.stamp.agent
        id = f"{agent}/{values[0]}"
        if kind == EVENTS:
            self.sources[id] = Source(id, self._kinds[values[0]], agent, "", "", [])
            self.isolated.add(id)
        own = entry._replace(id=f"{agent}/{entry.id}", clock=entry.stamp.added_ms)
        self._apply(own, kind, [id, *values[1:]])

    def _apply(self, entry: ImportLogEntry, kind: str, values: Sequence[Any]) -> None:
        self._clock = max(self._clock, entry.clock)
        if kind == SOURCE:
            id, source_kind, author, location, path, *key = map(str, values)
            self.sources[id] = Source(id, Kind(source_kind), author, location, path, key)
            self.begun_ms.setdefault(id, entry.clock)
            self.declarations.pop((id, author), None)
            self.declarations[id, author] = self.sources[id]
            self.checked.add(id)
        elif kind == EVENTS:
            source, names, lines = values
            name = "".join(names[-1:])
            events = [_parse_event(str(line), name) for line in lines]
            self._batches[source].append(Batch(entry.id, entry.clock, events))
            self._source_of[entry.id] = source
        elif kind == IDS:
            self._apply_ids(*values)
        elif kind == ERASED:
            loss, *ids = values
            self._losses.update(dict.fromkeys(ids, Loss(loss)))
        elif kind == COLUMNS:
            self.columns[values[0]] = list(map(str, values[1:]))
        elif kind == FILE:
            self.file_ids[values[0]] = str(values[1])
        elif kind == FOLDER:
            self.folders[values[0]] = str(values[1])
        elif kind == PATH:
            self._later_paths.add((values[0], str(values[1])))
        elif kind == LINE_BREAK:
            self.ends_with_line_break[values[0]] = bool(values[1])
        elif kind == READING:
            self.readings[values[0]] = Reading.parse(values[1:])
        elif kind == KEEP_OLD:
            self.keeps_old[values[0]] = bool(values[1])
        elif kind == MACHINE:
            source, machine, is_synced = values
            self.machines[source][machine] = self.machines[source].get(machine) or bool(is_synced)
        elif kind == FINGERPRINT:
            self.fingerprints[values[0]] = Fingerprint(*values[1:])
        elif kind == PLACEMENT:
            source, checkout, depth, is_unconfirmed = values
            self._placements[source] = Placement(str(checkout), int(depth), bool(is_unconfirmed))
        elif kind == PROJECT:
            if is_namespace(values[0]):
                self.projects.append(values[0])
        elif kind == HOME_AGENT:
            self.home_agents.add(values[0])
        elif kind == REVIEWED:
            self.reviewed.add((str(values[0]), int(values[1])))
        elif kind == RECHECK:
            self.checked.clear()
        elif kind == MARKS:
            (lines,) = values
            self.shared_marks.append(SharedLines(entry.id, entry.stamp.agent, str(lines)))

    def _apply_ids(self, batch: str, ids: list[Any]) -> None:
        """Another import may have found the batch unfinished. An id wins over its null."""
        ids = [id if is_id(id) or id == "" else None for id in ids]
        earlier = self._ids.get(batch, ids)
        self._ids[batch] = [old or new for old, new in zip(earlier, ids, strict=True)]
        source = self._source_of.get(batch, "")
        self._events.pop(source, None)
        self._records.pop(source, None)

    def events(self, source: str) -> list[Event]:
        """Those that happened, oldest first."""
        if source not in self._events:
            events = [
                Event(
                    event.action,
                    event.record or f"{batch.id}.{number}",
                    *event[2:5],
                    id,
                    event.sketch,
                    event.name,
                )
                for batch in self._batches_of(source)
                for number, (event, id) in enumerate(
                    zip(batch.events, self._ids.get(batch.id, ()), strict=False)
                )
                if id is not None
            ]
            is_texts = self._kinds.get(source) is Kind.TEXTS
            self._events[source] = join_records(events) if is_texts else events
        return self._events[source]

    def unfinished(self, source: str) -> list[Batch]:
        return [batch for batch in self._batches_of(source) if batch.id not in self._ids]

    def records(self, *sources: str) -> list[Record]:
        missing = [source for source in sources if source not in self._records]
        self._fetch_states(self._batches_of(*missing))
        for source in missing:
            self._records[source] = records_of(self.events(source), self._losses)
        return [record for source in sources for record in self._records[source]]

    def stored_contents(self, source: str) -> set[str]:
        """Of its current records, without asking the node about the ids that were just written."""
        records = self._records.get(source) or records_of(self.events(source), self._losses)
        return {record.last.content for record in records if record.state is State.CURRENT}

    def is_changed_in_hive(self, record: Record) -> bool:
        """Whether the version that the import stored last has been replaced or invalidated."""
        return record.last.id in self._changed

    def count_changed_in_hive(self, source: str) -> int:
        """Of its current records, after `state_digests`."""
        ids = (id for batch in self._batches_of(source) for id in self._ids.get(batch.id, ()))
        if not self._changed or self._changed.isdisjoint(ids):
            return 0
        current = (record for record in self.records(source) if record.state is State.CURRENT)
        return sum(map(self.is_changed_in_hive, current))

    def state_digests(self, sources: Sequence[str], *, changes: bool = True) -> dict[str, str]:
        """For each source, a digest that changes with any import, erasure or loss.

        Without `changes`, the node need not update its graph index.
        """
        self._fetch_states(self._batches_of(*sources), changes=changes)
        digests = {}
        for source in sources:
            names = [batch.id for batch in self._batches[source]]
            ids = (id for batch in names for id in self._ids.get(batch, ()))
            lost = [f"{id} {self._losses[id]}" for id in ids if id and id in self._losses]
            digests[source] = digest_of(names, lost)
        return digests

    def _fetch_states(self, batches: Iterable[Batch], *, changes: bool = True) -> None:
        ids = ((id, batch.clock) for batch in batches for id in self._ids.get(batch.id, ()) if id)
        written_ms: dict[str, int] = {}
        for id, clock in ids:  # a later batch can name the same delta
            written_ms.setdefault(id, clock)
        self._fetch_losses(written_ms, changes=changes)

    def _fetch_losses(self, written_ms: Mapping[str, int], *, changes: bool) -> None:
        new = [id for id in written_ms if id not in self._asked and id not in self._losses]
        self._asked.update(new)
        for ids in batched(new, VERSION_ID_COUNT_MAX):
            found = self._client.call(
                "import_states",
                versions=ids,
                confined=self._has_agent_entries,
                changes=changes,
                **self._place,
            )
            self._changed.update(found.get("changed", ()))
            self._reissued |= found["reissued"]
            self._losses |= {id: loss for loss in Loss for id in found[loss]}
            for id in found[Loss.ABSENT]:
                if written_ms[id] <= self._expired_up_to_ms:  # retention also removes headers
                    self._losses[id] = Loss.EXPIRED

    def heads(self, ids: Sequence[str]) -> dict[str, list[str]]:
        """For those whose memory has concurrent versions: their ids, the current one last."""
        heads: dict[str, list[str]] = {}
        for some in batched(ids, VERSION_ID_COUNT_MAX):
            found = self._client.call("import_states", versions=some, heads=True, **self._place)
            heads |= found["heads"]
        return heads

    def current_id(self, id: str) -> str:
        """What the id of a record's event has become through a move, relocation or restore."""
        return self._reissued.get(id, id)

    def declare(self, source: Source) -> None:
        declared = self.declarations.get((source.id, source.author))
        if declared != source or source.id not in self.checked:
            self._add(SOURCE, *source[:-1], *source.key)
        if self.is_home_agent and source.author and self._place["agent"] not in self.home_agents:
            self._add(HOME_AGENT, self._place["agent"])

    def note_columns(self, source: str, columns: list[str]) -> None:
        if self.columns.get(source) != columns:
            self._add(COLUMNS, source, *columns)

    def note_file_id(self, source: str, file_id: str) -> None:
        if file_id and self.file_ids.get(source) != file_id:
            self._add(FILE, source, file_id)

    def note_folder(self, source: str, folder: str) -> None:
        if folder and self.folders.get(source) != folder:
            self._add(FOLDER, source, folder)

    def note_path(self, source: Source, path: str) -> None:
        if path != source.path and (source.id, path) not in self._later_paths:
            self._add(PATH, source.id, path)

    def note_line_break(self, source: str, *, is_present: bool) -> None:
        if self.ends_with_line_break.get(source, False) != is_present:
            self._add(LINE_BREAK, source, is_present)

    def note_reading(self, source: str, reading: Reading) -> None:
        if self.readings.get(source) != reading._replace(skips_invalid=False):
            self._add(READING, source, *reading[:-1])

    def note_keeps_old(self, source: str, *, is_on: bool) -> None:
        if self.keeps_old.get(source, False) != is_on:
            self._add(KEEP_OLD, source, is_on)

    def note_machine(self, source: str, machine: str, *, is_synced: bool) -> None:
        if self.machines[source].get(machine) not in (True, is_synced):
            self._add(MACHINE, source, machine, is_synced)

    def placement(self, source: str) -> Placement:
        return self._placements.get(source, Placement())

    def note_placement(self, source: str, placement: Placement) -> None:
        if self.placement(source) != placement:
            self._add(PLACEMENT, source, *placement)

    def note_project(self, name: str) -> None:
        if name not in self.projects:
            self._add(PROJECT, name, self.now_ms)

    def note_beginning(self, source: str, *, is_by_default: bool) -> None:
        self._add(BY_DEFAULT, source, is_by_default)

    def note_earlier_rows(self, pairs: Sequence[tuple[str, str]]) -> None:
        for some in batched(pairs, EARLIER_PAIR_COUNT_MAX):
            self._add(EARLIER, *some)

    def note_reviewed(self, location: str, restored_ms: int) -> None:
        if (location, restored_ms) not in self.reviewed:
            self._add(REVIEWED, location, restored_ms)

    def note_fingerprint(self, source: str, fingerprint: Fingerprint) -> None:
        if self.fingerprints.get(source) != fingerprint:
            self._add(FINGERPRINT, source, *fingerprint)

    def begin(self, source: str, name: str, events: Iterable[Event]) -> str:
        """Returns the batch to `finish`. `name` is what `hive forget --source` finds it by."""
        self._fetch_rows([source])
        return self._add(EVENTS, source, hashed_names(name), list(map(_format_event, events)))

    def finish(self, batch: str, ids: Sequence[str | None]) -> None:
        self._add(IDS, batch, ids)

    def note(self, source: str, name: str, events: Sequence[Event]) -> None:
        """Adds events that need no write. One that has a file name of its own keeps it."""
        names = hashed_names(name)
        by_name: dict[str, list[Event]] = defaultdict(list)
        for event in events:
            by_name[event.name or names[-1]].append(event)
        for own, some in by_name.items():
            self._fetch_rows([source])
            lines = list(map(_format_event, some))
            batch = self._add(EVENTS, source, names if own == names[-1] else [own], lines)
            self.finish(batch, [event.id for event in some])

    def add_marks(self, lines: str) -> str:
        return self._add(MARKS, lines)

    def _add(self, kind: str, *values: object) -> str:
        entry = ImportLogEntry.of(self._clock + 1, kind, *values)
        self._apply(entry, kind, values)
        self._unsaved.append(entry)
        return entry.id

    def save(self, *, paced: bool = False) -> None:
        """With `paced`, it also waits for the search index."""
        contents = [content for entry in self._unsaved for content in entry.contents()]
        for blocks in batched(contents, BLOCKS_PER_CALL_MAX):
            self._client.call("import_history_add", blocks=blocks, paced=paced, **self._place)
        self._unsaved = []

    def require_only_writer(self, sources: Iterable[str]) -> None:
        """Raises `StateError` if another import has begun to change one of the sources."""
        starts = tuple(f'["{EVENTS}","{source}"' for source in sources)
        for entry in entries_in(self._read(self._place["namespace"])):
            if entry.id not in self._source_of and entry.json_text.startswith(starts):
                raise StateError(
                    "another import of this source is running",
                    hint="wait for it to finish, then repeat this one",
                )
