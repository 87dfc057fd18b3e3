from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from hive.protocol.ingress.deferred import DeferredConfig
from hive.protocol.ingress.outcomes import DeltaRefused, Output
from hive.protocol.machine import Verify
from tests.support.protocol.ingress_gate import SENDER, Gate


def test_a_forged_copy_does_not_displace_a_deferred_delta() -> None:
    gate = Gate()
    pen = gate.pen(is_known=False)
    good = pen.write()
    other = type(SENDER)(b"t" * 20)
    gate.view.sessions = lambda peer: peer in (SENDER, other)
    gate.send(good)
    gate.send(replace(good, proof=replace(good.proof, signature=bytes(64))), sender=other)
    gate.knows(pen.node, pen.agent)
    gate._perform(gate.ingress.records_admitted((pen.agent.id, pen.node.id), gate.now()))
    assert gate.is_live(good)


def test_a_long_deferred_log_is_admitted_without_recursion() -> None:
    gate = Gate()
    pen = gate.pen()
    run = [pen.write("0")]
    for number in range(1, 600):
        run.append(pen.write(str(number), after=run[-1]))
    for delta in reversed(run):
        gate.send(delta)
    assert gate.admitted == [delta.id for delta in run]


def test_a_stalled_verifier_bounds_its_queue_and_blames_no_peer() -> None:
    class Deaf(Gate):
        def _perform(self, outputs: Sequence[Output]) -> None:
            self.outputs += outputs
            self.refused += [o.refusal.reason.code for o in outputs if isinstance(o, DeltaRefused)]

    gate = Deaf()
    gate.ingress.waiting.config = DeferredConfig(verifying_bytes_max=10_000)
    pen = gate.pen()
    for number in range(40):
        gate.send(pen.write(f"text {number}"))
    assert 0 < sum(isinstance(output, Verify) for output in gate.outputs) < 20
    assert gate.refused[-1] == "crowded"
    assert gate.health == 1_000
