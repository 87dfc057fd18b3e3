"""A joined run gets the same verdicts as its deltas would get separately."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

import pytest

from hive.memory.deltas.delta import Delta, Kind
from hive.memory.deltas.joined import Joined
from hive.memory.deltas.log import State
from hive.memory.proofs.fork import fork_proof
from hive.protocol.limits.quota import QuotaConfig
from hive.protocol.limits.rate_limits import BudgetConfig
from hive.protocol.machine import Verify
from hive.protocol.ports import PutRun
from hive.trust.capability import ALL_ACTIONS, FOREVER_MS, REMEMBER, Capability
from hive.trust.records import SealEntry
from tests.protocol.ingress.ingress_scripts import COUNT, Script, run_of
from tests.protocol.ingress.refusal_cases import _revoke, without
from tests.support.protocol.ingress_gate import START_MS, Gate, Pen

Prepare = Callable[[Gate, Pen, list[Delta]], None]


@dataclass
class Scene:
    """The state of the gate before a run arrives, and how many of its deltas must end up live."""

    live: int
    script: Script = field(default_factory=Script)
    prepare: Prepare = lambda gate, pen, deltas: None
    gate: dict[str, Any] = field(default_factory=dict)
    is_known: bool = True
    actions: int = ALL_ACTIONS


SCENES: dict[str, Scene] = {}


def scene(live: int, **options: Any) -> Callable[[Prepare], Prepare]:
    def register(prepare: Prepare) -> Prepare:
        SCENES[prepare.__name__.replace("_", " ")] = Scene(live, prepare=prepare, **options)
        return prepare

    return register


@scene(3, script=Script(kinds=lambda at: Kind.LINK if at == 3 else Kind.MEMORY), actions=REMEMBER)
def a_kind_that_is_not_covered_among_others(gate: Gate, pen: Pen, deltas: list[Delta]) -> None: ...


@scene(COUNT)
def nothing(gate: Gate, pen: Pen, deltas: list[Delta]) -> None: ...


@scene(COUNT, script=Script(is_batch=False))
def signed_one_by_one(gate: Gate, pen: Pen, deltas: list[Delta]) -> None: ...


@scene(COUNT, script=Script(parents=lambda at: (bytes([at]) * 32,) * (at % 3)))
def some_have_parents(gate: Gate, pen: Pen, deltas: list[Delta]) -> None: ...


@scene(COUNT, script=Script(kinds=lambda at: (1, 4, 2)[at % 3]))
def several_kinds(gate: Gate, pen: Pen, deltas: list[Delta]) -> None: ...


@scene(5)
def a_seal_in_the_middle(gate: Gate, pen: Pen, deltas: list[Delta]) -> None:
    last = deltas[4]
    seal = (SealEntry(last.header.chain, 5, last.id),)
    _revoke(gate, pen.agent, gate.acme.issuer, gate.acme.issuer_key, seal=seal)


@scene(0)
def a_revoked_author(gate: Gate, pen: Pen, deltas: list[Delta]) -> None:
    _revoke(gate, pen.agent, gate.acme.issuer, gate.acme.issuer_key)


@scene(4)
def the_first_are_held(gate: Gate, pen: Pen, deltas: list[Delta]) -> None:
    gate.send(*deltas[:4])


SCENES["the first are held"].live = COUNT


@scene(COUNT)
def all_are_held_as_envelopes(gate: Gate, pen: Pen, deltas: list[Delta]) -> None:
    gate.send(*deltas)


@scene(COUNT)
def all_are_held_as_a_run(gate: Gate, pen: Pen, deltas: list[Delta]) -> None:
    gate.send(run_of(deltas).envelope)


@scene(COUNT)
def all_are_held_as_voids_under_another_receipt(gate: Gate, pen: Pen, deltas: list[Delta]) -> None:
    gate.send(*Script(receipt_epochs=(1, 2)).deltas(pen))


@scene(COUNT)
def one_is_held_without_its_body(gate: Gate, pen: Pen, deltas: list[Delta]) -> None:
    gate.send(*deltas[:3], replace(deltas[3], body=b""))


@scene(COUNT)
def the_middle_waits_for_the_front(gate: Gate, pen: Pen, deltas: list[Delta]) -> None:
    gate.send(*deltas[6:])


@scene(6)
def a_fork_at_the_seventh(gate: Gate, pen: Pen, deltas: list[Delta]) -> None:
    gate.send(*deltas[:6])
    gate.send(pen.write("rival", after=deltas[5]))


@scene(6)
def quarantined_from_the_seventh_on(gate: Gate, pen: Pen, deltas: list[Delta]) -> None:
    rival = pen.write("rival", after=deltas[5])
    gate.view.quarantine.add(fork_proof(deltas[6], rival), 0, gate.acme.record.record.inception)


@scene(8, script=Script(step=2_000 << 16))
def stamps_that_reach_beyond_what_may_be_ahead(gate: Gate, pen: Pen, deltas: list[Delta]) -> None:
    gate.now_us += 60_000_000
    gate.state_fresh()


SCENES["stamps that reach beyond what may be ahead"].live = 3


@scene(1, script=Script(step=0))
def stamps_that_do_not_ascend(gate: Gate, pen: Pen, deltas: list[Delta]) -> None: ...


@scene(0, script=Script(receipt_epochs=(1, 2)))
def a_receipt_under_another_epoch(gate: Gate, pen: Pen, deltas: list[Delta]) -> None: ...


@scene(0, script=Script(changes={"namespace": "bell/notes"}))
def a_namespace_that_is_not_covered(gate: Gate, pen: Pen, deltas: list[Delta]) -> None: ...


@scene(2, gate={"quota": QuotaConfig(namespace_entities_max=2)}, script=Script(kinds=lambda at: 4))
def room_for_two_entities(gate: Gate, pen: Pen, deltas: list[Delta]) -> None: ...


@scene(COUNT, is_known=False)
def an_author_whose_records_come_later(gate: Gate, pen: Pen, deltas: list[Delta]) -> None: ...


def outcome(scene: Scene, deltas: Sequence[Delta], gate: Gate) -> tuple[object, ...]:
    """The deltas' stored states, the log's head, the time index and the refusal reasons."""
    held = [gate.store.delta(delta.id) for delta in deltas]
    states = [(each.state, each.delta.body != b"") if each else None for each in held]
    head = gate.view.store.head(deltas[0].header.chain)
    waiting = {"gap", "chain_unknown", "from_the_future", "duplicate"}
    reasons = {reason for reason in gate.refused if reason not in waiting}
    return states, head, gate.store.lines("acme/notes", 0, 2**63, 100), reasons


def sent(scene: Scene, is_joined: bool) -> tuple[Gate, list[Delta]]:
    gate = Gate(**scene.gate)
    may = (Capability("acme", scene.actions, (), (), FOREVER_MS),)
    agent = gate.acme.agent("ann", capabilities=may)
    pen = gate.pen(agent, is_known=scene.is_known)
    deltas = scene.script.deltas(pen)
    scene.prepare(gate, pen, deltas)
    gate.refused.clear()
    gate.send(*((run_of(deltas).envelope,) if is_joined else deltas))
    if not scene.is_known:
        gate.knows(pen.node, pen.agent)
        records = (pen.agent.id, pen.node.id)
        gate._perform(gate.ingress.records_admitted(records, gate.now()))
    return gate, deltas


@pytest.mark.parametrize("name", SCENES)
def test_a_joined_run_has_the_same_outcome_as_its_separate_deltas(name: str) -> None:
    scene = SCENES[name]
    ends = [outcome(scene, *sent(scene, is_joined)[::-1]) for is_joined in (False, True)]
    assert ends[0] == ends[1]
    states = ends[0][0]
    assert isinstance(states, list)
    assert states.count((State.LIVE, True)) == scene.live


def test_a_valid_run_is_stored_in_one_write() -> None:
    gate, _ = sent(SCENES["nothing"], is_joined=True)
    writes = [w for o in gate.outputs for w in getattr(o, "writes", ())]
    assert [type(write) for write in writes] == [PutRun]


# Attacks that are specific to runs.


def altered(run: Joined, **changes: Any) -> bytes:
    return replace(run, _envelope=None, _ids=None, _headers=None, **changes).envelope


def fresh_gate(**options: Any) -> tuple[Gate, Pen]:
    gate = Gate(**options)
    return gate, gate.pen()


def test_a_forged_signature_in_a_run_blocks_only_that_delta_and_later_ones() -> None:
    gate, pen = fresh_gate()
    deltas = Script(is_batch=False).deltas(pen)
    run = run_of(deltas)
    signatures = (*run.signatures[:5], bytes(64), *run.signatures[6:])
    gate.send(altered(run, signatures=signatures))
    assert gate.admitted == [delta.id for delta in deltas[:5]]
    assert "forged_signature" in gate.refused
    assert gate.health < 1_000


def test_a_forged_batch_signature_blocks_the_whole_run() -> None:
    for steps, count in ((None, 0), (without("author's signature"), COUNT)):
        gate, pen = fresh_gate(**({"steps": steps} if steps else {}))
        gate.send(altered(run_of(Script().deltas(pen)), signatures=(bytes(64),)))
        assert len(gate.admitted) == count


@pytest.mark.parametrize("column", ["bodies", "stamps", "kinds"])
def test_a_run_with_a_modified_column_does_not_match_its_receipt(column: str) -> None:
    gate, pen = fresh_gate()
    run = run_of(Script().deltas(pen))
    values = list(getattr(run.columns, column))
    other = {"bodies": b"another", "stamps": run.columns.stamps[3] + 1, "kinds": Kind.LINK}
    values[3] = other[column]
    columns = run.columns._replace(**{column: tuple(values)})
    gate.send(altered(run, columns=columns))
    assert gate.admitted == []
    assert gate.refused == ["receipt_foreign"]


def test_a_run_with_another_runs_receipt_is_refused() -> None:
    for steps, count in ((None, 0), (without("receipt by writer"), COUNT)):
        gate, pen = fresh_gate(**({"steps": steps} if steps else {}))
        run, other = (run_of(Script().deltas(pen, name=name)) for name in ("one", "other"))
        gate.send(altered(run, receipt=other.receipt))
        assert len(gate.admitted) == count


def test_a_modified_run_under_a_stored_receipt_is_a_duplicate_and_changes_nothing() -> None:
    gate, pen = fresh_gate()
    run = run_of(Script().deltas(pen))
    gate.send(run.envelope)
    before = gate.store.lines("acme/notes", 0, 2**63, 100)
    lie = run.columns._replace(bodies=run.columns.bodies[::-1])
    gate.send(altered(run, columns=lie))
    assert gate.refused == ["duplicate"]
    assert gate.store.lines("acme/notes", 0, 2**63, 100) == before


def test_a_modified_run_does_not_block_the_real_run_with_the_same_receipt() -> None:
    gate, pen = fresh_gate()
    run = run_of(Script().deltas(pen))
    lie = run.columns._replace(bodies=run.columns.bodies[::-1])
    gate.send(altered(run, columns=lie))
    gate.send(run.envelope)
    assert gate.admitted == list(run.ids)


def test_a_local_run_that_partly_exceeds_the_quota_is_refused_entirely() -> None:
    gate = Gate(quota=QuotaConfig(namespace_entities_max=2))
    script = Script(kinds=lambda at: 4, first_stamp=(START_MS << 16) + 1)
    pen = gate.own_pen()
    run = replace(run_of(script.deltas(pen)), receipt=None, _envelope=None)
    gate.state_fresh()
    concluded = gate.submit_runs(run)
    assert concluded.admitted == ()
    assert concluded.refused[0].reason.code == "over_quota"
    assert gate.view.store.head(run.chain) is None


def test_a_deferred_run_still_pays_for_its_signatures() -> None:
    """Otherwise dating a run slightly ahead would get 64 signatures checked for the
    price of one.
    """
    gate = Gate(budget=BudgetConfig(verifications_per_second=4, burst_seconds=4))
    pen = gate.pen()
    soon = Script(count=40, is_batch=False, first_stamp=(START_MS + 100) << 16)
    gate.send(run_of(soon.deltas(pen)).envelope)
    assert gate.refused == ["from_the_future"]
    gate.now_us += 200_000
    gate._perform(gate.ingress.ticked(gate.now()))
    assert gate.refused == ["from_the_future", "over_budget"]
    assert not any(isinstance(output, Verify) for output in gate.outputs)


def test_a_deferred_run_is_admitted_after_its_senders_stream_closes() -> None:
    gate = Gate()
    pen = gate.pen()
    soon = Script(count=40, is_batch=False, first_stamp=(START_MS + 100) << 16)
    gate.send(run_of(soon.deltas(pen)).envelope)
    gate.view.sessions = lambda peer: False
    gate.now_us += 200_000
    gate._perform(gate.ingress.ticked(gate.now()))
    assert gate.refused == ["from_the_future"]
    assert len(gate.admitted) == 40
