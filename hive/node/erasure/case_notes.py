"""What a standby needs to continue a subject case. It is stored beside the case, whose format
admits no further field."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import asdict, field
from typing import Final

from hive.lazy_dataclass import dataclass
from hive.protocol.ports import PutMeta, Row, StoreReader, noted

GAP: Final = "gap/"
MARK: Final = "mark/"
SEARCH: Final = "search/"
LOG_COUNT_MAX: Final = 8_192
_PAGE_COUNT: Final = 1_024


def case_key(number: int) -> str:
    return f"subject-case/{number}"


def marks_key(number: int) -> str:
    return f"subject-case/marks/{number}"


@dataclass(slots=True)
class CaseNotes:
    changed_ms: dict[str, int] = field(default_factory=dict)
    """When each gap and each search mark was last set or removed, by `GAP` or `MARK` and its id.

    `SEARCH` and a mark's prefix give the time at which the latest search of it began.
    """
    searched: dict[str, dict[str, int]] = field(default_factory=dict)
    """By the prefix of a mark: its `searched_logs`."""
    item_count: int = 0
    """The most items that a standby has had for the case."""
    is_partial: bool = False
    """Whether some of those have yet to arrive."""

    @classmethod
    def load(cls, store: StoreReader, number: int) -> CaseNotes:
        return cls(**noted(store, _notes_key(number), json.loads) or {})

    def to_write(self, number: int) -> PutMeta:
        return PutMeta(_notes_key(number), json.dumps(asdict(self)).encode())

    def note_changes(
        self, sort: str, before: Mapping[str, object], after: Mapping[str, object], now_ms: int
    ) -> None:
        """`sort` is `GAP` or `MARK`."""
        for id in {**before, **after}:
            if before.get(id) != after.get(id):
                self.changed_ms[sort + id] = max(now_ms, self.changed_ms.get(sort + id, 0) + 1)


def _notes_key(number: int) -> str:
    return f"subject-case/notes/{number}"


def log_name(chain: bytes) -> str:
    return chain[:8].hex()


def searched_logs(store: StoreReader, prefix: str, last_row: int) -> dict[str, int]:
    """How far each log below a prefix reached at a row. Unlike a row, that holds on every node.

    The logs above the limit are left out, and so count as unsearched.
    """
    heads = [head for name in store.namespaces(prefix) for head in store.heads(name)]
    lengths = {log_name(head.chain): head.sequence for head in heads[:LOG_COUNT_MAX]}
    while page := store.rows_after(Row(last_row), _PAGE_COUNT):
        for header in (held.delta.header for held in page if held.delta.body):
            if (name := log_name(header.chain)) in lengths:
                lengths[name] = min(lengths[name], header.sequence - 1)
        last_row = page[-1].row
    return lengths
