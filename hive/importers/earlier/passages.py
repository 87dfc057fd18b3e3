"""Recognises an erased text whose surroundings have changed.

A *passage* is a memory's own text, without what the reader added: headings, an entity's name or
column names. For each passage, the history has a digest and the keys of the memories that had it.
A key that was imported and is no longer stored was erased.

A new memory with the passage of an erased one stays out. Short passages such as "None" recur under
many headings, so there are three exceptions:

- The file still has the erased memory as it was. The new one is then a further statement.
- The erased memory came from another file, and the passage is still stored somewhere.
- The new memory continues a stored one of the same file.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence, Set
from dataclasses import replace
from typing import Final, NamedTuple

from hive.importers.earlier.marks import Marks
from hive.importers.model import HEADING_SEPARATOR, Document, Item
from hive.importers.passages import possible_passages, split_headings
from hive.store.import_digests import canonical, mark_of

GUESS_COUNT_MAX: Final = 250_000


def passage_mark(where: str, passage: str) -> str:
    return mark_of(where, "passage", canonical(passage))[:16]


class Edit(NamedTuple):
    """How a file differs from its last import."""

    document: Document
    keys: Set[str]
    """Of all that it has now."""
    new: Sequence[Item]
    dropped: Set[str]


class ErasedPassages:
    """Applies the rules above. `stored` is by key, and `gone` has the marks of erased memories."""

    def __init__(
        self, where: str, marks: Marks, stored: Mapping[str, Item], gone: Set[str]
    ) -> None:
        self._where = where
        self._marks = marks
        self._stored = stored
        self._gone = gone

    def keys_with(self, passage: str) -> Set[str]:
        """The keys of all imported memories that had this passage."""
        return self._marks.keys_with_passage(passage_mark(self._where, passage))

    def find(self, edit: Edit) -> tuple[set[Item], set[Item]]:
        """The new items that were erased, and those that continue a stored memory."""
        erased: set[Item] = set()
        continued: set[Item] = set()
        if not (self._gone and edit.new):
            return erased, continued
        predecessors: dict[str, list[Item]] = defaultdict(list)
        for old in self._dropped_items(edit):
            for passage in possible_passages(old):
                predecessors[passage].append(old)
        unexplained = set(edit.dropped & self._gone)
        for passage, items in _by_passage(edit).items():
            keys = self.keys_with(passage)
            dropped = keys & edit.dropped & self._gone
            unexplained -= dropped
            if dropped or self._is_erased_elsewhere(keys, edit):
                erased.update(items)
            continued.update(_successors(predecessors[passage], items, len(dropped)))
        if unexplained:
            erased.update(self._erased_under_former_headings(edit))
        return erased - continued, continued

    def _dropped_items(self, edit: Edit) -> list[Item]:
        return [self._stored[key] for key in sorted(edit.dropped) if key in self._stored]

    def _is_erased_elsewhere(self, keys: Set[str], edit: Edit) -> bool:
        if any(key in self._stored for key in keys):
            return False
        erased = keys & self._gone
        return bool(erased) and erased.isdisjoint(edit.keys)

    def _erased_under_former_headings(self, edit: Edit) -> Iterator[Item]:
        """Releases before 0.7 recorded no passages, only digests of whole texts with their tags.

        So this tries the headings and tags that the file's stored memories have.
        """
        kept = [self._stored[key] for key in sorted(edit.keys) if key in self._stored]
        siblings = [*self._dropped_items(edit), *kept]
        contexts = dict.fromkeys((split_headings(old)[0], old.tags) for old in siblings)
        tried = [((), ()), *contexts][: 1 + GUESS_COUNT_MAX // len(edit.new)]
        for item in edit.new:
            guesses = (
                replace(item, text=text, tags=tags)
                for headings, tags in tried
                for text in _under_headings(item, headings)
            )
            if any(guess.digest(self._where) in self._gone for guess in guesses):
                yield item


def _by_passage(edit: Edit) -> dict[str, list[Item]]:
    found: dict[str, list[Item]] = defaultdict(list)
    for item in edit.new:
        for passage in edit.document.passages_of(item):
            found[canonical(passage)].append(item)
    return found


def _successors(stored: Sequence[Item], new: Sequence[Item], erased_count: int) -> list[Item]:
    """Among new items with one passage, those that continue the stored ones.

    The nearest heading decides. If it has changed too, the items continue them only if the file had
    no erased memory with this passage.
    """
    if stored and not erased_count and len(new) <= len(stored):
        return list(new)
    headings = {split_headings(old)[0][-1:] for old in stored}
    matching = [item for item in new if split_headings(item)[0][-1:] in headings]
    return matching if len(matching) <= len(stored) else []


def _under_headings(item: Item, former: tuple[str, ...]) -> set[str]:
    """The item's text with its outer headings, or all of them, replaced by former ones."""
    headings, rest = split_headings(item)
    trails = {former, headings[1:], former[:1] + headings}
    trails.update(former[:depth] + headings[depth:] for depth in range(len(former) + 1))
    return {f"{HEADING_SEPARATOR.join(trail)}\n\n{rest}" if trail else rest for trail in trails}
