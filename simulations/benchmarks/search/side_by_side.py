"""The everyday calls of hive and of other memory stores. `hive bench compare` has the method."""

from __future__ import annotations

import tempfile
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path
from statistics import fmean
from typing import Any, Final

from hive.errors import StateError

from ..fixtures.compared_systems import Calls, System, start_hive, start_peers
from ..fixtures.peers.store import PAGE_COUNT
from .workload import WARM_UP_COUNT, Workload

PAGES_COUNT_MAX: Final = 50
ROWS: Final = {
    "load": "a memory of a bulk load",
    "recall": "a recall",
    "user_recall": "a recall for one user",
    "get": "a read by id",
    "page": f"a page of {PAGE_COUNT}",
    "write": "a write",
    "update": "an update",
    "delete": "a delete",
}
ANSWERED_ROWS: Final = {
    "recall": "questions answered",
    "user_recall": "questions answered for one user",
}


@dataclass(frozen=True, slots=True)
class SystemResult:
    """One column."""

    name: str
    version: str
    cpu_ms: dict[str, float] = field(default_factory=dict)
    """For one call, by the keys of `ROWS`."""
    answered: dict[str, float] = field(default_factory=dict)
    """The share of the questions with an answer among the hits, by the keys of `ANSWERED_ROWS`."""


@dataclass(frozen=True, slots=True)
class Comparison:
    """The figures of all systems, for the same texts and calls."""

    memories_count: int
    question_count: int
    texts: str
    """Where the texts and questions come from."""
    systems: list[SystemResult]
    missing: dict[str, str]
    """The reason for each peer that did not take part."""

    def table(self) -> dict[str, list[str]]:
        """The cells of each row by its label. The first row has the headings."""
        title = f"CPU ms among {self.memories_count:,} memories"
        rows = {title: [system.name for system in self.systems]}
        for key, label in ROWS.items():
            rows[label] = [_cell(system.cpu_ms, key, ".2f") for system in self.systems]
        for key, label in ANSWERED_ROWS.items():
            rows[label] = [_cell(system.answered, key, ".1%") for system in self.systems]
        return rows

    def lines(self) -> list[str]:
        widths = [max(len(system.name), 7) + 2 for system in self.systems]
        versions = dict.fromkeys(system.version for system in self.systems)
        return [
            *(
                f"{label:34}" + "".join(map(str.rjust, cells, widths, strict=False))
                for label, cells in self.table().items()
            ),
            "",
            f"{self.question_count:,} questions about {self.texts}. {', '.join(versions)}.",
            *(f"Not measured: {name}: {reason}." for name, reason in self.missing.items()),
        ]


def _cell(figures: Mapping[str, float], key: str, spec: str) -> str:
    return format(figures[key], spec) if key in figures else "-"


def compare_calls(workload: Workload) -> Comparison:
    """Fills one row at a time, so that its figures come from about the same minute."""
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="hive-bench-")))
        peers, missing = start_peers(stack, folder, len(workload.texts))
        columns = [Column(system, workload) for system in start_hive(stack, folder) + peers]
        for measure in Column.MEASUREMENTS:
            for column in columns:
                measure(column)
    results = [column.result for column in columns]
    question_count = len(workload.questions)
    return Comparison(len(workload.texts), question_count, workload.origin, results, missing)


class Column:
    """Measures one system. A wrong result raises `StateError`, so that it never counts as fast."""

    def __init__(self, system: System, workload: Workload) -> None:
        self._system = system
        self._workload = workload
        self._ids: list[str] = []
        self.result = SystemResult(system.name, system.version)

    def load(self) -> None:
        system = self._system
        texts = self._workload.texts
        users = self._workload.users
        count = min(len(texts), system.load_count_max or len(texts))
        filled = []
        if count < len(texts):
            [filled] = system.call_each("fill", [(texts[count:], users[count:])])
        system.wait_until_idle()
        [loaded], cpu_ms = system.timed("load", [(texts[:count], users[:count])], changes=True)
        self._ids = loaded + filled
        self._require(len(set(self._ids)) == len(texts), "load")
        if system.has_bulk_load:
            self.result.cpu_ms["load"] = cpu_ms / count

    def recall(self) -> None:
        self._ask("recall", [None] * len(self._workload.users))

    def recall_for_user(self) -> None:
        self._ask("user_recall", self._workload.users)

    def get(self) -> None:
        numbers = self._workload.read
        found = self._time("get", "get", [(self._ids[number],) for number in numbers])
        self._require(found == [self._workload.texts[number] for number in numbers], "get")

    def page(self) -> None:
        count = min(PAGES_COUNT_MAX, len(self._ids) // PAGE_COUNT)
        counts = self._time("page", "next_page", [()] * count, warm_up_count=1)
        self._require(counts == [PAGE_COUNT] * count, "page")

    def write(self) -> None:
        texts = self._workload.written
        users = [self._workload.users[number] for number in self._workload.read]
        ids = self._time("write", "write", list(zip(texts, users, strict=True)), changes=True)
        self._require_texts(ids, texts, "write")

    def update(self) -> None:
        ids = [self._ids[number] for number in self._workload.updated]
        texts = self._workload.replacements
        self._time("update", "update", list(zip(ids, texts, strict=True)), changes=True)
        self._require_texts(ids, texts, "update")

    def delete(self) -> None:
        ids = [self._ids[number] for number in self._workload.deleted]
        self._time("delete", "delete", [(id,) for id in ids], changes=True)
        self._require_texts(ids, [None] * len(ids), "delete")

    MEASUREMENTS: Final = (load, recall, recall_for_user, get, page, write, update, delete)

    def _ask(self, row: str, users: Sequence[str | None]) -> None:
        """`users` has the filter for a question about each memory."""
        questions = self._workload.questions
        warm_up = [(text, users[0]) for text in self._workload.written[:WARM_UP_COUNT]]
        calls = [(question.text, users[min(question.answers)]) for question in questions]
        found = self._time(row, "recall", warm_up + calls)[WARM_UP_COUNT:]
        self.result.answered[row] = fmean(
            any(self._ids[answer] in hits for answer in question.answers)
            for question, hits in zip(questions, found, strict=True)
        )

    def _time(
        self,
        row: str,
        method: str,
        calls: Calls,
        *,
        changes: bool = False,
        warm_up_count: int = WARM_UP_COUNT,
    ) -> list[Any]:
        """Returns the results of all calls, but does not time the first few."""
        warm_up = self._system.call_each(method, calls[:warm_up_count])
        self._system.wait_until_idle()
        results, cpu_ms = self._system.timed(method, calls[warm_up_count:], changes=changes)
        self.result.cpu_ms[row] = cpu_ms / len(results)
        return warm_up + results

    def _require_texts(self, ids: Sequence[str], texts: Sequence[str | None], row: str) -> None:
        self._require(self._system.call_each("get", [(id,) for id in ids]) == texts, row)

    def _require(self, is_right: bool, row: str) -> None:
        if not is_right:
            raise StateError(f"{self._system.name} gave a wrong result for {ROWS[row]}")
