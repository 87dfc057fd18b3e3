"""Finds the figures whose confidence intervals differ between two result folders.

CPU and memory figures are compared only if both come from the same machine.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from typing import Any, Final

from ...engine.runs.rows import Result, Results, figure
from ...engine.runs.statistics import Interval

MACHINE_FIGURES: Final = re.compile("cpu|wall_s|rss|resident|peak_bytes|bytes_per_node")
"""Matches the names of figures that depend on the machine that ran the simulation."""

BROKEN: Final = "violations"
"""The figure that counts violations. Any increase is a change, whatever the intervals say."""


@dataclass(frozen=True, slots=True)
class Moved:
    """One figure of one group, before and after."""

    experiment: str
    settings: str
    figure: str
    before: Interval
    after: Interval

    def text(self) -> str:
        """One line of text for the terminal."""
        name = f"{self.experiment} ({self.settings}) {self.figure}"
        return f"{name}: {self.before.text()} -> {self.after.text()}"


@dataclass(frozen=True, slots=True)
class Comparison:
    """Which figures changed, which did not, and which could not be compared."""

    moved: tuple[Moved, ...]
    stayed_count: int
    uncertain: tuple[str, ...]
    """Figures that differ, but have fewer than two seeds on one side."""
    missing: tuple[str, ...]
    """Groups and figures that only the baseline has, such as the convergence time of a run that no
    longer converges."""
    added: tuple[str, ...]
    same_history_count: int
    other_history_count: int

    def to_plain(self) -> dict[str, Any]:
        """For JSON."""
        return asdict(self)

    def text(self) -> str:
        """The comparison as text for the terminal."""
        lines = [f"moved: {moved.text()}" for moved in self.moved]
        lines += [f"differs, but too few seeds to be sure: {name}" for name in self.uncertain]
        lines += [f"only in the baseline: {name}" for name in self.missing]
        lines += [f"new: {name}" for name in self.added]
        lines.append(
            f"{len(self.moved)} figures moved, {self.stayed_count} stayed within their intervals; "
            f"among runs with the same seed, {self.same_history_count} have the same history and "
            f"{self.other_history_count} differ"
        )
        return "\n".join(lines)


def compare(baseline: Results, now: Results) -> Comparison:
    """Compares every figure that both sets of results have."""
    before, after = _groups(baseline), _groups(now)
    moved: list[Moved] = []
    uncertain: list[str] = []
    gone: list[str] = []
    stayed = 0
    for key, rows in before.items():
        others = after.get(key, [])
        for name in _figures(rows, others):
            one, other = figure(rows, name), figure(others, name)
            if one is None or other is None:
                if one is not None and others:
                    gone.append(f"{_name(key)} {name}")
                continue
            if name == BROKEN and other.mean > one.mean:
                moved.append(Moved(*key, name, one, other))
            elif one.overlaps(other):
                stayed += 1
            elif one.is_known and other.is_known:
                moved.append(Moved(*key, name, one, other))
            else:
                uncertain.append(f"{key[0]} ({key[1]}) {name}")
    histories = _histories(baseline, now)
    return Comparison(
        tuple(moved),
        stayed,
        tuple(uncertain),
        (*(_name(key) for key in before if key not in after), *gone),
        tuple(_name(key) for key in after if key not in before),
        histories.count(True),
        histories.count(False),
    )


def _groups(results: Results) -> dict[tuple[str, str], list[Result]]:
    found: dict[tuple[str, str], list[Result]] = {}
    for row in results.rows:
        if row.is_repeat:
            continue
        found.setdefault((row.experiment, row.label), []).append(row)
    return found


def _name(key: tuple[str, str]) -> str:
    return f"{key[0]} ({key[1]})"


def _figures(rows: Sequence[Result], others: Sequence[Result]) -> list[str]:
    names = list(dict.fromkeys(name for row in rows for name in row.figures))
    machines = {row.origin.get("machine") for row in (*rows, *others)}
    if len(machines) == 1:
        return names
    return [name for name in names if not MACHINE_FIGURES.search(name)]


def _histories(baseline: Results, now: Results) -> list[bool]:
    held = {row.key: row.digest for row in baseline.rows if row.digest}
    return [held[row.key] == row.digest for row in now.rows if row.digest and row.key in held]
