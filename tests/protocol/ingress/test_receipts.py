"""With several receipts for one delta, the result does not depend on which arrives first."""

from __future__ import annotations

import pytest

from hive.memory.deltas.log import State
from hive.trust.capability import ALL_ACTIONS, FOREVER_MS, FORGET_ANY, Capability
from tests.support.protocol.ingress_gate import ADMITTED_MS, Gate
from tests.support.protocol.peer_federation import EU

EARLY_MS = ADMITTED_MS - 2_000


@pytest.mark.parametrize("order", [(0, 1), (1, 0)])
def test_a_forget_takes_effect_under_its_most_permissive_receipt(order: tuple[int, ...]) -> None:
    gate = Gate()
    of_another = gate.pen().write("somebody else's")
    gate.send(of_another)
    may = (
        Capability("acme", ALL_ACTIONS & ~FORGET_ANY, (), (), FOREVER_MS),
        Capability("acme", FORGET_ANY, (), (), ADMITTED_MS - 1_000),
    )
    pen = gate.pen(gate.acme.agent("carl", capabilities=may), gate.acme.node("acme-2", EU))
    forgets = [
        pen.forget(of_another.id, admitted_at_ms=at_ms, hlc=EARLY_MS << 16)
        for at_ms in (EARLY_MS, ADMITTED_MS)
    ]
    assert forgets[0].id == forgets[1].id
    for each in order:
        gate.send(forgets[each])
    target, held = gate.store.delta(of_another.id), gate.store.delta(forgets[0].id)
    assert target is not None
    assert held is not None
    assert target.state is State.FORGOTTEN
    assert held.delta == forgets[0]  # so other peers get the permissive receipt too
