"""Formats the guarantees that `run` and `sweep` checked."""

from __future__ import annotations

import textwrap
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from ..common.output import table
from .options import (
    module,
)

FINDINGS_SHOWN: Final = 10


def guarantees_text(checked: Mapping[str, int], violations: Iterable[str]) -> list[str]:
    """A line for the guarantees that held and one for the unchecked, and a table of violations."""
    described, violated = module("peers.invariants.guarantees").PROMISES, Counter(violations)
    lines = []
    if held := [name for name in described if checked[name] and not violated[name]]:
        count = sum(checked[name] for name in held)
        lines.append(f"guarantees that held, in {count:,} checks: {' '.join(held)}")
    if others := [name for name in described if not checked[name] and not violated[name]]:
        lines.append(f"not checked: {' '.join(others)}")
    rows = [
        (name, f"{checked[name]:,}", violated[name], text)
        for name, text in described.items()
        if violated[name]
    ]
    if rows:
        lines.append(table([("id", "checks", "violations", "guarantee"), *rows]))
    return lines


def coverage_text(sometimes: Mapping[str, int], *, with_pairs: bool) -> list[str]:
    """Which features of whole nodes met. The table is only for those who ask for coverage."""
    return module("nodes.features").pairs_report(sometimes) if with_pairs else []


def unshown_text(found: Sequence[object]) -> list[str]:
    more_count = len(found) - FINDINGS_SHOWN
    return [f"and {more_count} more (use --json to list them)"] if more_count > 0 else []


def missed_text(missed: Sequence[str], require_coverage: bool) -> list[str]:
    if not missed:
        return []
    verdict = "this fails --require-coverage" if require_coverage else "not a failure"
    return [
        f"expected by the scenario but never exercised ({verdict}; try more seeds):",
        textwrap.fill(", ".join(missed), 100, initial_indent="  ", subsequent_indent="  "),
    ]
