"""Concurrent local writes share a batch and its receipt, but are refused separately."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from typing import Any

import pytest

from hive.memory.deltas.delta import Delta
from hive.memory.deltas.log import State
from hive.memory.deltas.receipt import parse_receipt_untrusted
from hive.memory.deltas.run import alone
from hive.memory.proofs.fork import fork_proof
from hive.protocol.ingress.local_batches import BATCHES_MAX, LocalQueue
from hive.protocol.ingress.outcomes import Output, OwnConcluded, SignReceipt
from hive.protocol.machine import Token, Verify
from hive.trust.capability import FOREVER_MS, FORGET_ANY, FORGET_OWN, REMEMBER, Capability
from hive.wire.clock import MILLISECOND_US
from tests.protocol.ingress.ingress_scripts import Script, run_of
from tests.support.protocol.ingress_gate import START_MS, Gate, Pen
from tests.support.protocol.peer_federation import EU

MS = START_MS


@dataclass
class BusyGate(Gate):
    """A gate that holds back verification and signing requests until `go_on`."""

    is_mute: bool = False
    asked: list[Verify | SignReceipt] = field(default_factory=list)

    def _perform(self, outputs: Sequence[Output]) -> None:
        asked = [o for o in outputs if isinstance(o, Verify | SignReceipt)]
        self.asked += asked
        super()._perform([o for o in outputs if o not in asked])

    def writes(self, delta: Delta, token: int) -> None:
        """Submits a local delta under `token`."""
        self._perform(
            self.ingress.arrive_own((alone(delta),), Token(token), self.now(), stage=None)
        )

    def go_on(self) -> list[SignReceipt]:
        """Answers all outstanding requests, and returns the receipt signing requests."""
        signed = []
        while self.asked:
            output = self.asked.pop(0)
            if isinstance(output, SignReceipt):
                signed.append(output)
            if isinstance(output, SignReceipt) and self.is_mute:
                self._perform(self.ingress.receipt_signed(output.token, b"", self.now()))
            else:
                super()._perform([output])
        return signed


def authors(gate: Gate, count: int) -> list[Pen]:
    return [gate.pen(gate.acme.agent(f"agent-{n}"), gate.node) for n in range(count)]


def fresh(pen: Pen, **changes: Any) -> Delta:
    return pen.write(f"by {pen.agent.record.name}", has_receipt=False, admitted_at_ms=MS, **changes)


def of(gate: Gate, token: int) -> OwnConcluded:
    (concluded,) = [each for each in gate.concluded if each.token == token]
    return concluded


def written_at_once(gate: BusyGate, count: int) -> list[Delta]:
    gate.state_fresh()
    deltas = [fresh(pen) for pen in authors(gate, count)]
    for token, delta in enumerate(deltas):
        gate.writes(delta, token)
    return deltas


def test_concurrent_authors_share_one_receipt_and_one_write() -> None:
    gate, count = BusyGate(), 9
    deltas = written_at_once(gate, count)
    assert len(gate.go_on()) == BATCHES_MAX + 1
    for token, delta in enumerate(deltas):
        assert [run.ids for run in of(gate, token).admitted] == [(delta.id,)]
    flights = [of(gate, token).flight for token in range(count)]
    assert len({*flights[BATCHES_MAX:]}) == 1
    held = [gate.store.delta(delta.id) for delta in deltas[BATCHES_MAX:]]
    bodies = {parse_receipt_untrusted(each.delta.receipt).body for each in held if each}
    assert len(held) == count - BATCHES_MAX
    assert len(bodies) == 1


def test_a_delta_with_a_shared_receipt_can_be_replicated_alone() -> None:
    gate, other = BusyGate(), Gate()
    other.knows(gate.node, *(pen.agent for pen in authors(gate, 9)))
    for delta in reversed(written_at_once(gate, 9)):
        gate.go_on()
        held = gate.store.delta(delta.id)
        assert held is not None
        other.send(held.delta)
    assert len(other.admitted) == 9
    assert other.refused == []


def test_one_refused_author_does_not_affect_the_rest_of_its_batch() -> None:
    gate = BusyGate()
    gate.state_fresh()
    pens = authors(gate, 6)
    for token, pen in enumerate(pens[:4]):
        gate.writes(fresh(pen), token)
    gate.writes(fresh(pens[4], author_key=pens[5].agent_key), 4)
    gate.writes(fresh(pens[5]), 5)
    gate.go_on()
    assert of(gate, 4).admitted == ()
    assert [refusal.reason.code for refusal in of(gate, 4).refused] == ["forged_signature"]
    assert all(of(gate, token).admitted for token in (0, 1, 2, 3, 5))
    assert gate.refused == ["forged_signature"]


def test_a_quarantine_during_receipt_signing_refuses_only_that_author() -> None:
    gate = BusyGate()
    deltas = written_at_once(gate, 5)
    shared = 0
    while shared < BATCHES_MAX + 1:
        output = gate.asked.pop(0)
        shared += isinstance(output, SignReceipt)
        if shared <= BATCHES_MAX:
            Gate._perform(gate, [output])
    proof = fork_proof(deltas[3], fresh(authors(gate, 5)[3], lease=1))
    gate.view.quarantine.add(proof, 0, gate.acme.record.record.inception)
    Gate._perform(gate, [output])
    assert [bool(of(gate, token).admitted) for token in range(5)] == [True, True, True, False, True]
    assert of(gate, 3).refused[0].reason.code == "law_changed"
    assert gate.view.store.head(deltas[3].header.chain) is None


def test_a_lapse_of_freshness_is_reported_as_such_for_every_delta() -> None:
    gate = Gate(delay_receipt_us=60_000_000)
    gate.state_fresh()
    first = gate.own_pen().write("first", has_receipt=False)
    second = gate.own_pen().write("second", after=first, has_receipt=False)
    assert not gate.submit(first, second).admitted
    assert gate.refused == ["not_fresh", "not_fresh"]


def test_a_failed_receipt_signature_refuses_the_whole_batch() -> None:
    gate = BusyGate(is_mute=True)
    written_at_once(gate, 5)
    gate.go_on()
    assert [of(gate, token).admitted for token in range(5)] == [()] * 5
    assert {of(gate, token).refused[0].reason.code for token in range(5)} == {"receipt_missing"}


# Forming batches.


def boarded(*several: list[Delta] | Delta) -> list[int]:
    """Queues these submissions in order, and returns the size of each resulting batch."""
    boarding = LocalQueue()
    for at, some in enumerate(several):
        runs = [alone(some)] if isinstance(some, Delta) else [run_of(some)]
        boarding.add(Token(at), runs)
    found = []
    while boarding:
        found.append(len(boarding.next()))
    return found


def test_a_batch_holds_up_to_64_single_deltas_with_equal_residency_epochs_and_lease() -> None:
    gate = Gate()
    pen = gate.own_pen()
    delta, joined = fresh(pen), Script(count=3).deltas(pen)
    assert boarded(*[delta] * 130) == [64, 64, 2]
    assert boarded(delta, delta, joined, joined, delta) == [2, 1, 1, 1]
    assert boarded(delta, fresh(pen, residency=("eu",)), delta) == [1, 1, 1]
    assert boarded(delta, delta, fresh(pen, epochs=(2,)), fresh(pen, lease=3)) == [2, 1, 1]


@pytest.mark.parametrize(
    ("agent_left_ms", "node_left_ms", "capability_left_ms"), [(0, 9, 9), (9, 0, 9), (9, 9, 0)]
)
def test_the_receipt_bears_the_time_at_which_the_rights_were_checked(
    agent_left_ms: int, node_left_ms: int, capability_left_ms: int
) -> None:
    """A right that ends during the verification must not make every peer refuse the write."""
    gate, peer = BusyGate(), Gate()
    gate.state_fresh()
    life_ms = gate.node.record.not_after_ms - gate.node.record.not_before_ms
    gate.node = gate.acme.node("gate", EU, MS + node_left_ms - life_ms)
    rights = (Capability("acme", REMEMBER, (), (), MS + capability_left_ms),)
    ann = gate.acme.agent("ann", MS - 1_000, 1_000 + agent_left_ms, capabilities=rights)
    gate.writes(delta := fresh(gate.pen(ann, gate.node)), 0)
    gate.skew_us = peer.skew_us = MILLISECOND_US
    gate.go_on()
    (run,) = of(gate, 0).admitted
    assert run.receipt.receipt.admitted_at_ms == MS
    peer.knows(gate.node, ann)
    peer.send(run.opening)
    assert peer.refused == []
    assert peer.store.delta(delta.id).state is State.LIVE


def test_a_write_survives_a_renewal_of_the_nodes_record_during_its_verification() -> None:
    """The receipt names the new record, which was not yet valid when the write arrived."""
    gate, peer = BusyGate(), Gate()
    gate.state_fresh()
    pen = gate.own_pen()
    gate.writes(delta := fresh(pen), 0)
    gate.skew_us = peer.skew_us = MILLISECOND_US
    gate.node = gate.acme.node("gate", EU, MS + 1)
    gate.knows(gate.node)
    gate.go_on()
    assert gate.refused == []
    peer.knows(gate.node, pen.agent)
    peer.send(of(gate, 0).admitted[0].opening)
    assert peer.refused == []
    assert peer.store.delta(delta.id).state is State.LIVE


def test_a_forget_keeps_a_right_that_expires_while_its_receipt_is_signed() -> None:
    gate, peer = Gate(delay_receipt_us=MILLISECOND_US), Gate()
    gate.state_fresh()
    lasting = Capability("acme", FORGET_OWN, (), (), FOREVER_MS)
    rights = lasting, replace(lasting, actions=FORGET_ANY, not_after_ms=MS)
    pen = gate.pen(gate.acme.agent("eraser", capabilities=rights), gate.node)
    peer.knows(pen.agent)
    for each in (gate, peer):
        each.send(target := each.pen().write())
    forget = pen.forget(target.id, has_receipt=False, admitted_at_ms=MS)
    gate.submit(forget)
    peer.send(gate.store.delta(forget.id).delta)
    assert [each.store.delta(target.id).state for each in (gate, peer)] == [State.FORGOTTEN] * 2
