"""Migration steps that have not run yet. The feature that needs one finishes it before each use.

So a damaged old file or a full disk stops only that feature, and only until it is put right.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Awaitable, Callable
from enum import Enum, auto

import trio


class Feature(Enum):
    TOKENS = auto()
    IDEMPOTENCY_KEYS = auto()
    PROJECTS = auto()
    CAPTURES = auto()


class PostponedSteps:
    def __init__(self) -> None:
        self._steps: dict[Feature, list[Callable[[], Awaitable[None]]]] = defaultdict(list)
        self._lock = trio.Lock()

    def add(self, feature: Feature, step: Callable[[], Awaitable[None]]) -> None:
        self._steps[feature].append(step)

    async def finish(self, feature: Feature) -> None:
        """Runs the feature's steps in order. Raises the error of one that fails, and keeps it."""
        steps = self._steps[feature]
        if not steps:
            return
        async with self._lock:
            while steps:
                await steps[0]()
                del steps[0]
