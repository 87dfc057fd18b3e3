"""Reads simulations/results/figures.toml for internals/benchmarks.md. That file has the format."""

from __future__ import annotations

import json
import statistics
import string
import tomllib
from pathlib import Path
from typing import Any

RESULTS = Path(__file__).parents[1] / "simulations" / "results"

INTRODUCTION = """\
These are the main figures. [figures.toml](../../simulations/results/figures.toml) has the rest, with their conditions.
`hive bench NAME --help` gives a benchmark's method, and a [scenario's file](simulation.md#scenarios) gives its own.
To size a federation, see [Plan capacity](../operate/capacity.md).

Unless stated otherwise, a figure is from one run with Linux and CPython 3.11 on two cores that other work shared. The *slow host* is a
2 GHz Intel Xeon that verifies 2,500 Ed25519 signatures a second (`openssl speed`). Compare times only within one run.
Simulated latencies are in virtual time, so they do not depend on the host."""  # noqa: E501


class _Cells(string.Formatter):
    """Fills `{name:format}` and `{name / divisor:format}` from a command's saved output."""

    def __init__(self, source: str | None) -> None:
        self._values = _saved_values(RESULTS / source) if source else {}

    def get_field(self, field_name: str, args: object, kwargs: object) -> tuple[Any, str]:
        name, _, divisor = field_name.partition(" / ")
        value = self._values[name]
        return value / float(divisor) if divisor else value, name


def _saved_values(path: Path) -> dict[str, Any]:
    """The values of one run by name, or the median, lowest and highest of several (`.jsonl`)."""
    text = path.read_text(encoding="utf-8")
    if path.suffix == ".jsonl":
        runs = [json.loads(line) for line in text.splitlines()]
        return {
            f"{summary.__name__} {name}": summary([run[name] for run in runs])
            for name, value in runs[0].items()
            if isinstance(value, int | float)
            for summary in (statistics.median, min, max)
        }
    values: dict[str, Any] = json.loads(text)
    for figure in values.get("figures", ()):
        values[figure["name"]], values[f"goal of {figure['name']}"] = (
            figure["value"],
            figure["goal"],
        )
    return _flattened(values)


def _flattened(values: dict[str, Any]) -> dict[str, Any]:
    """Adds nested values under their keys joined by spaces."""
    flat = dict(values)
    for name, nested in values.items():
        if isinstance(nested, dict):
            flat |= {f"{name} {key}": value for key, value in _flattened(nested).items()}
    return flat


def tables() -> list[dict[str, Any]]:
    """The tables that the page shows, with their cells filled in."""
    saved = tomllib.loads((RESULTS / "figures.toml").read_text(encoding="utf-8"))["table"]
    for table in saved:
        if missing := {"section", "command", "host", "columns"} - set(table):
            raise SystemExit(f"a table in figures.toml lacks {', '.join(sorted(missing))}")
        cells = _Cells(table.get("source"))
        table["rows"] = [tuple(map(cells.format, row)) for row in table.get("rows", ())]
    return [table for table in saved if table["rows"]]
