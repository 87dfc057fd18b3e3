"""CPU time of a sync in which every row changed, beside the first import of those rows.

Whole `hive import` and `hive kg import` processes are measured, without a running node. The table
has an id and a short text in each row. Each changed link has a new end, so the sync writes a new
link and retracts the old one. Each figure is the median of `round_count` rounds in new homes.

With `--baseline`, that program takes turns with this one five times a second. A further round
counts the Python calls of both.
"""

from __future__ import annotations

import json
import tempfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field
from pathlib import Path
from statistics import median
from typing import Final, NamedTuple

from hive.errors import StateError

from ..fixtures.call_counter import CallCounter
from ..fixtures.program import init_home, programs
from ..fixtures.python_calls import Counts, call_lines
from ..fixtures.turns import run_in_turns

GOAL_RATIO: Final = 3
"""Of a sync of changed rows to their first import."""


class _Table(NamedTuple):
    command: tuple[str, ...]
    header: str
    row: Callable[[int, int], str]
    """The row with this number in this version of the file."""
    count_keys: tuple[str, str]
    """Where the reports of the first import and of the sync count the rows."""


_TABLES: Final = {
    "rows": _Table(
        ("import",),
        "id,text",
        lambda number, version: f"{number},Pump {number} runs at {number % 900 + version} rpm",
        ("imported", "updated"),
    ),
    "links": _Table(
        ("kg", "import"),
        "subject,relation,object,valid_from,valid_until",
        lambda number, version: f"plant {number % 300},has,pump {number},2020,{2100 + version}",
        ("written", "updated"),
    ),
}


@dataclass(frozen=True, slots=True)
class Times:
    """CPU seconds of one program for one table."""

    first_s: float
    sync_s: float


@dataclass(frozen=True, slots=True)
class SyncReport:
    """The result of `hive bench sync`."""

    row_count: int
    cpu: dict[str, dict[str, Times]]
    """By table (`rows`, `links`) and program (`hive`, `baseline`)."""
    python_calls: Counts = field(default_factory=dict)

    @property
    def goal_met(self) -> bool:
        times = self.cpu["rows"]["hive"]
        return times.sync_s <= GOAL_RATIO * times.first_s

    def as_dict(self) -> dict[str, object]:
        return asdict(self) | {"goal_met": self.goal_met}

    def text(self) -> str:
        lines = [
            f"{name}, {self.row_count:,} {table}: first import {times.first_s:.1f} CPU s, "
            f"sync {times.sync_s:.1f} CPU s ({times.sync_s / times.first_s:.1f} times)"
            for table, by_program in self.cpu.items()
            for name, times in by_program.items()
        ]
        return "\n".join(lines + call_lines(self.python_calls))


def measure(
    row_count: int = 10_000, round_count: int = 3, *, baseline: Path | None = None
) -> SyncReport:
    compared = programs(baseline)
    cpu = {}
    calls: Counts = {}
    for title, table in _TABLES.items():
        rounds = [list(_imports(compared, compared, table, row_count)) for _ in range(round_count)]
        cpu[title] = {
            name: Times(
                median(first[name] for first, _ in rounds),
                median(sync[name] for _, sync in rounds),
            )
            for name in compared
        }
        if baseline:
            first, sync = _count_calls(compared, table, row_count)
            calls |= {f"first import of {title}": first, f"sync of {title}": sync}
    return SyncReport(row_count, cpu, calls)


def _imports(
    compared: Mapping[str, Sequence[str]],
    importers: Mapping[str, Sequence[str]],
    table: _Table,
    row_count: int,
) -> Iterator[dict[str, float]]:
    """The CPU seconds of the `importers`, for a first import and for a sync, in new homes."""
    with tempfile.TemporaryDirectory(prefix="hive-bench-") as folder:
        file = Path(folder, "table.csv")
        arguments = [*table.command, str(file), "--sync", "--yes", "--json", "--home"]
        commands = {}
        for name, program in compared.items():
            init_home(program, Path(folder, name))
            commands[name] = [*importers[name], *arguments, str(Path(folder, name))]
        for version, count_key in enumerate(table.count_keys):
            rows = (table.row(number, version) for number in range(row_count))
            file.write_text("\n".join([table.header, *rows, ""]), encoding="utf-8")
            finished = run_in_turns(commands)
            for name, (output, _) in finished.items():
                if (count := json.loads(output).get(count_key)) != row_count:
                    problem = f"reported `{count_key}` as {count}, not {row_count}"
                    raise StateError(f"{compared[name][0]} {problem}")
            yield {name: each.cpu_s for name, each in finished.items()}


def _count_calls(
    compared: Mapping[str, Sequence[str]], table: _Table, row_count: int
) -> tuple[dict[str, int], dict[str, int]]:
    """The Python calls of a first import and of a sync."""
    with tempfile.TemporaryDirectory(prefix="hive-bench-") as folder:
        counters = {name: CallCounter(each, Path(folder, name)) for name, each in compared.items()}
        importers = {name: counter.program for name, counter in counters.items()}
        first, both = [
            {name: counter.total() for name, counter in counters.items()}
            for _ in _imports(compared, importers, table, row_count)
        ]
    return first, {name: both[name] - first[name] for name in compared}
