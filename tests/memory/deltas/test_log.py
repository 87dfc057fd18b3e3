from __future__ import annotations

from dataclasses import replace

from hive.memory.deltas.delta import Delta
from hive.memory.deltas.log import Continuation, Head, continuation, head_after
from hive.wire.ids import DeltaId
from tests.memory.deltas.helpers import written


def test_continuation_tells_next_held_gap_fork_and_broken_apart() -> None:
    first, second, third = written("a", "b", "c")
    (rival,) = written("rival")
    head = head_after(first)
    assert told(first, None, None) is Continuation.NEXT
    assert told(second, head, None) is Continuation.NEXT
    assert told(third, head, None) is Continuation.GAP
    assert told(second, None, None) is Continuation.GAP
    assert told(first, head, first.id) is Continuation.HELD
    assert told(rival, head, first.id) is Continuation.FORK
    strange = replace(second, header=replace(second.header, previous=bytes(32)))
    stale = replace(second, header=replace(second.header, hlc=first.header.hlc))
    assert told(strange, head, None) is Continuation.BROKEN
    assert told(stale, head, None) is Continuation.BROKEN


def told(delta: Delta, head: Head | None, held_here: DeltaId | None) -> Continuation:
    return continuation(delta.id, delta.header, head, held_here)
