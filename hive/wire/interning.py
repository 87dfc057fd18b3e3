"""One object for equal values: what many tables name, of one peer or of many in one process."""

from __future__ import annotations

from collections.abc import Hashable
from functools import lru_cache
from typing import Final, cast

INTERNED_COUNT_MAX: Final = 16_384
"""Values remembered, mostly some 300 bytes each; one that was dropped is only kept twice."""


def interned[T: Hashable](value: T) -> T:
    """The first object that was equal to this one; for what is kept, not for all that comes."""
    return cast("T", _first(value))


@lru_cache(maxsize=INTERNED_COUNT_MAX, typed=True)
def _first(value: Hashable) -> Hashable:
    return value
