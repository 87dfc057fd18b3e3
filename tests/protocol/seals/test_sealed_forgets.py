"""A forget that a seal excludes: how replicas come to differ, and how they agree again.

A peer that learns of the revocation first cannot tell whether an honest node admitted the forget
earlier, or a thief and a dishonest node backdated it. So a forget cannot be irrevocable, the same
everywhere and unavailable to the thief all at once.

What holds instead: replicas differ only on the forget's target, no peer restores what it forgot, a
thief's later forget binds no peer that knows the revocation, and one more forget by a valid agent
makes all replicas equal.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import cache

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from hive.memory.deltas.delta import Delta
from hive.memory.deltas.log import State
from hive.protocol import events as ev
from hive.protocol.messages import Deltas, Records
from hive.wire.ids import DeltaId
from hive.wire.schema import Record
from simulations.peers.world.federation import Federation
from tests.protocol.peer_history import (
    AT_MS,
    HOUR_MS,
    PEERS,
    digest_of,
    log,
    observer,
    pen,
    revoked,
    tell,
)
from tests.support.protocol.peer_federation import EU, found
from tests.support.protocol.peer_world import Node

orders = settings(max_examples=60, deadline=None, suppress_health_check=list(HealthCheck))


@dataclass(frozen=True)
class Story:
    """Carl wrote a memory, and Eve forgot it in a delta beyond her seal. Ann may forget it too."""

    federation: Federation
    records: tuple[Record, ...]
    revocation: Record
    before: tuple[Record, ...]
    forget: Record
    second: Record
    target: Delta
    dated_back: Record

    @property
    def all(self) -> tuple[Record, ...]:
        """Everything but the second forget."""
        return (*self.records, *self.before, self.forget, self.revocation)


def told(*deltas: Delta) -> tuple[Record, ...]:
    return tuple(Deltas((delta.to_bytes(),)) for delta in deltas)


@cache
def story() -> Story:
    federation = found("acme", "bell", threshold=1)
    acme = federation.orgs["acme"]
    carl, eve, ann = (
        acme.agent(name, not_before_ms=AT_MS - HOUR_MS) for name in ("carl", "eve", "ann")
    )
    nodes = [acme.node(name, EU, AT_MS - HOUR_MS) for name in ("acme-1", "acme-2")]
    carls = log(pen(federation, carl, nodes[0]), "c1", "c2")
    eves = log(pen(federation, eve, nodes[0]), "e1", "e2")
    forget = pen(federation, eve, nodes[0]).forget(
        carls[0].id, after=eves[-1], admitted_at_ms=AT_MS
    )
    later = pen(federation, eve, nodes[1]).forget(
        carls[1].id, after=None, admitted_at_ms=AT_MS - HOUR_MS // 2
    )
    second = pen(federation, ann, nodes[1]).forget(carls[0].id, after=None, admitted_at_ms=AT_MS)
    return Story(
        federation=federation,
        records=tuple(Records((each.to_bytes(),)) for each in (carl, eve, ann, *nodes)),
        revocation=Records((revoked(acme, eve, *eves).to_bytes(),)),
        before=told(*carls, *eves),
        forget=told(forget)[0],
        second=told(second)[0],
        target=carls[0],
        dated_back=told(later)[0],
    )


def heard(messages: Sequence[Record]) -> Node:
    """An observer that received these one by one, then all of them twice more in another order."""
    world, node = observer(story().federation)
    for message in messages:
        tell(world, node, [message])
    for _ in range(2):
        tell(world, node, sorted(messages, key=lambda each: each.to_body()), PEERS[1])
    return node


def states(node: Node) -> dict[DeltaId, State]:
    return {
        line.id: line.state
        for name in node.store.namespaces()
        for line in node.store.summaries(name, 0, 2**64 - 1, 1_000)  # type: ignore[arg-type]
    }


@pytest.mark.slow
@orders
@given(messages=st.permutations(story().all))
def test_a_forget_beyond_a_seal_makes_replicas_differ_only_on_its_target(
    messages: list[Record],
) -> None:
    first, other = states(heard(story().all)), states(heard(messages))
    target = story().target.id
    assert first.pop(target) is State.FORGOTTEN
    assert other.pop(target) in (State.LIVE, State.FORGOTTEN)
    assert first == other


@pytest.mark.slow
@orders
@given(messages=st.permutations((*story().all, story().second)))
def test_a_second_forget_by_a_valid_agent_makes_all_replicas_equal(
    messages: list[Record],
) -> None:
    in_order = heard([*story().all, story().second])
    assert states(in_order)[story().target.id] is State.FORGOTTEN
    assert digest_of(heard(messages)) == digest_of(in_order)


def test_a_forgotten_memory_returns_neither_with_the_seal_nor_after_a_restart() -> None:
    node, target = heard(story().all), story().target
    other, _ = observer(story().federation)
    restarted = other.add_observer(store=node.store, boot=2)
    other.run(0.001)
    for peer in PEERS:
        other._put(0, restarted.peer.core.own.peer, ev.StreamOpened(peer))
    tell(other, restarted, told(target))
    held = restarted.store.delta(target.id)
    assert held is not None
    assert (held.state, held.delta.body) == (State.FORGOTTEN, b"")


def test_a_backdated_forget_has_no_effect_on_a_peer_that_knows_the_revocation() -> None:
    """As a control, the same forget takes effect on a peer without the revocation."""
    for is_warned in (True, False):
        world, node = observer(story().federation)
        tell(world, node, [*story().records, *story().before])
        tell(world, node, [story().revocation] if is_warned else [])
        tell(world, node, [story().dated_back])
        found = [state for state in states(node).values() if state is State.FORGOTTEN]
        assert len(found) == (0 if is_warned else 1)
