"""Formats sweeps as CSV. A figure that was not measured has an empty cell or no line."""

from __future__ import annotations

import csv
import io
from collections.abc import Mapping, Sequence
from typing import Final

from ...engine.runs.figures import busiest_nodes, figures_in
from ..by_setting import records_of
from .sweep_groups import Group, is_number

_FORMULA_STARTS: Final = ("=", "+", "-", "@", "\t", "\r")


def summary_csv(groups: Sequence[Group]) -> str:
    """A line for each combination of settings and figure, with its mean and interval."""
    figures = figures_in(records_of(group.summary for group in groups))
    lines = [
        {**summary.settings, "figure": key, **value, "failed_seeds": len(summary.failed)}
        for summary in (group.summary for group in groups)
        for key, value in summary.means(figures).items()
    ]
    return _csv(groups, ["figure", "mean", "low", "high", "seeds", "failed_seeds"], lines)


def runs_csv(groups: Sequence[Group]) -> str:
    """A line for each seed, including those that failed."""
    figures = figures_in(records_of(group.summary for group in groups))
    lines = []
    for summary in (group.summary for group in groups):
        for seed in sorted(summary.seeds):
            record = summary.records.get(seed, {})
            lines.append(
                {
                    **summary.settings,
                    "seed": seed,
                    "failed": int(seed in summary.failed),
                    **{figure.key: figure.of(record) for figure in figures},
                    **{f"busiest_by_{key}": node for key, node in busiest_nodes(record).items()},
                }
            )
    return _csv(groups, [key for line in lines for key in line], lines)


def _csv(
    groups: Sequence[Group], columns: Sequence[str], lines: Sequence[Mapping[str, object]]
) -> str:
    settings = (key for group in groups for key in group.summary.settings)
    head = list(dict.fromkeys([*settings, *columns]))
    text = io.StringIO()
    writer = csv.writer(text)
    writer.writerow(map(_cell, head))
    writer.writerows([_cell(line.get(key)) for key in head] for line in lines)
    return text.getvalue()


def _cell(value: object) -> str:
    """Text that a spreadsheet would run as a formula gets a leading apostrophe."""
    if value is None:
        return ""
    text = f"{value:.9g}" if isinstance(value, float) else str(value)
    return f"'{text}" if text.startswith(_FORMULA_STARTS) and not is_number(text) else text
