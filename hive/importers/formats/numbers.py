"""Reads table cells as numbers and booleans, so that `where` compares them as such.

This applies to every column but the record fields, also in a row without text. The column's other
cells, or else the other columns, decide between `1,250.5` and `1.250,5`. An undecided `1,250`, and
`$5`, `5%` or `(5)`, stay text and are reported. An undecided `1.250` is 1.25, except in a table
with semicolons. A column with a code such as `01067`, `+4930` or 16 digits stays text. So does
one in which two spellings would become one number, such as the versions `1.1` and `1.10`.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable
from functools import cached_property
from typing import Final

DIGIT_COUNT_MAX: Final = 15
"""A longer integer is an identifier, and JSON clients would round it."""

_WHOLE: Final = rf"(?:0|[1-9][0-9]{{0,{DIGIT_COUNT_MAX - 1}}})"
_NOTATIONS: Final = {
    point: re.compile(
        rf"-?(?:{_WHOLE}|[1-9][0-9]{{0,2}}(?:[{group}][0-9]{{3}}){{1,4}}|(?=[{point}][0-9]))"
        rf"(?:[{point}][0-9]{{1,30}})?(?:[eE][-+][0-9]{{1,2}})?"
    )
    for point, group in (".,", ",.")
}
"""By decimal separator. An exponent needs its sign, because `12e4` is more often a code."""
_CODE: Final = re.compile(rf"[0+][0-9]+|[0-9]{{{DIGIT_COUNT_MAX + 1},}}|[0-9]+(\.[0-9]+){{2,3}}")
"""A postcode, a telephone number, a long id, a version or an IP address."""
_ADDRESS: Final = re.compile(r"[0-9]{1,3}(\.[0-2][0-9]{2}){3}")
"""An IP address that also reads as a number with thousands separators."""
_DECORATED: Final = re.compile(r"[-+(]?[$€£¥]? ?-?[0-9][0-9., ]{0,30}[-)%$€£¥]?")
"""An amount with a currency, a percentage or an accountant's negative."""
BOOLEANS: Final = {"true": True, "false": False}
_TO_ASCII: Final = {
    **{ord(each) + 0xFEE0: each for each in "0123456789.,-+"},  # full width
    **dict.fromkeys(map(ord, "\u00a0\u202f\u2009"), ""),  # spaces between thousands
    0x2212: "-",
}


class NumberColumn:
    """Learns a column's notation from all of its cells, and then converts them."""

    def __init__(self, *, is_legacy: bool = False) -> None:
        self._is_legacy = is_legacy
        self._spellings: dict[str, None] = {}
        self._points = list(_NOTATIONS)
        self._is_code = False
        self._prefers_point = True

    def observe(self, cell: str) -> None:
        if cell in self._spellings:
            return
        spelling = cell
        cell = cell.translate(_TO_ASCII)
        if _ADDRESS.fullmatch(cell):
            self._is_code = True
        elif fitting := [point for point, pattern in _NOTATIONS.items() if pattern.fullmatch(cell)]:
            self._spellings[spelling] = None
            self._points = [each for each in self._points if each in fitting]
        elif _CODE.fullmatch(cell):
            self._is_code = True

    @staticmethod
    def reconcile(columns: Collection[NumberColumn], delimiter: str) -> None:
        """Gives undecided columns the notation of the others. Semicolons suggest decimal commas."""
        decided = {x._points[0] for x in columns if len(x._points) == 1 and not x._is_code}
        for each in columns:
            each._prefers_point = delimiter != ";" and not decided
            if len(decided) == 1 and len(each._points) > 1:
                each._points = list(decided)

    @cached_property
    def synonyms(self) -> tuple[str, str] | None:
        """Two cells that would become one number. Read it after `reconcile`."""
        first: dict[float | str | None, str] = {}
        for cell in () if self._is_legacy or self._is_code else self._spellings:
            number = self._number(cell)
            if number is not None and first.setdefault(number, cell) != cell:
                return first[number], cell
        return None

    def value(self, cell: str) -> str | float | None:
        """The number or boolean, or else the text. None for an unclear number, such as `$5`."""
        if cell.lower() in BOOLEANS and not self._is_legacy:
            return BOOLEANS[cell.lower()]
        return cell if self._is_code or self.synonyms else self._number(cell)

    def _number(self, cell: str) -> str | float | None:
        if not (found := readings(cell, self._points or _NOTATIONS)):
            return None if _DECORATED.fullmatch(cell) else cell
        is_usual = self._prefers_point and self._points and "," not in cell
        return found[0] if len(found) == 1 or is_usual else None


def readings(cell: str, points: Iterable[str] = ".,") -> list[float]:
    """The different numbers that a cell can mean with these decimal separators."""
    found, cell = list[float](), cell.translate(_TO_ASCII)
    for point in points:
        if _NOTATIONS[point].fullmatch(cell):
            text = cell.replace("," if point == "." else ".", "").replace(",", ".")
            found.append(int(text) if text.lstrip("-").isdigit() else float(text))
    return list(dict.fromkeys(found))
