"""Groups the sweep rows of a folder by their settings."""

from __future__ import annotations

import math
from dataclasses import dataclass

from ...engine.runs.rows import SWEEP, Result, Results
from ..by_setting import SettingSummary


@dataclass(frozen=True, slots=True)
class Group:
    """The runs of one scenario with one combination of settings."""

    rows: list[Result]
    summary: SettingSummary

    @property
    def scenario(self) -> str:
        """The scenario's name."""
        return str(self.rows[0].settings.get("scenario", ""))

    @property
    def settings(self) -> dict[str, str]:
        """The values that were given with `--set`."""
        return {key: str(v) for key, v in self.rows[0].settings.items() if key != "scenario"}


def groups_of(results: Results) -> list[Group]:
    """The groups, sorted by settings and seed, so that the order of completion does not matter."""
    groups: dict[str, Group] = {}
    for row in sorted((row for row in results.rows if row.experiment == SWEEP), key=_order):
        group = groups.setdefault(row.label, Group([], SettingSummary(row.settings)))
        group.rows.append(row)
        group.summary.add(row.plain)
    return list(groups.values())


def _order(row: Result) -> tuple[list[tuple[str, float, str]], int]:
    values = ((key, str(value)) for key, value in row.settings.items())
    return [(key, float(text) if is_number(text) else 0, text) for key, text in values], row.seed


def is_number(text: str) -> bool:
    """Whether a setting's value is a finite number."""
    try:
        return math.isfinite(float(text))
    except ValueError:
        return False
