"""Fills the tables of simulations/results/figures.toml from saved output, and checks their goals.

That file describes its own format.
"""

from __future__ import annotations

import json
import re
import tomllib
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

import jinja2

RESULTS = Path(__file__).parents[1] / "simulations" / "results"

INTRODUCTION = """\
Each table is filled from the [saved output](../../simulations/results/figures.toml) of the command above it. A table that names no release describes
this one. The others are from the previous release, and have not been measured since.
`hive bench NAME --help` gives a benchmark's method, and a [scenario's file](simulation.md#scenarios) gives its own.
To size a federation, see [Plan capacity](../operate/capacity.md).

A figure is from one run. Unless a table says otherwise, it ran with Linux and CPython 3.11, and other work shared the host.
The *slow host* has two cores of a 2 GHz Intel Xeon, and the *fast host* two of an AMD EPYC. Compare times only within one run.
Simulated latencies are in virtual time, so they do not depend on the host."""  # noqa: E501

REQUIRED_KEYS = {"section", "command", "commit", "host", "source", "columns", "rows"}
OPTIONAL_KEYS = {"release", "each", "remark", "readme"}
PLACEHOLDER = re.compile(r"\{(?P<expression>.+?)(?::(?P<format>[,.\d]*[f%]?))?\}")

Values = Mapping[str, Any]


class Table(NamedTuple):
    """A table of the page, with its cells filled in."""

    section: str
    origin: str
    columns: tuple[str, ...]
    rows: list[tuple[str, ...]]
    remark: str
    missed: list[str]
    """The first cell of each row that misses a goal."""
    readme_rows: list[tuple[str, ...]]


def load(folder: Path = RESULTS) -> tuple[list[Table], list[str]]:
    """The tables, and the missed goals that have no table. Exits if a table is invalid."""
    declared = tomllib.loads((folder / "figures.toml").read_text(encoding="utf-8"))
    return [fill(each, folder) for each in declared["table"]], declared["missed_without_figure"]


def other_benchmarks(folder: Path = RESULTS) -> list[tuple[str, ...]]:
    """A row for each benchmark that has no table."""
    declared = tomllib.loads((folder / "figures.toml").read_text(encoding="utf-8"))
    rows = declared["other_benchmarks"]
    return [(subject, f"`{command}`", remark) for subject, command, remark in rows]


def fill(table: Values, folder: Path) -> Table:
    """Fills one declared table. Exits if its origin or one of its values is missing."""
    try:
        _check(table)
        return _fill(table, _values(table, folder))
    except (OSError, ValueError, TypeError, jinja2.TemplateError) as error:
        raise SystemExit(f"figures.toml, section {table.get('section')!r}: {error}") from None


def _check(table: Values) -> None:
    if missing := sorted(key for key in REQUIRED_KEYS if not table.get(key)):
        raise ValueError(f"the table lacks {', '.join(missing)}")
    if unknown := sorted(set(table) - REQUIRED_KEYS - OPTIONAL_KEYS):
        raise ValueError(f"unknown keys: {', '.join(unknown)}")
    if not re.fullmatch("[0-9a-f]{8,40}", table["commit"]):
        raise ValueError(f"{table['commit']!r} is not a commit hash")
    if any(len(row) != len(table["columns"]) for row in table["rows"]):
        raise ValueError("a row does not have one cell for each column")
    for _label, *cells in (*table["rows"], *table.get("readme", ())):
        for cell in cells:
            if isinstance(cell, str) and re.search(r"(?i)\d|missed", PLACEHOLDER.sub("", cell)):
                raise ValueError(f"{cell!r} has a typed figure or verdict")


def _values(table: Values, folder: Path) -> Values:
    saved: Values = json.loads((folder / table["source"]).read_text(encoding="utf-8"))
    recorded = saved.get("origin", {}).get("commit", table["commit"])
    if not recorded.startswith(table["commit"]):
        raise ValueError(f"{table['source']} records another commit: {recorded}")
    return saved


def _fill(table: Values, values: Values) -> Table:
    rows, missed = list[tuple[str, ...]](), list[str]()
    for scope in _evaluate(table["each"], values) if "each" in table else [values]:
        for row in table["rows"]:
            rows.append(tuple(_cell(cell, scope) for cell in row))
            if not all(_is_met(cell, scope) for cell in row if isinstance(cell, dict)):
                missed.append(rows[-1][0])
    return Table(
        table["section"],
        _origin(table),
        tuple(_text(each, values) for each in table["columns"]),
        rows,
        _text(table.get("remark", ""), values),
        missed,
        _readme_rows(table, values),
    )


def _readme_rows(table: Values, values: Values) -> list[tuple[str, ...]]:
    release = f" (release {table['release']})" if "release" in table else ""
    return [
        (_text(label, values) + release, _text(result, values))
        for label, result in table.get("readme", ())
    ]


def _origin(table: Values) -> str:
    origin = f"`{table['command']}`; {table['host']}; commit `{table['commit']}`."
    if "release" in table:
        return f"{origin} **Measured for release {table['release']}.**"
    return origin


def _cell(cell: str | Values, values: Values) -> str:
    if isinstance(cell, str):
        return _text(cell, values)
    sign, bound = _bound(cell)
    goal = cell.get("text", "{} {:,}").format(sign, bound)
    return goal if _is_met(cell, values) else f"{goal}, **missed**"


def _bound(goal: Values) -> tuple[str, float]:
    if set(goal) - {"text"} not in ({"of", "at_most"}, {"of", "at_least"}):
        raise ValueError(f"a goal needs `of`, and either `at_most` or `at_least`: {goal}")
    return ("≤", goal["at_most"]) if "at_most" in goal else ("≥", goal["at_least"])


def _is_met(goal: Values, values: Values) -> bool:
    sign, bound = _bound(goal)
    value: float = _evaluate(goal["of"], values)
    return value <= bound if sign == "≤" else value >= bound


def _text(template: str, values: Values) -> str:
    return PLACEHOLDER.sub(
        lambda found: format(_evaluate(found["expression"], values), found["format"] or ""),
        template,
    )


def _evaluate(expression: str, values: Values) -> Any:
    environment = jinja2.Environment(undefined=jinja2.StrictUndefined)
    value = environment.compile_expression(expression)(values, named=_named)
    if value is None:
        raise ValueError(f"the output has no value for `{expression}`")
    return value


def _named(items: Sequence[Values], name: str) -> Values | None:
    return next((each for each in items if each["name"] == name), None)
