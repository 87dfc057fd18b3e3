"""Tunes the garbage collector for long runs."""

from __future__ import annotations

import gc
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

_YOUNG_ONLY: Final = (50_000, 20, 1 << 30)
"""Collector thresholds that disable full collections.

With 100,000 peers, those took more than half of the run time.
"""


@contextmanager
def young_only() -> Iterator[None]:
    """Disables full garbage collections. Does nothing on PyPy, which has no such thresholds."""
    if sys.implementation.name != "cpython":
        yield
        return
    before = gc.get_threshold()
    gc.set_threshold(*_YOUNG_ONLY)
    try:
        yield
    finally:
        gc.set_threshold(*before)
