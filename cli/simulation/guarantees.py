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
    """A table of the guarantees that were checked, then one of the others."""
    described, violated = module("peers.invariants.guarantees").PROMISES, Counter(violations)
    rows = [
        (name, f"{checked[name]:,}", violated[name], text)
        for name, text in described.items()
        if checked[name] or violated[name]
    ]
    lines = [table([("id", "checks", "violations", "guarantee"), *rows])]
    if others := [name for name in described if not checked[name] and not violated[name]]:
        lines.append("not checked, because nothing in the run exercised them:")
        lines.append(textwrap.indent(table((name, described[name]) for name in others), "  "))
    return lines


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
