"""Region patterns: an exact name, or a prefix followed by `*`. An empty tuple means everywhere."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

NOWHERE: Final = ("",)
"""The intersection of patterns that exclude each other."""


def admits(patterns: tuple[str, ...], region: str) -> bool:
    """Whether the patterns include a region, or every region of another pattern."""
    if not patterns or region in patterns:
        return True
    return any(each.endswith("*") and region.startswith(each[:-1]) for each in patterns)


def intersect(bounds: Iterable[tuple[str, ...]]) -> tuple[str, ...]:
    """The regions that every bound admits, as sorted patterns."""
    given = [bound for bound in bounds if bound]
    if not given:
        return ()
    common = {each for bound in given for each in bound if all(admits(b, each) for b in given)}
    return () if "*" in common else tuple(sorted(common)) or NOWHERE
