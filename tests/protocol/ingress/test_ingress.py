"""Every refusal reason has an attack, and every attack succeeds without its check (P1)."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hive.errors import HiveError
from hive.protocol import events as ev
from hive.protocol import refusals
from hive.protocol.commands import Authored, Declined
from hive.protocol.ingress.checks import STEPS
from hive.protocol.refusals import Fault
from hive.store.errors import StoreFull
from hive.store.memory_store import MemoryStore, MemoryStoreConfig
from hive.trust.envelope import Signed
from hive.trust.records import AgentRecord
from tests.protocol.ingress.refusal_cases import CASES, Case
from tests.support.protocol.ingress_gate import Gate
from tests.support.protocol.peer_federation import found, key
from tests.support.protocol.peer_world import Node, World

NOT_BY_STEPS = {"store_full", "store_failed"}
"""Refusals by the disk, not by a step. Their control test uses a driver that ignores failures."""

NEVER_SIGNED = {"log_ahead", "parent_ahead", "log_handed_over", "replication_lag"}
"""Refusals made by authoring, before any ingress step."""

OWN_WRITES_ONLY = {"policy_unreadable"}
"""No peer's write gets it. tests/api/policy/test_unreadable_policy.py has its cases."""


@pytest.mark.parametrize("case", CASES, ids=lambda case: case.name)
def test_attack_is_refused_for_its_reason(case: Case) -> None:
    gate = Gate(**case.gate)
    assert not case.attack(gate)
    assert case.code in gate.refused


@pytest.mark.parametrize("case", CASES, ids=lambda case: case.name)
def test_an_attack_succeeds_when_its_check_is_removed(case: Case) -> None:
    assert case.attack(Gate(steps=case.twin, **case.twin_gate)), case.also


def test_every_reason_has_a_case() -> None:
    covered = {case.code for case in CASES} | NOT_BY_STEPS | NEVER_SIGNED | OWN_WRITES_ONLY
    assert covered == set(refusals.REASONS)


def test_every_check_is_needed_by_some_case() -> None:
    """A check that can be removed without letting any attack through would be useless."""
    names = {step.name for step in STEPS}
    kept = [{step.name for step in case.twin if step in STEPS} for case in CASES]
    lax = {"records"}
    assert {name for name in names if all(name in some for some in kept)} == lax


@pytest.mark.parametrize("case", CASES, ids=lambda case: case.name)
def test_only_a_senders_own_fault_lowers_its_health(case: Case) -> None:
    gate = Gate(**case.gate)
    case.attack(gate)
    at_fault = [r for r in gate.refused if refusals.REASONS[r].fault is Fault.SENDER]
    if case.code != "no_session":
        assert (gate.health < 1_000) == bool(at_fault)


@pytest.mark.parametrize("case", CASES, ids=lambda case: case.name)
def test_a_refused_delta_is_never_stored_live_or_with_a_body(case: Case) -> None:
    gate = Gate(**case.gate)
    case.attack(gate)
    refused = [o.delta for o in gate.outputs if getattr(o, "refusal", None) is not None]
    for id in refused:
        held = gate.store.delta(id)
        if case.code in ("duplicate", "fork", "quarantined") or held is None:
            continue
        assert held.state.name == "VOID"
        assert held.delta.body == b""


def test_a_forged_copy_does_not_mark_a_delta_as_seen() -> None:
    gate = Gate()
    good = gate.pen().write()
    gate.send(replace(good, proof=replace(good.proof, signature=bytes(64))))
    assert gate.refused == ["forged_signature"]
    gate.send(good)
    assert gate.is_live(good)


def test_a_late_body_does_not_replace_the_stored_receipt_or_proof() -> None:
    """A forged receipt sent with a valid body must not change what a forget may erase."""
    gate = Gate()
    pen, other = gate.pen(), gate.pen(gate.acme.agent("bob"))
    target = other.write("of somebody else")
    forget = pen.forget(target.id)
    gate.send(target)
    gate.send(replace(forget, body=b""))
    assert gate.is_live(forget)
    forged = pen.forget(
        target.id, admitted_at_ms=1, receipt_key=key("mallory"), hlc=forget.header.hlc
    )
    assert forged.id == forget.id
    gate.send(replace(forged, proof=replace(forged.proof, signature=bytes(64))))
    assert [f.is_any for f in gate.store.forgets_of(target.id)] == [True]
    passed_on = (
        [o for o in gate.outputs if type(o).__name__ == "DeltasAdmitted"][-1].runs[0].opening
    )
    assert passed_on.receipt == forget.receipt
    assert passed_on.proof == forget.proof


def test_a_void_delta_becomes_live_when_a_valid_receipt_arrives() -> None:
    gate = Gate()
    pen = gate.pen()
    voided = pen.write(receipt_changes={"epochs": (1, 2)})
    gate.send(voided)
    second = pen.write("second", after=voided)
    gate.send(second)
    assert gate.store.delta(voided.id).state.name == "VOID"
    gate.send(pen.write())
    held = gate.store.delta(voided.id)
    assert held.state.name == "LIVE"
    assert held.delta.body == voided.body
    assert gate.view.store.head(voided.header.chain).delta == second.id


def test_a_void_delta_with_another_invalid_receipt_is_not_forwarded_again() -> None:
    gate = Gate()
    pen = gate.pen()
    gate.send(pen.write(receipt_changes={"epochs": (1, 2)}))
    gate.send(pen.write(receipt_changes={"epochs": (1, 3)}))
    assert len(gate.admitted) == 1


def test_deltas_after_a_fork_in_the_same_batch_are_quarantined() -> None:
    gate = Gate()
    pen = gate.pen()
    first = pen.write("first")
    one, other = pen.write("one", after=first), pen.write("other", after=first)
    gate.send(first)
    gate.send(one, other, pen.write("behind", after=one))
    assert gate.refused == ["fork", "quarantined"]
    assert gate.view.store.head(first.header.chain).delta == first.id


# Failed disk writes, on complete peers.


@pytest.mark.parametrize("code", sorted(NOT_BY_STEPS))
@pytest.mark.parametrize("is_mutant", [False, True], ids=["product", "mutant"])
def test_a_write_that_the_disk_refuses_is_declined(code: str, is_mutant: bool) -> None:
    world, node, agent = _lonely_world(answers_first=is_mutant, is_full=code == "store_full")
    request = world.remember(node, agent, "x" * 2_000)
    world.run(1)
    answer = node.answers[request]
    if is_mutant:
        assert isinstance(answer, Authored)
        assert node.store.delta(answer.ids[0]) is None
    else:
        assert isinstance(answer, Declined)
        assert answer.refusal.reason.code == code


class Hasty(World):
    """A driver that, with `answers_first`, wrongly reports a failed store as durable."""

    answers_first = False

    def _store(self, node: Node, effect: ev.Store) -> bool:
        own = node.peer.core.own.peer
        try:
            if node.store_fails:
                raise HiveError("the disk is gone")
            node.store.apply(effect.writes)
        except HiveError as error:
            if not self.answers_first:
                is_full = isinstance(error, StoreFull)
                self._put(0, own, ev.StoreFailed(effect.token, is_full, str(error)))
                return False
        self._put(0, own, ev.Stored(effect.token))
        return True


def _lonely_world(*, answers_first: bool, is_full: bool) -> tuple[World, Node, Signed[AgentRecord]]:
    federation = found("acme")
    agent = federation.orgs["acme"].agent("ann")
    world = Hasty(federation)
    world.answers_first = answers_first
    store = MemoryStore(MemoryStoreConfig(bytes_max=0) if is_full else None)
    node = world.add("acme", "acme-1", agents=(agent,), is_issuer=True, store=store)
    world.run(1)
    node.store_fails = not is_full
    return world, node, agent


def test_a_body_that_arrives_while_its_header_is_being_verified_is_kept() -> None:
    gate = Gate()
    delta = gate.pen().write()
    gate.send(replace(delta, body=b""), delta)
    held = gate.store.delta(delta.id)
    assert held is not None
    assert held.delta.body == delta.body
