"""Reads table cells as numbers, so that `where` compares them as numbers."""

from __future__ import annotations

import re
from collections.abc import Iterable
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


class NumberColumn:
    """Learns a column's notation from all of its cells, and then converts them."""

    def __init__(self) -> None:
        self._points = list(_NOTATIONS)
        self._is_code = False

    def observe(self, cell: str) -> None:
        if _ADDRESS.fullmatch(cell):
            self._is_code = True
        elif fitting := [point for point, pattern in _NOTATIONS.items() if pattern.fullmatch(cell)]:
            self._points = [each for each in self._points if each in fitting]
        elif _CODE.fullmatch(cell):
            self._is_code = True

    def value(self, cell: str) -> str | float | None:
        """The number, or else the text. None for a number that has two readings, as `1,250` has."""
        if self._is_code or not (possible := readings(cell)):
            return cell
        if not self._points:
            return possible[0] if len(possible) == 1 else None
        found = readings(cell, self._points)
        return found[0] if len(found) == 1 or "," not in cell else None


def readings(cell: str, points: Iterable[str] = ".,") -> list[float]:
    """The different numbers that a cell can mean with these decimal separators."""
    found: list[float] = []
    for point in points:
        if _NOTATIONS[point].fullmatch(cell):
            text = cell.replace("," if point == "." else ".", "").replace(",", ".")
            found.append(int(text) if text.lstrip("-").isdigit() else float(text))
    return list(dict.fromkeys(found))
