"""Fills the tables of simulations/results/figures.toml from saved output.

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
from hive.simulations.benchmarks.search.side_by_side import Comparison, SystemResult  # noqa: TID251

RESULTS = Path(__file__).parents[1] / "simulations" / "results"

INTRODUCTION = """\
Each table below is filled from the [saved output](../../simulations/results/figures.toml) of one run of the command above it.
`hive bench NAME --help` gives a benchmark's method, and a [scenario's file](simulation.md#scenarios) gives its own.
To size a federation, see [Plan capacity](../operate/capacity.md). [Limits](../reference/limits.md#performance) lists the known weaknesses.

All nodes and clients shared two cores of an AMD EPYC, with Linux and CPython 3.14. The speed of this virtual machine varies by up to a factor of two,
so compare times only within one run. On a "busy host", other jobs ran at the same time. Counts and simulated latencies do not depend on the host.
The benchmarks also differ in their texts, questions and namespaces, so one call can have different costs in two tables."""  # noqa: E501

REQUIRED_KEYS = {"section", "command", "commit", "host", "source"}
CELL_KEYS = {"columns", "rows"}
OPTIONAL_KEYS = {"each", "remark", "headline", "comparison", "in_readme"}
PLACEHOLDER = re.compile(r"\{(?P<expression>.+?)(?::(?P<format>[,.\d]*[f%]?))?\}")

Values = Mapping[str, Any]


class Table(NamedTuple):
    """A table of the page, with its cells filled in."""

    section: str
    origin: str
    columns: tuple[str, ...]
    rows: list[tuple[str, ...]]
    remark: str
    headline_rows: list[tuple[str, ...]]
    is_in_readme: bool


def load(folder: Path = RESULTS) -> list[Table]:
    """Exits if a table is invalid."""
    declared = tomllib.loads((folder / "figures.toml").read_text(encoding="utf-8"))
    return [fill(table, folder) for table in declared["table"]]


def other_benchmarks(folder: Path = RESULTS) -> list[tuple[str, ...]]:
    """A row for each benchmark that has no table."""
    declared = tomllib.loads((folder / "figures.toml").read_text(encoding="utf-8"))
    return [(subject, f"`{command}`") for subject, command in declared["other_benchmarks"]]


def fill(table: Values, folder: Path) -> Table:
    """Fills one declared table. Exits if its origin or one of its values is missing."""
    try:
        _check(table)
        return _fill(table, _values(table, folder))
    except (OSError, ValueError, TypeError, jinja2.TemplateError) as error:
        raise SystemExit(f"figures.toml, section {table.get('section')!r}: {error}") from None


def _check(table: Values) -> None:
    required = REQUIRED_KEYS if "comparison" in table else REQUIRED_KEYS | CELL_KEYS
    if missing := sorted(key for key in required if not table.get(key)):
        raise ValueError(f"the table lacks {', '.join(missing)}")
    if unknown := sorted(set(table) - required - OPTIONAL_KEYS):
        raise ValueError(f"unknown keys: {', '.join(unknown)}")
    if not re.fullmatch("[0-9a-f]{8,40}", table["commit"]):
        raise ValueError(f"{table['commit']!r} is not a commit hash")
    if any(len(row) != len(table["columns"]) for row in table.get("rows", ())):
        raise ValueError("a row does not have one cell for each column")
    if any(len(row) != 2 or not all(row) for row in table.get("headline", ())):
        raise ValueError("a headline needs a measurement and its result")
    for _label, *cells in (*table.get("rows", ()), *table.get("headline", ())):
        for cell in cells:
            if re.search(r"\d", PLACEHOLDER.sub("", cell)):
                raise ValueError(f"{cell!r} has a typed figure")


def _values(table: Values, folder: Path) -> Values:
    saved: Values = json.loads((folder / table["source"]).read_text(encoding="utf-8"))
    recorded = saved.get("origin", {}).get("commit", table["commit"])
    if not recorded.startswith(table["commit"]):
        raise ValueError(f"{table['source']} records another commit: {recorded}")
    return saved


def _fill(table: Values, values: Values) -> Table:
    if "comparison" in table:
        columns, *rows = _comparison(_evaluate(table["comparison"], values))
    else:
        columns, *rows = _declared(table, values)
    return Table(
        table["section"],
        _origin(table),
        columns,
        rows,
        _text(table.get("remark", ""), values),
        _headline_rows(table, values),
        table.get("in_readme", False),
    )


def _declared(table: Values, values: Values) -> list[tuple[str, ...]]:
    scopes = _evaluate(table["each"], values) if "each" in table else [values]
    rows = [tuple(_text(cell, scope) for cell in row) for scope in scopes for row in table["rows"]]
    return [tuple(_text(heading, values) for heading in table["columns"]), *rows]


def _comparison(saved: Values) -> list[tuple[str, ...]]:
    """The whole table of `hive bench compare`, with the best of each row in bold."""
    systems = [SystemResult(**system) for system in saved["systems"]]
    (title, names), *rows = Comparison(**{**saved, "systems": systems}).table().items()
    return [(title, *names), *((label.capitalize(), *_best_in_bold(row)) for label, row in rows)]


def _best_in_bold(cells: Sequence[str]) -> list[str]:
    """The best is the highest share, or the lowest time."""
    figures = [cell for cell in cells if cell != "-"]
    choose = max if figures[0].endswith("%") else min
    best = choose(figures, key=lambda figure: float(figure.removesuffix("%")))
    return [f"**{cell}**" if cell == best else cell for cell in cells]


def _headline_rows(table: Values, values: Values) -> list[tuple[str, ...]]:
    return [tuple(_text(cell, values) for cell in row) for row in table.get("headline", ())]


def _origin(table: Values) -> str:
    return f"`{table['command']}`; {table['host']}; commit `{table['commit']}`."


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
