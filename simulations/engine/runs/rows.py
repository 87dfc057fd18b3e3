"""Reads result rows from JSONL files and groups them by experiment.

A row is one seed: `experiment`, `settings`, `seed`, `figures`, `curves`, `digest` and provenance.
Sweep rows count as the experiment "sweep". A torn last line is ignored; other bad lines are errors.
Files without any row, such as benchmark output, are skipped.
"""

from __future__ import annotations

import json
import math
import os
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, Final

from hive.errors import ConfigError

from .figures import values_of
from .provenance import UNKNOWN
from .statistics import Curve, Interval, interval

SWEEP: Final = "sweep"
EARLIER: Final = "earlier version"
"""The pseudo-setting of sweep rows whose scenario or build has changed since."""
Settings = dict[str, Any]

DAMAGE: Final = (ValueError, LookupError, TypeError, AttributeError, ArithmeticError)
"""The exceptions that a JSON document of the wrong shape can cause."""
DAMAGE_HINT: Final = "repair the file, or move it out of the folder"
NO_ROWS_HINT: Final = "generate some: hive simulate sweep two-orgs --to DIR"

SIGNED: Final = ("extra traffic %",)
"""Figures that can be negative. All others are counts, durations, sizes, rates or fractions."""
FRACTIONS: Final = (
    *("reached before repair", "right", "recall", "ended"),
    *("stale share mean", "population mean", "caught"),
)
"""Figures that cannot exceed 1."""

_ROW_PREFIXES: Final = (b'{"experiment": ', b'{"scenario": ')
"""The prefixes with which a row's line can start."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Result:
    """One run of one seed."""

    experiment: str
    settings: Settings
    seed: int
    figures: dict[str, float] = field(default_factory=dict)
    curves: dict[str, Curve] = field(default_factory=dict)
    bars: list[list[Any]] = field(default_factory=list)
    """The faults during the run: start and end in seconds, and name."""
    digest: str = ""
    origin: dict[str, str] = field(default_factory=dict)
    plain: dict[str, Any] = field(default_factory=dict)
    """The raw row, for sections that need more than its figures."""
    place: str = field(default="", compare=False)
    """Its file and line, for error messages."""

    @property
    def label(self) -> str:
        """The settings as text."""
        return ", ".join(f"{key} {value}" for key, value in self.settings.items())

    @property
    def is_repeat(self) -> bool:
        """Whether this run repeats a seed to check determinism, and so is not another sample."""
        return bool(self.plain.get("turn"))

    @property
    def key(self) -> tuple[str, str, int]:
        """The key that identifies the run."""
        return self.experiment, self.label, self.seed


class Results:
    """All rows of a folder."""

    def __init__(self, rows: Sequence[Result]) -> None:
        self.rows = tuple(rows)

    def of(self, experiment: str, **settings: Any) -> list[Result]:
        """The rows of one experiment, with these settings."""
        return [
            row
            for row in self.rows
            if row.experiment == experiment
            and not row.is_repeat
            and all(row.settings.get(key) == value for key, value in settings.items())
        ]

    def groups(self, experiment: str, **settings: Any) -> dict[str, list[Result]]:
        """The rows of one experiment, grouped by their settings. A group has one row per seed."""
        found: dict[str, list[Result]] = {}
        for row in self.of(experiment, **settings):
            found.setdefault(row.label, []).append(row)
        return found

    def experiments(self) -> list[str]:
        """The names of the experiments, in the order of their first rows."""
        return list(dict.fromkeys(row.experiment for row in self.rows))


def figure(rows: Sequence[Result], name: str) -> Interval | None:
    """One figure over the seeds of a group, within its possible range; None if no row has it."""
    values = [row.figures[name] for row in rows if name in row.figures]
    if not values:
        return None
    if name in SIGNED or min(values) < 0:
        return interval(values)
    return interval(values).within(0, 1 if name in FRACTIONS else math.inf)


def read(folder: Path) -> Results:
    """Reads every row below a folder. Raises `ConfigError` if there is none or one is damaged."""
    results = rows_below(folder)
    if not results.rows:
        raise ConfigError(f"{folder} contains no rows", hint=NO_ROWS_HINT)
    return results


def rows_below(folder: Path) -> Results:
    """Every row below a folder, if any. A later row replaces an earlier one of the same run.

    Sweep rows of an earlier version of a scenario or build are kept, as a group of their own.
    """
    found = [row for path in filter(holds_rows, files_of(folder)) for row in read_file(path)]
    latest = {row.label: row.plain.get("world") for row in found if row.experiment == SWEEP}
    rows: dict[tuple[str, str, int, bool], Result] = {}
    for each in found:
        row, world = each, each.plain.get("world")
        if each.experiment == SWEEP and world != latest[each.label]:
            row = replace(each, settings={**each.settings, EARLIER: str(world or "unknown")[:8]})
        rows[(*row.key, row.is_repeat)] = row
    return Results(list(rows.values()))


def files_of(folder: Path) -> list[Path]:
    """The files below a folder, except hidden ones."""
    return [
        path
        for path in sorted(folder.rglob("*"))
        if path.is_file() and not any(p.startswith(".") for p in path.relative_to(folder).parts)
    ]


def holds_rows(path: Path) -> bool:
    """Whether this is a JSONL file with at least one row, whole or damaged."""
    return path.suffix == ".jsonl" and any(map(_is_row, path.read_bytes().splitlines()))


def _is_row(line: bytes) -> bool:
    if line and _begins_a_row(line):
        return True
    try:
        document = json.loads(line)
    except ValueError:
        return False
    return isinstance(document, dict) and document.keys() >= {"settings", "seed"}


def torn_line(path: Path) -> int:
    """The number of the last line if an interrupted write left it incomplete, else 0."""
    *whole, last = path.read_bytes().split(b"\n")
    if not last or not _begins_a_row(last):
        return 0
    try:
        json.loads(last)
    except ValueError:
        return len(whole) + 1
    return 0


def read_file(path: Path) -> Iterator[Result]:
    """Reads the rows of one file. Raises `ConfigError` if a line is not a row."""
    torn = torn_line(path)
    for number, line in enumerate(path.read_bytes().splitlines(), 1):
        if number == torn:
            return
        place = f"{path}, line {number}"
        try:
            row = _parsed(json.loads(line, parse_constant=_refuse_constant))
        except DAMAGE:
            raise ConfigError(f"{place}: not a result row", hint=DAMAGE_HINT) from None
        yield replace(row, place=place)


def _refuse_constant(name: str) -> float:
    raise ValueError(f"{name} is not a finite number")


def keep_row(path: Path, row: Mapping[str, Any]) -> None:
    """Appends a row to a results file."""
    drop_torn_line(path)
    path.parent.mkdir(parents=True, exist_ok=True)
    with path.open("a", encoding="utf-8") as file:
        file.write(json.dumps(row) + "\n")


def drop_torn_line(path: Path) -> None:
    """Prepares a file for appending: removes an incomplete last row, or adds a missing newline.

    Raises `ConfigError`, and changes nothing, if the file is not a results file.
    """
    held = path.read_bytes() if path.exists() else b""
    whole_bytes = held.rfind(b"\n") + 1
    for at in (0, whole_bytes):
        if not _begins_a_row(held[at:]):
            line = 1 + held.count(b"\n", 0, at)
            hint = "use an existing results file or a new file"
            raise ConfigError(f"{path}, line {line}: not a result row", hint=hint)
    if whole_bytes == len(held):
        return
    if torn_line(path):
        os.truncate(path, whole_bytes)
    else:
        with path.open("ab") as file:
            file.write(b"\n")


def _begins_a_row(text: bytes) -> bool:
    return any(text.startswith(each[: len(text)]) for each in _ROW_PREFIXES)


def _parsed(row: Mapping[str, Any]) -> Result:
    if "experiment" not in row:
        return _of_sweep(row)
    return Result(
        experiment=str(row["experiment"]),
        settings=dict(row["settings"]),
        seed=int(row["seed"]),
        figures={str(key): float(value) for key, value in row["figures"].items()},
        curves=dict(row.get("curves", {})),
        bars=list(row.get("bars", [])),
        digest=str(row.get("digest", "")),
        origin=dict(row.get("origin", {})),
        plain=dict(row),
    )


def _of_sweep(row: Mapping[str, Any]) -> Result:
    settings = {"scenario": str(row["scenario"]), **row["settings"]}
    figures: dict[str, float] = {}
    if "died" not in row:
        figures = {
            "events": float(row["event_count"]),
            "virtual_s": row["virtual_us"] / 1e6,
            "cpu_s": float(row["cpu_s"]),
            "violations": float(len(row["violations"])),
            **values_of(row.get("measurements", {})),
        }
        if (converged_us := converged_us_of(row)) is not None:
            figures["converged_s"] = converged_us / 1e6
    return Result(
        experiment=SWEEP,
        settings=settings,
        seed=int(row["seed"]),
        figures=figures,
        digest=str(row.get("digest", "")),
        origin=dict(row.get("origin", {})),
        plain=dict(row),
    )


def converged_us_of(row: Mapping[str, Any]) -> int | None:
    """A sweep row's time to converge. Rows of earlier releases have no measurements."""
    if "measurements" not in row:
        return None if row["converged_us"] is None else int(row["converged_us"])
    converged_s = row["measurements"].get("converged_s")
    return None if converged_s is None else round(converged_s * 1e6)


def origins(rows: Sequence[Result]) -> list[str]:
    """The different origins of rows: machine, versions and commit of each."""
    texts = [
        "; ".join(
            f"{name}: {row.origin.get(name, UNKNOWN)}" for name in ("machine", "versions", "commit")
        )
        for row in rows
    ]
    return list(dict.fromkeys(texts))


def seeds(rows: Sequence[Result]) -> str:
    """The seeds of rows, as ranges."""
    numbers, last = sorted({row.seed for row in rows}), -2
    parts: list[str] = []
    for number in numbers:
        if parts and number == last + 1:
            parts[-1] = f"{parts[-1].partition('–')[0]}–{number}"
        else:
            parts.append(str(number))
        last = number
    return ", ".join(parts)
