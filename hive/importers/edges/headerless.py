"""Infers the columns of an edge list without a header, and reads networkx's attribute column."""

from __future__ import annotations

import ast
import re
from collections.abc import Sequence
from typing import Final

from hive.errors import ConfigError
from hive.importers.edges.columns import REQUIRED, is_end_name

FEW_RELATIONS: Final = 20
"""A column with so few distinct values can hold relations, whatever the others have."""
SHARED_NAMES_MIN: Final = 0.2
"""A column holds entities if this share of its values is in the first column too."""
ATTRIBUTES_LENGTH_MAX: Final = 65_536

_NUMBER: Final = re.compile(r"[-+\d.,:/ ]+(?:[eE][-+]?\d+)?")
_DATE_OR_EMPTY: Final = re.compile(r"(?:[-+]?[\d#]{4}(?:-.*)?)?")
_ENDS: Final = ("source", "target")
_INTERVAL: Final = ("valid_from", "valid_until")


def infer_columns(rows: Sequence[Sequence[str]], *, is_spaced: bool) -> list[str] | None:
    """The names of the columns of equally long rows, or None if they are no edges.

    `Ann,age,31` is a fact, but `Ann Bob 31` has a weight, because programs that separate by spaces
    write that. A second column with names from the first holds entities in both cases.
    """
    columns = [[cell.strip() for cell in column] for column in zip(*rows, strict=True)]
    if len(columns) < 2 or _starts_with_header(columns):
        return None
    first, second, *rest = columns
    if not rest:
        return list(_ENDS)
    if _are_numbers(second) and not _are_numbers(first):
        return None
    third, *later = rest
    is_second_an_end = _are_numbers(second) or _holds_entities(first, second, third)
    if all(map(_are_numbers, rest)) and (is_second_an_end or is_spaced):
        return [*_ENDS, *(f"column {number}" for number in range(3, len(columns) + 1))]
    are_dates = all(_DATE_OR_EMPTY.fullmatch(cell) for column in later for cell in column)
    if len(later) > len(_INTERVAL) or not are_dates:
        return None
    names = (*_ENDS, "relation") if is_second_an_end else REQUIRED
    return [*names, *_INTERVAL[: len(later)]]


def _starts_with_header(columns: Sequence[Sequence[str]]) -> bool:
    """Whether the first row names the columns in unknown words."""
    corner = columns[0][0].lower()
    if (len(corner) > 1 and is_end_name(corner)) or corner in ("id", "name"):
        return True
    top, *below = columns[1]
    is_above_numbers = bool(below) and not _NUMBER.fullmatch(top) and all(map(str.isdigit, below))
    return corner.endswith(":id") or is_above_numbers


def _are_numbers(column: Sequence[str]) -> bool:
    return 2 * sum(bool(_NUMBER.fullmatch(cell)) for cell in column) >= len(column)


def _holds_entities(first: Sequence[str], second: Sequence[str], third: Sequence[str]) -> bool:
    """Whether the second column has entities rather than relations."""
    values = set(second)
    if len(values) > max(FEW_RELATIONS, 2 * len(set(third))):
        return True
    if not _are_numbers(third) and (len(set(third)) > len(values) or set(third) & set(first)):
        return False
    return len(values.intersection(first)) >= SHARED_NAMES_MIN * len(values)


def split_attributes(line: str, delimiter: str) -> tuple[str, str]:
    """Separates `Ann Bob` from the `{'weight': 2}` that networkx appends, if it is there."""
    ends, _, rest = line.rstrip().partition(f"{delimiter}{{")
    is_dictionary = rest == "}" or (rest.startswith("'") and rest.endswith("}"))
    return (ends, f"{{{rest}") if is_dictionary else (line, "")


def parse_attributes(text: str) -> dict[str, object]:
    """Reads a Python dictionary without evaluating it. Values become text or None."""
    try:
        tree = ast.parse(text[:ATTRIBUTES_LENGTH_MAX], mode="eval").body
        if isinstance(tree, ast.Dict):
            pairs = zip(tree.keys, tree.values, strict=True)
            return {str(_text(key)): _text(value) for key, value in pairs if key}
    except (SyntaxError, ValueError, RecursionError, MemoryError) as error:
        raise _invalid_attributes() from error
    raise _invalid_attributes()


def _text(node: ast.expr) -> str | None:
    if not isinstance(node, ast.Constant):
        return ast.unparse(node)
    return None if node.value is None else str(node.value)


def _invalid_attributes() -> ConfigError:
    return ConfigError(
        f"the attributes are no dictionary of up to {ATTRIBUTES_LENGTH_MAX:,} characters",
        hint="export the graph as GraphML",
    )
