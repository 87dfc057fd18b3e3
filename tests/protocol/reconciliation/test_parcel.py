"""Served deltas are joined into runs where possible, and stay in log order."""

from __future__ import annotations

from dataclasses import replace

from hive.memory.deltas.delta import Delta
from hive.memory.deltas.log import Held, State
from hive.memory.deltas.run import joined
from hive.protocol.reconciliation.parcel import Parcel
from hive.protocol.settings.reconciliation import ReconciliationConfig
from simulations.benchmarks.fixtures.federation import DeltaWriter, staffed
from tests.support.protocol.runs import parse_run_untrusted


def written(agent: str, count: int, together: int = 64) -> list[Delta]:
    realm, _ = staffed(2, 1)
    return list(DeltaWriter(realm, agent, "node-0").write(count, together))


def given(deltas: list[Delta], allowance: int = 1 << 30) -> tuple[list[int], list[Delta], Parcel]:
    """Packs the deltas. Returns the count per envelope, the unpacked deltas and the parcel."""
    parcel = Parcel(ReconciliationConfig(), allowance, org_of=lambda header: b"")
    for number, delta in enumerate(deltas):
        if not parcel.add(Held(number, delta, State.LIVE)):
            break
    runs = [parse_run_untrusted(one) for message in parcel.close() for one in message.envelopes]
    return [run.count for run in runs], [delta for run in runs for delta in run.deltas], parcel


def test_deltas_with_one_signature_and_receipt_are_sent_as_one_run() -> None:
    deltas = written("agent-0", 130)
    counts, out, parcel = given(deltas)
    assert counts == [64, 64, 2]
    assert out == deltas
    assert parcel.counts == {"bench/notes": 130}
    assert parcel.bytes_used < sum(len(delta.to_bytes()) for delta in deltas) // 2


def test_interleaved_logs_are_joined_separately() -> None:
    one, other = written("agent-0", 16), written("agent-1", 16)
    counts, out, _ = given([delta for pair in zip(one, other, strict=True) for delta in pair])
    assert counts == [16, 16]
    assert out == [*one, *other]


def test_separately_signed_deltas_with_one_receipt_are_joined() -> None:
    deltas = written("agent-0", 8, together=1)
    counts, out, _ = given(deltas)
    assert counts == [8]
    assert out == deltas


def test_an_incomplete_run_is_sent_as_single_deltas_in_order() -> None:
    deltas = written("agent-0", 8)
    bare = replace(deltas[3], body=b"")
    for some in (deltas[2:], deltas[:5], [*deltas[:3], bare, *deltas[4:]]):
        counts, out, _ = given(some)
        assert counts == [1] * len(some)
        assert out == some


def test_the_byte_limit_ends_a_parcel_after_a_complete_run() -> None:
    deltas = written("agent-0", 192)
    counts, out, parcel = given(deltas, allowance=1_000)
    assert counts == [64]
    assert out == deltas[:64]
    assert parcel.counts == {"bench/notes": 64}


def test_a_delta_with_a_corrupt_header_is_skipped() -> None:
    """A stored run derives its headers from its bodies, so a corrupt body corrupts its header."""
    deltas = written("agent-0", 8)
    run = joined(deltas)
    assert run is not None
    bodies = list(run.columns.bodies)
    bodies[3] = bodies[3][:-1] + bytes((bodies[3][-1] ^ 1,))
    changed = replace(run, columns=run.columns._replace(bodies=tuple(bodies)), _headers=None)
    assert changed.deltas[3].header != deltas[3].header
    _, out, _ = given(list(changed.deltas))
    assert out == [*deltas[:3], *deltas[4:]]
