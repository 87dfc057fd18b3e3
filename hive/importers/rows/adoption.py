"""Adds stored entries to a source whose history lacks them, so that they are not doubled.

They come from a killed import, from an import that kept no history, from imports after a restored
backup, or, for links, from another source or from the agent itself. `text_adoption` does the same
for memories.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence, Set
from functools import cached_property
from itertools import groupby
from typing import Any, Final, NamedTuple

from hive.api.calls.arguments import VERSION_ID_COUNT_MAX
from hive.batches import batched
from hive.errors import NotFound
from hive.graph.model import Fact
from hive.importers.model import Caller
from hive.importers.rows.history import History, Kind, Source
from hive.importers.rows.identities import link_row, possible_contents
from hive.importers.rows.planning import Action, Event, Record, Row, State
from hive.importers.rows.withholding.sketches import event_for
from hive.importers.stored import StoredVersions
from hive.importers.target import Target
from hive.memory.deltas.bodies import REMOVED
from hive.store.import_history import hash_name

SUBJECT_COUNT_MAX: Final = 1_024
"""For more subjects, all the agent's links are listed."""


class StoredLink(NamedTuple):
    id: str
    row: Row
    contents: tuple[str, ...]
    """Of the rows that it may come from. A link without an observer gets its agent's name."""
    fact: Fact
    ends_at_ms: int
    invalidated_by: str
    is_from_batch: bool
    sequence: int
    is_from_source: bool
    has_stances: bool

    @classmethod
    def of(cls, link: Mapping[str, Any]) -> StoredLink:
        fact = Fact(*(link[name] for name in Fact._fields))
        is_default = fact.observed_by == link["author_name"]
        row = link_row(fact._replace(observed_by="") if is_default else fact)
        contents = (row.content, link_row(fact).content)
        state = (
            link["ends_at_ms"],
            link["invalidated_by"],
            link["is_from_batch"],
            link["sequence"],
            link["is_from_source"],
            link["has_stances"],
        )
        return cls(link["id"], row, contents, fact, *state)


class Adoption:
    """Reads the store, and changes only the unsaved history."""

    def __init__(self, client: Caller, history: History, target: Target) -> None:
        self._client = client
        self._history = history
        self._target = target
        self._claims: dict[bool, dict[str, str]] = {}
        self.adopted_ids: list[str] = []
        """They may still lack their storage receipts."""
        self.has_unwritten_rows = False
        """Whether an earlier import stopped in a batch, as it does if the batch needs approval."""

    def _claimed(self, has_links: bool) -> dict[str, str]:
        """The ids that any source has, with their last action."""
        if has_links not in self._claims:
            history = self._history
            ids = [
                id
                for id, source in history.sources.items()
                if source.kind.has_links == has_links and source.kind is not Kind.PASSAGES
                if id not in history.isolated
            ]
            history.records(*ids)
            self._claims[has_links] = {
                id: event.action
                for source in ids
                for event in history.events(source)
                for id in (event.id, history.current_id(event.id))
            }
        return self._claims[has_links]

    def is_row(self, id: str) -> bool:
        """Whether a memory belongs to a source of rows."""
        return id in self._claimed(has_links=False)

    def note(self, source: Source, name: str, events: Sequence[Event]) -> None:
        self._history.note(source.id, name, events)
        for event in events:
            self._claim(source, event, event.id)

    def _claim(self, source: Source, event: Event, id: str | None) -> None:
        if id:
            self._claimed(source.kind.has_links)[id] = event.action
            self.adopted_ids.append(id)

    def _links(self, **arguments: Any) -> Iterator[StoredLink]:
        for namespace in self._target.namespaces:
            place = {"namespace": namespace, "agent": self._target.author}
            cursor = ""
            while True:
                page = self._client.call("import_links", cursor=cursor, **place, **arguments)
                yield from map(StoredLink.of, page["links"])
                if not (cursor := page["cursor"]):
                    break

    def links_of(self, records: Sequence[Record]) -> dict[Record, StoredLink]:
        """Without those that have just been erased."""
        by_id = {self._history.current_id(record.last.id): record for record in records}
        return {
            by_id[link.id]: link
            for ids in batched(list(by_id), VERSION_ID_COUNT_MAX)
            for link in self._links(versions=ids)
        }

    def finish_batches(self, source: Source) -> None:
        """Finds out what a killed import wrote.

        A batch that may await approval stays unfinished, because its rows can still be written.
        """
        if not (batches := self._history.unfinished(source.id)):
            return
        has_proposals = self._has_proposals  # before the store is read, where an approval ends up
        records = {record.last.record: record for record in self._history.records(source.id)}
        if source.kind.has_links:
            claimed = self._claimed(has_links=True)
            links = (link for link in self._written_by(source) if link.id not in claimed)
            written = {(content, ""): link.id for link in links for content in link.contents}
        else:
            written = self._unclaimed_texts
        for batch in batches:
            ids = [
                self._ending_of(source, records.get(event.record))
                if event.action == Action.ENDED
                else written.pop((event.content, event.name), None)
                or written.pop((event.content, ""), None)
                for event in batch.events
            ]
            self.has_unwritten_rows |= None in ids
            if has_proposals and not any(ids):
                continue
            self._history.finish(batch.id, ids)
            for event, id in zip(batch.events, ids, strict=True):
                self._claim(source, event, id)

    @cached_property
    def _has_proposals(self) -> bool:
        """Whether new memories or links await approval in the import's namespace."""
        return any(
            action["namespace"] in self._target.namespaces
            and action["kind"] in ("remember", "link")
            for action in self._client.call("policy_pending")["actions"]
        )

    @cached_property
    def _unclaimed_texts(self) -> dict[tuple[str, str], str]:
        """Ids by content and hashed file name, which is empty for a row with its own source."""
        return {
            (content, name and hash_name(name)): version.id
            for version in StoredVersions(self._client, self._target).all()
            if not self.is_row(version.id)
            for content, name in possible_contents(version.item)
        }

    def _ending_of(self, source: Source, record: Record | None) -> str | None:
        if record is None or record.state is not State.CURRENT:
            return None
        if source.kind.has_links:
            link = self.links_of([record]).get(record)
            return link.invalidated_by or None if link else None
        try:
            memory = self._client.call("get", id=self._history.current_id(record.last.id))
        except NotFound:  # it has just been erased
            return None
        return str(memory["id"]) if memory["text"] == REMOVED else None

    def _written_by(self, source: Source) -> Iterator[StoredLink]:
        return (link for link in self._links(import_source=source.id) if link.is_from_source)

    def adopt_later_links(self, source: Source, name: str, rows: Sequence[Row]) -> None:
        """After a restore or a revert, peers may have returned imports that the history lacks."""
        claimed = self._claimed(has_links=True)
        by_content = {row.content: row for row in rows}
        later = [
            event_for(Action.STORED, by_content.get(link.contents[-1], link.row), id=link.id)
            for link in self._written_by(source)
            if link.id not in claimed
        ]
        self.note(source, name, later)
        current = [x for x in self._history.records(source.id) if x.state is State.CURRENT]
        events = [
            record.event(Action.ENDED, link.invalidated_by)
            for record, link in self.links_of(current).items()
            if link.invalidated_by and link.ends_at_ms < link.fact.valid_until_ms
        ]
        self.note(source, name, events)

    def adopt_links(self, source: Source, name: str, rows: Sequence[Row]) -> bool:
        """Looks for the links that would be written. Returns whether it found any.

        `taken.marks` has no history of links. A file counts as imported without one if the agent
        has written half of its links in batches. Other equal links are the agent's own.
        """
        subjects = sorted({_fact(row).subject for row in rows})
        identities = {row.identity for row in rows}
        listed = self._links(
            subjects=subjects if len(subjects) <= SUBJECT_COUNT_MAX else [], import_source=source.id
        )
        found = [link for link in listed if link.row.identity in identities] if rows else []
        if not found:
            return False
        claimed = self._claimed(has_links=True)
        unclaimed = [link for link in found if link.id not in claimed]
        if any(link.is_from_source for link in unclaimed):
            self.adopt_later_links(source, name, rows)
            return True
        imported = [link for link in unclaimed if link.is_from_batch]
        erased = self._erased_without_history(rows, found) if imported else []
        batched = {link.row.identity for link in found if link.is_from_batch}
        if 2 * (len(batched) + len(erased)) < len(identities):
            imported = []
        if source.id in self._history.sources:
            found = [link for link in found if not link.invalidated_by]
        events = list(self._link_events(rows, found, {link.id for link in imported}))
        events += [event_for(Action.LEFT_OUT, row) for row in erased]
        self.note(source, name, events)
        return bool(events)

    def _link_events(
        self, rows: Sequence[Row], found: Sequence[StoredLink], imported: Set[str]
    ) -> Iterator[Event]:
        """`imported` has the ids of this source's own links, which may have another end by now."""
        claimed = self._claimed(has_links=True)
        missing = {row.content: row for row in rows}
        observers = {_fact(row).observed_by for row in rows}
        seen: set[Fact] = set()
        for link in sorted(found, key=lambda x: (bool(x.invalidated_by), x.id not in imported)):
            if link.fact in seen or (link.invalidated_by and link.id in self._ended_ids):
                continue
            seen.add(link.fact)
            is_shared = claimed.get(link.id, Action.BORROWED) != Action.BORROWED
            action = Action.STORED if is_shared or link.id in imported else Action.BORROWED
            if row := next((missing.pop(x) for x in link.contents if x in missing), None):
                yield event_for(action, row, id=link.id)
            elif link.id in imported and _fact(link.row).observed_by in observers:
                yield event_for(action, link.row, id=link.id)

    @cached_property
    def _ended_ids(self) -> set[str]:
        """The links that an import has invalidated, unlike those that an agent has."""
        history = self._history
        records = history.records(*(x.id for x in history.sources.values() if x.kind.has_links))
        current = {history.current_id(x.last.id) for x in records if x.state is State.CURRENT}
        return self._claimed(has_links=True).keys() - current

    def _erased_without_history(
        self, rows: Sequence[Row], found: Sequence[StoredLink]
    ) -> list[Row]:
        """The rows that were imported without a history, and that were erased since.

        Only gaps in the agent's log remain of them. The log has the order of the file, so a missing
        row counts as erased if it lies at a gap, or if as many rows are missing as the log lacks.
        """
        sequences = {link.row.identity: link.sequence for link in found}
        if not (missing := [row for row in rows if row.identity not in sequences]):
            return []
        place = {"namespace": self._target.namespace, "agent": self._target.author}
        erased = self._client.call("import_links", erased=True, **place)["erased"]
        gaps = {at for id, at in erased.items() if id not in self._claimed(has_links=True)}
        if len(gaps) == len(missing):
            return missing
        runs = [list(run) for _, run in groupby(rows, lambda row: row.identity in sequences)]
        at_gaps = []
        for number, run in enumerate(runs):
            if run[0].identity not in sequences:
                expected = [
                    sequences[x[-1].identity] + 1 for x in runs[max(0, number - 1) : number]
                ]
                expected += [sequences[x[0].identity] - 1 for x in runs[number + 1 : number + 2]]
                at_gaps += run if gaps.intersection(expected) else []
        return at_gaps


def _fact(row: Row) -> Fact:
    assert isinstance(row.value, Fact)
    return row.value
