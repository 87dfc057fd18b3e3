"""What is given to a peer travels joined where it may, in the order of its chains."""

from __future__ import annotations

from dataclasses import replace

from hive.memory.delta import Delta
from hive.memory.log import Held, State
from hive.memory.run import joined, parse_run_untrusted
from hive.protocol.reconciliation.config import ReconciliationConfig
from hive.protocol.reconciliation.parcel import Parcel
from simulations.benchmarks.fixtures.federation import DeltaWriter, staffed


def written(agent: str, count: int, together: int = 64) -> list[Delta]:
    realm, _ = staffed(2, 1)
    return list(DeltaWriter(realm, agent, "node-0").write(count, together))


def given(deltas: list[Delta], allowance: int = 1 << 30) -> tuple[list[int], list[Delta], Parcel]:
    """How many deltas each envelope held, all deltas in order, and the parcel."""
    parcel = Parcel(ReconciliationConfig(), allowance)
    for number, delta in enumerate(deltas):
        if not parcel.add(Held(number, delta, State.LIVE)):
            break
    runs = [parse_run_untrusted(one) for message in parcel.close() for one in message.envelopes]
    return [run.count for run in runs], [delta for run in runs for delta in run.deltas], parcel


def test_what_was_signed_and_admitted_as_one_is_given_as_one() -> None:
    deltas = written("agent-0", 130)
    counts, out, parcel = given(deltas)
    assert counts == [64, 64, 2]
    assert out == deltas
    assert parcel.counts == {"bench/notes": 130}
    assert parcel.bytes_used < sum(len(delta.to_bytes()) for delta in deltas) // 2


def test_chains_that_come_interleaved_are_joined_apart() -> None:
    one, other = written("agent-0", 16), written("agent-1", 16)
    counts, out, _ = given([delta for pair in zip(one, other, strict=True) for delta in pair])
    assert counts == [16, 16]
    assert out == [*one, *other]


def test_signed_one_by_one_under_one_receipt_is_joined_too() -> None:
    deltas = written("agent-0", 8, together=1)
    counts, out, _ = given(deltas)
    assert counts == [8]
    assert out == deltas


def test_what_lacks_a_part_is_given_delta_by_delta_and_in_order() -> None:
    deltas = written("agent-0", 8)
    bare = replace(deltas[3], body=b"")
    for some in (deltas[2:], deltas[:5], [*deltas[:3], bare, *deltas[4:]]):
        counts, out, _ = given(some)
        assert counts == [1] * len(some)
        assert out == some


def test_an_allowance_ends_a_parcel_behind_a_whole_run() -> None:
    deltas = written("agent-0", 192)
    counts, out, parcel = given(deltas, allowance=1_000)
    assert counts == [64]
    assert out == deltas[:64]
    assert parcel.counts == {"bench/notes": 64}


def test_a_delta_whose_header_went_with_its_body_is_left_to_others() -> None:
    """So it comes out of a run that is kept as one, once the disk changed a body in it."""
    deltas = written("agent-0", 8)
    run = joined(deltas)
    assert run is not None
    bodies = list(run.columns.bodies)
    bodies[3] = bodies[3][:-1] + bytes((bodies[3][-1] ^ 1,))
    changed = replace(run, columns=run.columns._replace(bodies=tuple(bodies)), _headers=None)
    assert changed.deltas[3].header != deltas[3].header
    _, out, _ = given(list(changed.deltas))
    assert out == [*deltas[:3], *deltas[4:]]
