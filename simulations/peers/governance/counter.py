"""A counter replicated by the governance log, and the check that its history is linearizable."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from hive.batches import batched
from hive.protocol.certified_log.application import Application, Applied, Validation
from hive.protocol.certified_log.entries import Command

INCREMENT: Final = "increment"
TOKEN_BYTES: Final = 4


class Counter(Application):
    """Each increment carries a token, so that its caller can learn the value it produced."""

    name = "counter"
    kinds = (INCREMENT,)

    def __init__(self) -> None:
        self.tokens: list[bytes] = []

    def validate(self, command: Command, check: Validation) -> str:
        return "" if len(command.payload) == TOKEN_BYTES else "not a token"

    def apply(self, command: Command, at: Applied) -> str:
        self.tokens.append(command.payload)
        return ""

    def snapshot(self) -> bytes:
        return b"".join(self.tokens)

    def restore(self, state: bytes) -> None:
        self.tokens = list(batched(state, TOKEN_BYTES))


@dataclass(slots=True)
class Operation:
    """A read, or an increment that returns the new value. Without `ended_us` it may or may not
    have taken effect."""

    is_increment: bool
    began_us: int
    ended_us: int | None = None
    value: int = 0


def is_linearizable(history: Sequence[Operation]) -> bool:
    """Whether every operation can be given an instant within its interval.

    The returned values fix the order, so no search is needed: each operation takes the earliest
    instant possible, and a skipped value takes the earliest unfinished increment.
    """
    unfinished = sorted(x.began_us for x in history if x.is_increment and x.ended_us is None)
    value = now_us = 0
    for each in sorted(history, key=lambda x: (x.value, not x.is_increment, x.began_us)):
        if each.ended_us is None:
            continue
        skipped = each.value - each.is_increment - value
        if not 0 <= skipped <= len(unfinished):
            return False
        value, now_us = each.value, max(now_us, each.began_us, *unfinished[:skipped])
        del unfinished[:skipped]
        if now_us > each.ended_us:
            return False
    return True
