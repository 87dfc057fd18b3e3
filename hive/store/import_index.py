"""Finds one source's blocks in the import history, and the sources that have a digest.

Nearly all of a history is its *rows*: the `events` and `ids` entries. The other entries are its
*outline*. An import reads the outline, and then only the rows of the sources that concern it.

Whether an agent's entry counts depends on that agent's other entries. So a namespace is indexed
only up to the first block that an agent has added, and an import then reads all of it.

The index is in memory, and takes eight bytes for each digest. Offsets are those of `ImportLog`.
"""

from __future__ import annotations

import json
from array import array
from bisect import bisect_left, insort
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Final
from zlib import crc32

from hive.store.erased_passages import is_erasure_block
from hive.store.import_log import EVENTS, IDS, ImportLog, ImportLogEntry, entries_in

BUCKET_COUNT: Final = 4_096
_SOURCE_BITS: Final = 32


class NamespaceIndex:
    def __init__(self) -> None:
        self.agents_from: int | None = None
        """The offset of the first block that an agent has added."""
        self._outline: list[int] = []
        self._batches: dict[str, list[str]] = defaultdict(list)
        """By source."""
        self._offsets: dict[str, list[int]] = defaultdict(list)
        """Of the rows, by batch."""
        self._incomplete: dict[str, dict[str, int]] = defaultdict(dict)
        """By entry, its blocks so far with their offsets."""
        self._numbers: dict[str, int] = {}
        """Of the sources."""
        self._buckets: dict[int, array[int]] = defaultdict(partial(array, "Q"))
        """Each value is a digest's checksum, followed by the number of a source that has it."""

    def add(self, content: str, offset: int) -> None:
        if self.agents_from is not None:
            return
        if content.startswith("@"):
            self.agents_from = offset
            return
        with suppress(ValueError):  # the operator can add any content
            _, id, _, count, _ = content.split(" ", 4)
            blocks = self._incomplete[id]
            blocks.setdefault(content, offset)
            for entry in entries_in(blocks) if len(blocks) >= int(count) else ():
                self._add_entry(entry, list(self._incomplete.pop(id).values()))

    def _add_entry(self, entry: ImportLogEntry, offsets: Sequence[int]) -> None:
        with suppress(ValueError, TypeError, LookupError, RecursionError):
            kind, *values = json.loads(entry.json_text)
            if kind == EVENTS:
                source, _, lines = values
                self._batches[source].append(entry.id)
                self._offsets[entry.id] += offsets
                self._add_digests(source, lines)
            elif kind == IDS:
                self._offsets[values[0]] += offsets
            else:
                for offset in offsets:
                    insort(self._outline, offset)

    def _add_digests(self, source: str, lines: Iterable[object]) -> None:
        number = self._numbers.setdefault(source, len(self._numbers))
        digests = {digest for line in lines for digest in event_digests(str(line))}
        for checksum in map(_checksum, digests):
            self._buckets[checksum % BUCKET_COUNT].append(checksum << _SOURCE_BITS | number)

    def outline(self, start: int) -> list[int]:
        """The ascending offsets from `start` on."""
        return self._outline[bisect_left(self._outline, start) :]

    def rows(self, sources: Iterable[str], start: int, end: int) -> list[int]:
        """The ascending offsets from `start` until before `end`."""
        batches = (batch for source in sources for batch in self._batches.get(source, ()))
        return sorted({at for batch in batches for at in self._offsets[batch] if start <= at < end})

    def sources_with(self, digests: Iterable[str]) -> list[str]:
        """Those with an event that has one of these `event_digests`, and rarely a few more."""
        numbers = {
            value % (1 << _SOURCE_BITS)
            for checksum in map(_checksum, digests)
            for value in self._buckets.get(checksum % BUCKET_COUNT, ())
            if value >> _SOURCE_BITS == checksum
        }
        return [source for source, number in self._numbers.items() if number in numbers]


class ImportIndex:
    """For one thread at a time. Its methods wait for the disk."""

    def __init__(self, log: ImportLog) -> None:
        self._log = log
        self._namespaces: dict[str, NamespaceIndex] = defaultdict(NamespaceIndex)
        self.end = 0
        """The offset after the last block that it has read."""

    def of(self, namespace: str, gaps: Mapping[int, int] | None = None) -> NamespaceIndex:
        """It first reads what was appended to the file, without the runs of erasures in `gaps`."""
        if self.end > self._log.size_bytes():  # the file was replaced
            self._namespaces.clear()
            self.end = 0
        for block, end in self._log.read(self.end, gaps=gaps):
            if not is_erasure_block(block.content):
                offset = gaps.get(self.end, self.end) if gaps else self.end
                self._namespaces[block.namespace].add(block.content, offset)
            self.end = end
        return self._namespaces.get(namespace) or NamespaceIndex()


def event_digests(line: str) -> list[str]:
    """What finds an event: its id, content and erasure mark, and a paragraph's text and items."""
    _action, _record, identity, content, erasure_mark, *rest = line.split(" ", 5)
    return [identity.partition("/")[0], content, erasure_mark, *paragraph_digests("".join(rest))]


def paragraph_digests(sketch: str) -> list[str]:
    """Its main parts and list items; see `hive.importers.rows.sketches`. Empty for other rows."""
    if not sketch.startswith("p"):
        return []
    parts, *items = sketch[1:].split(",-")
    return [*parts.partition(";")[0].split(","), *items]


def _checksum(digest: str) -> int:
    return crc32(digest.encode("utf-8", "replace"))
