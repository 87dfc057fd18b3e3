"""Checks what clients saw of one key or one claimed name. It knows nothing about the nodes."""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import combinations
from typing import Final, Literal

ABSENT: Final = ""


@dataclass(slots=True)
class Access:
    """One call on a key. A read is recorded as a compare-and-set that keeps the value it saw."""

    node: str
    began_s: float
    expected: str | None
    """None without a condition."""
    value: str | None
    outcome: Literal["done", "conflict", "unknown"] = "unknown"
    ended_s: float = math.inf
    """A call with an unknown outcome may take effect at any later time, or never."""

    def after(self, state: str) -> str | None:
        """The next state; None if the call cannot take effect in this one."""
        is_met = self.expected in (None, state)
        if is_met == (self.outcome == "conflict"):
            return None
        return self.value if is_met and self.value is not None else state


def unlinearizable(history: Sequence[Access]) -> Access | None:
    """The first call that no order of the calls explains, by Wing and Gong's search."""
    known = sorted((x for x in history if x.outcome != "unknown"), key=lambda x: x.ended_s)
    calls = [*known, *(x for x in history if x.outcome == "unknown")]
    stack, seen, furthest = [(0, ABSENT)], set[tuple[int, str]](), 0
    while stack:
        taken, state = stack.pop()
        first = (~taken & (taken + 1)).bit_length() - 1
        if first >= len(known):
            return None
        furthest = max(furthest, first)
        for at in reversed(range(first, len(calls))):
            if taken >> at & 1 or calls[at].began_s > known[first].ended_s:
                continue
            after = calls[at].after(state)
            if after is not None and (step := (taken | 1 << at, after)) not in seen:
                seen.add(step)
                stack.append(step)
    return known[furthest]


@dataclass(slots=True)
class Hold:
    """The time in which a worker had reason to believe that it held a claim."""

    node: str
    fence: int
    granted_ms: int
    until_ms: int


def overlapping(holds: Sequence[Hold]) -> tuple[Hold, Hold] | None:
    """Two holds that overlap, or whose fencing numbers are not in the order of time."""
    pairs = combinations(sorted(holds, key=lambda each: each.fence), 2)
    return next(((a, b) for a, b in pairs if a.fence == b.fence or b.granted_ms < a.until_ms), None)
