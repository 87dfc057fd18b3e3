"""Limits the work and memory of a pattern query, and lets other calls run meanwhile.

A step stands for about 100 bytes that the query may keep. Work is charged before it is done, so a
join that is too large fails without making its rows.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from typing import Final

from hive.batches import batched
from hive.graph.query.view import WorkLimitReached

STEP_COUNT_MAX: Final = 5_000_000
PAUSE_STEP_COUNT: Final = 4_096


class Budget:
    """The steps of one query, shared by all of its patterns."""

    def __init__(self, pause: Callable[[], None], steps: int = STEP_COUNT_MAX) -> None:
        self.steps_left = steps
        self._pause = pause
        self._steps_to_pause = PAUSE_STEP_COUNT
        self._reserved = 0

    @property
    def available(self) -> int:
        return self.steps_left - self._reserved

    @contextmanager
    def limited(self, steps: int) -> Iterator[None]:
        """Within it, `charge` fails after this many steps."""
        self._reserved = max(self.steps_left - steps, 0)
        try:
            yield
        finally:
            self._reserved = 0

    def charge(self, steps: int) -> None:
        """Raises `WorkLimitReached`, and then charges nothing."""
        if steps > self.steps_left - self._reserved:
            raise WorkLimitReached
        self.steps_left -= steps
        self.note_work(steps)

    def note_work(self, steps: int) -> None:
        """Counts work towards the next pause only."""
        self._steps_to_pause -= steps
        if self._steps_to_pause <= 0:
            self._steps_to_pause = PAUSE_STEP_COUNT
            self._pause()

    def paced[T](self, items: Sequence[T]) -> Iterable[Sequence[T]]:
        """The items in batches, with pauses between them."""
        if len(items) > PAUSE_STEP_COUNT:
            return self._batches(items)
        self.note_work(len(items))
        return (items,) if items else ()

    def _batches[T](self, items: Sequence[T]) -> Iterator[Sequence[T]]:
        for batch in batched(items, PAUSE_STEP_COUNT):
            yield batch
            self.note_work(len(batch))
