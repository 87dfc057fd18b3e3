"""Words the outcome of one run. The user's figures come first."""

from __future__ import annotations

import textwrap
from collections.abc import Mapping
from typing import Any, Final

from ..common.output import table
from .guarantees import coverage_text, guarantees_text
from .options import module

FAULT_CHARACTERS_MAX: Final = 200


def outcome_text(outcome: Any, figures: Mapping[str, Any], *, with_pairs: bool) -> list[str]:
    """`figures` are the outcome's measurements, as in its JSON."""
    lines = [_title(outcome), *_figure_tables(figures)]
    if outcome.years:
        growth = module("peers.years.growth")
        lines += ["", table(growth.table_of(outcome.years)), growth.verdict(outcome.years)]
    return [
        *lines,
        "",
        *guarantees_text(outcome.checked, (each.promise for each in outcome.violations)),
        *coverage_text(outcome.sometimes, with_pairs=with_pairs),
        f"{outcome.event_count:,} events, {outcome.virtual_us / 1e6:,.0f} virtual seconds, "
        f"{outcome.cpu_s:.2f} CPU s",
        f"history {outcome.digest}",
    ]


def _title(outcome: Any) -> str:
    title = f"{outcome.scenario}, seed {outcome.seed}"
    if not outcome.shape:
        return f"{title}: {outcome.level}"
    text = module("engine.measurement_text")
    lines = [f"{title}: {text.shape_text(outcome.shape)}", text.sample_text(outcome.shape)]
    return "\n".join(filter(None, lines))


def _figure_tables(figures: Mapping[str, Any]) -> list[str]:
    if not figures:
        return []
    text = module("engine.measurement_text")
    faults = textwrap.shorten(", ".join(text.fault_texts(figures)), FAULT_CHARACTERS_MAX)
    tables = [[("faults", faults or "none"), *text.outcome_rows(figures)]]
    if links := figures.get("links"):
        tables.append([("kB/s of a running node", *text.LINK_HEADINGS), *text.link_rows(links)])
    tables.append(list(text.cost_rows(figures)))
    return [f"\n{table(rows)}" for rows in tables if rows]
