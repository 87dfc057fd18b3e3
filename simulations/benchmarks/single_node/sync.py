"""CPU time of a sync in which every row changed, beside the first import of those rows.

Whole `hive import` and `hive kg import` processes are measured, without a running node. The table
has an id and a short text in each row. Each changed link has a new end, so the sync writes a new
link and retracts the old one. Each figure is the median of `round_count` rounds in new homes.

With `--baseline`, that program takes turns with this one.
"""

from __future__ import annotations

import json
import resource
import tempfile
from collections.abc import Callable, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from statistics import median
from typing import Final, NamedTuple

from hive.errors import StateError

from ..fixtures.program import init_home, programs, run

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

    @property
    def goal_met(self) -> bool:
        times = self.cpu["rows"]["hive"]
        return times.sync_s <= GOAL_RATIO * times.first_s

    def as_dict(self) -> dict[str, object]:
        return asdict(self) | {"goal_met": self.goal_met}

    def text(self) -> str:
        return "\n".join(
            f"{name}, {self.row_count:,} {table}: first import {times.first_s:.1f} CPU s, "
            f"sync {times.sync_s:.1f} CPU s ({times.sync_s / times.first_s:.1f} times)"
            for table, by_program in self.cpu.items()
            for name, times in by_program.items()
        )


def measure(
    row_count: int = 10_000, round_count: int = 3, *, baseline: Path | None = None
) -> SyncReport:
    compared = programs(baseline)
    cpu = {}
    for title, table in _TABLES.items():
        rounds = [
            {name: _round(program, table, row_count) for name, program in compared.items()}
            for _ in range(round_count)
        ]
        cpu[title] = {
            name: Times(
                median(times[name].first_s for times in rounds),
                median(times[name].sync_s for times in rounds),
            )
            for name in compared
        }
    return SyncReport(row_count, cpu)


def _round(program: Sequence[str], table: _Table, row_count: int) -> Times:
    with tempfile.TemporaryDirectory(prefix="hive-bench-") as folder:
        home = Path(folder, "home")
        file = Path(folder, "table.csv")
        init_home(program, home)
        durations_s = []
        for version, count_key in enumerate(table.count_keys):
            rows = (table.row(number, version) for number in range(row_count))
            file.write_text("\n".join([table.header, *rows, ""]), encoding="utf-8")
            began_s = _children_cpu_s()
            output = run(program, home, *table.command, str(file), "--sync", "--yes", "--json")
            durations_s.append(_children_cpu_s() - began_s)
            if (count := json.loads(output).get(count_key)) != row_count:
                raise StateError(f"{program[0]} reported `{count_key}` as {count}, not {row_count}")
    return Times(*durations_s)


def _children_cpu_s() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime
