"""Writes the entities of an export and its links between memories, once. They never end."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import cached_property
from typing import Any, TypeVar

from hive.batches import batched
from hive.graph.model import Fact
from hive.importers.digests import link_mark
from hive.importers.links import BATCH_COUNT, link_argument
from hive.importers.model import Caller, Document
from hive.importers.rows.history import History, Kind, Source
from hive.importers.rows.planning import Action, Event, Reason, State
from hive.importers.rows.withholding.lookups import ErasedLookups, entry_of
from hive.importers.target import Target
from hive.store.import_digests import digest_of, entity_mark

T = TypeVar("T")


class Statements:
    """The node skips those that it has, and the history keeps out the erased ones."""

    def __init__(self, client: Caller, history: History, target: Target, *, again: bool) -> None:
        self._client = client
        self._history = history
        self._target = target
        self._again = again
        self.ids: dict[object, str] = {}
        self.admitted: set[object] = set()
        """The entities and links that `--again FILE:LINE` names."""
        self._with_subject: set[object] = set()

    def find_subjects(self, lookups: ErasedLookups, documents: Sequence[Document]) -> None:
        """Notes the entities that name an erased subject."""
        names = [name for document in documents for name in document.entities]
        found = zip(names, lookups.matches(list(map(entry_of, names))), strict=True)
        self._with_subject = {name for name, matches in found if matches}

    @cached_property
    def _imported(self) -> dict[str, State]:
        """The latest state of each mark."""
        sources = self._history.sources.values()
        authors = {self._target.author, *self._target.former_authors}
        return {
            record.last.identity: record.state
            for source in sorted(sources, key=lambda source: source.author in authors)
            if source.kind is Kind.STATEMENTS
            for record in self._history.records(source.id)
            if source.author in authors or record.erased_marks
        }

    def reason_against(self, value: T, mark_of: Callable[[str, T], str]) -> Reason | None:
        """Why it stays out. None if it is stored, or is going to be."""
        state = self._imported.get(mark_of("", value))
        if state is State.CURRENT or self._again or value in self.admitted:
            return None
        if state is None:
            return Reason.SUBJECT if value in self._with_subject else None
        return Reason.EXPIRED if state is State.EXPIRED else Reason.ERASED

    def missing(self, values: Iterable[T], mark_of: Callable[[str, T], str]) -> list[T]:
        def is_imported(value: T) -> bool:
            is_marked = self._target.earlier.has_statement(value, mark_of)
            return is_marked or mark_of("", value) in self._imported

        return [
            value
            for value in dict.fromkeys(values)
            if self._again
            or value in self.admitted
            or not (is_imported(value) or value in self._with_subject)
        ]

    def write_entities(self, names: Iterable[str]) -> Iterator[int]:
        """Yields how many each batch wrote."""
        entities = {name: {"name": name} for name in self.missing(names, entity_mark)}
        return self._write("entity_register_many", "entities", entities, entity_mark)

    def write_links(self, facts: Iterable[Fact]) -> Iterator[int]:
        links = {fact: link_argument(fact) for fact in self.missing(facts, link_mark)}
        return self._write("link_many", "links", links, link_mark)

    def _write(
        self, verb: str, name: str, arguments: Mapping[T, Any], mark_of: Callable[[str, T], str]
    ) -> Iterator[int]:
        author = self._target.author
        source = Source(digest_of("statements", author), Kind.STATEMENTS, author, "", "", [])
        for batch in batched(list(arguments), BATCH_COUNT):
            marks = [mark_of("", value) for value in batch]
            events = [Event(Action.STORED, "", mark, "", mark) for mark in marks]
            self._history.declare(source)
            # Saved first, so that an interrupted import's entities stay private too.
            begun = self._history.begin(source.id, "", events)
            self._history.save()
            values = {name: [arguments[value] for value in batch]}
            done = self._client.call(verb, namespace=self._target.namespace, agent=author, **values)
            self.ids.update(zip(batch, done["ids"], strict=True))
            self._history.finish(begun, done["ids"])
            self._history.save()
            yield done["written"]
