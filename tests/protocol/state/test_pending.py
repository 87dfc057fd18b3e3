from __future__ import annotations

from hive.memory.deltas.log import State
from hive.memory.deltas.run import alone
from hive.protocol.machine import Token
from tests.support.protocol.ingress_gate import Gate


def test_committing_a_write_keeps_later_pending_writes_visible() -> None:
    gate = Gate()
    pen = gate.pen()
    first = pen.write()
    second = pen.write("second", after=first)
    for number, run in enumerate((alone(first), alone(second)), 1):
        gate.view.store.admit(run, State.LIVE)
        gate.view.store.mark_submitted(Token(number), (run,))
    gate.view.store.settle(Token(7))
    gate.view.store.settle(Token(1))
    assert gate.view.store.head(first.header.chain).delta == second.id
