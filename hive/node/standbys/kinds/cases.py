"""Shares subject cases.

A case is sent as named *items*, each with a version and a value. The higher version wins. Its
entries and tags never change, so they merge by union. A gap or a search mark has the time of its
last change, and no value once it is removed.

A large case takes several rows. Each states the number of items, and a node that has fewer issues
no complete certificate.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Sequence
from typing import Any, Final, NamedTuple, TypeAlias

from hive.node.concurrency.committing import commit_in_order
from hive.node.erasure.case_notes import GAP, MARK, CaseNotes, case_key, marks_key
from hive.node.standbys.kind import Kind, Row, SavedNode
from hive.node.standbys.kinds.base import SharingNode, canonical_json, parsing
from hive.node.standbys.kinds.residency import Residency
from hive.policy.actions import Proposal
from hive.protocol.ports import PutMeta, StoreReader, noted

PAGE_BYTES: Final = 128 * 1_024
_ENTRY: Final = "entry/"
_TAG: Final = "tag/"
_PENDING: Final = "pending/"

Items: TypeAlias = dict[str, Sequence[Any]]


class SharedCase(NamedTuple):
    id: str
    opened_at_ms: int
    item_count: int
    items: Items

    @classmethod
    def load(cls, store: StoreReader, number: int) -> SharedCase:
        case: dict[str, Any] = noted(store, case_key(number), json.loads) or {}
        notes = CaseNotes.load(store, number)
        values: dict[str, Any] = dict.fromkeys(notes.changed_ms)
        values |= {_ENTRY + id: 1 for id in case["ids"]}
        values |= {_TAG + tag: 1 for tag in case["tags"]}
        values |= {_PENDING + id: body for id, body in case.get("pending", {}).items()}
        values |= {GAP + id: gap for id, gap in case.get("unsearched", {}).items()}
        for prefix, mark in (noted(store, marks_key(number), json.loads) or {}).items():
            values[MARK + prefix] = [mark, notes.searched.get(prefix, {})]
        items: Items = {name: [notes.changed_ms.get(name, 0), values[name]] for name in values}
        return cls(case["id"], case["opened_at_ms"], max(notes.item_count, len(items)), items)

    def values(self, sort: str) -> dict[str, Any]:
        found = ((name, value) for name, (_, value) in self.items.items() if value)
        return {name.removeprefix(sort): value for name, value in found if name.startswith(sort)}

    def merged(self, other: SharedCase) -> SharedCase:
        items = dict(self.items)
        for name, item in other.items.items():
            if items.setdefault(name, item) != item:
                items[name] = max(item, items[name], key=_rank)
        item_count = max(self.item_count, other.item_count, len(items))
        return self._replace(item_count=item_count, items=items)

    def pages(self) -> Iterator[SharedCase]:
        page: Items = {}
        size = 0
        for name, item in sorted(self.items.items()):
            if size > PAGE_BYTES:
                yield self._replace(items=page)
                page = {}
                size = 0
            page[name] = item
            size += len(name) + len(repr(item))
        yield self._replace(items=page)

    def writes(self, number: int) -> list[PutMeta]:
        fields = {
            "number": number,
            "id": self.id,
            "opened_at_ms": self.opened_at_ms,
            "ids": list(self.values(_ENTRY)),
            "tags": sorted(self.values(_TAG)),
            "pending": self.values(_PENDING),
            "unsearched": self.values(GAP),
        }
        marks = self.values(MARK).items()
        notes = CaseNotes(
            changed_ms={name: at_ms for name, (at_ms, _) in self.items.items() if at_ms},
            searched={prefix: logs for prefix, (_, logs) in marks},
            item_count=self.item_count,
            is_partial=len(self.items) < self.item_count,
        )
        return [
            PutMeta(case_key(number), canonical_json(fields)),
            PutMeta(marks_key(number), canonical_json({name: mark for name, (mark, _) in marks})),
            notes.to_write(number),
        ]


def _rank(item: Sequence[Any]) -> tuple[int, int, bytes]:
    """At one version the longer value wins: an open gap, or a proposal with more drafts."""
    version, value = item
    encoded = canonical_json(value)
    return version, len(encoded), encoded


class SubjectCases(Kind):
    name = "subject-cases"

    def __init__(self, node: SharingNode) -> None:
        self._node = node
        self._residency = Residency(node)
        self._numbers: dict[str, int] = {}
        self._recent: dict[bytes, Row] = {}
        """The rows of the case that was last read or changed."""

    def _case_numbers(self) -> dict[str, int]:
        """By id. Each node numbers the cases in the order in which it learns of them."""
        while case := noted(self._node.store, case_key(len(self._numbers)), json.loads):
            self._numbers[case["id"]] = len(self._numbers)
        return self._numbers

    def _rows_of(self, number: int) -> dict[bytes, Row]:
        case = SharedCase.load(self._node.store, number)
        namespaces = set(self._residency.namespaces(case.values(_ENTRY)))
        for body in case.values(_PENDING).values():
            namespaces.add(Proposal.from_body_untrusted(bytes.fromhex(body)).namespace)
        rows = (
            Row(f"{case.id}/{index}".encode(), canonical_json(page), tuple(sorted(namespaces)))
            for index, page in enumerate(case.pages())
        )
        self._recent = {row.key: row for row in rows}
        return self._recent

    def publish(self, number: int) -> None:
        """Sends a case to the standbys. Call it after a write."""
        self._recent = {}
        if self._node.standbys.members():
            self._node.standbys.changed(self.name, list(self._rows_of(number)))

    def rows(self) -> Iterable[Row]:
        for number in range(len(self._case_numbers())):
            yield from self._rows_of(number).values()

    def saved_rows(self, saved: SavedNode) -> Iterable[Row]:
        number = 0
        while saved.store.meta(case_key(number)):
            case = SharedCase.load(saved.store, number)
            yield Row(case.id.encode(), canonical_json(case))
            number += 1

    def read(self, key: bytes) -> Row | None:
        if row := self._recent.get(key):
            return row
        number = self._case_numbers().get(key.decode(errors="replace").partition("/")[0])
        return None if number is None else self._rows_of(number).get(key)

    async def merge(self, rows: Sequence[Row]) -> None:
        received: dict[str, SharedCase] = {}
        with parsing(self):
            for page in (SharedCase(*json.loads(row.value)) for row in rows):
                received[page.id] = received.get(page.id, page).merged(page)
        for case in received.values():
            async with self._node.editing:
                await self._merge_case(case)

    async def _merge_case(self, received: SharedCase) -> None:
        store = self._node.store
        numbers = self._case_numbers()
        number = numbers.get(received.id, len(numbers))
        known = SharedCase.load(store, number) if received.id in numbers else None
        with parsing(self):
            case = known.merged(received) if known else received
            writes = case.writes(number)
        if case != known:
            await commit_in_order(store, writes)
            self.publish(number)

    async def revision(self) -> object:
        return self._residency.revision()
