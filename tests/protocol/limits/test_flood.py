"""A flood at most doubles the delay of honest work.

Junk at ten times its sender's budget is measured against an honest peer, and valid deltas against
another organisation's writes. One node takes the same virtual time for every event, in the order of
the real inbox, so the delays are the same on every machine.
"""

from __future__ import annotations

from collections import deque
from typing import Protocol

import pytest

from hive.node.runtime.driver import QUEUE_COUNT_MAX
from hive.protocol import events as ev
from hive.protocol.commands import Authored
from hive.protocol.discovery.messages import Find, encode_message
from hive.protocol.limits.rate_limits import BudgetConfig
from hive.protocol.messages import Deltas, Records
from hive.wire.clock import SECOND_US
from hive.wire.ids import DeltaId, PeerId
from simulations.peers.world.federation import Federation
from tests.protocol.peer_history import COMMONS, log, pen, tell
from tests.support.node.builders import make_inbox
from tests.support.protocol.peer_federation import EU, found
from tests.support.protocol.peer_world import LATENCY_US, Node, World

EVENT_US = 100
"""The time that one event takes. A flood of ten times the budget sends one every 50 µs."""
WRITES = 100
FLOOD_DELTAS = 2_000
TURN = ev.Unreachable(None, ev.Endpoint("", 0))
"""Marks the end of an event's processing time. Nothing else sends this event here."""


class Waiting(Protocol):
    """A queueing discipline."""

    def __len__(self) -> int: ...

    def put(self, event: ev.Event) -> None: ...

    def take(self) -> ev.Event | None: ...


class FirstCome:
    """First in, first out, under which the flood succeeds."""

    def __init__(self) -> None:
        self._events: deque[ev.Event] = deque()

    def __len__(self) -> int:
        return len(self._events)

    def put(self, event: ev.Event) -> None:
        self._events.append(event)

    def take(self) -> ev.Event | None:
        return self._events.popleft() if self._events else None


class BusyWorld(World):
    """A world in which one node's events take time."""

    def __init__(self, federation: Federation, inbox: Waiting) -> None:
        super().__init__(federation)
        self.busy: Node | None = None
        self.inbox = inbox
        self.waiting_max = 0
        self.arrived: dict[DeltaId, int] = {}
        self.delays_us: list[int] = []
        self.answered_at: dict[int, int] = {}
        self._is_working = False

    def _deliver(self, node: Node, event: ev.Event) -> None:
        if node is not self.busy:
            super()._deliver(node, event)
            return
        if event is TURN:
            self._is_working = False
            taken = self.inbox.take()
            assert taken is not None
            super()._deliver(node, taken)
        else:
            self.inbox.put(event)
            self.waiting_max = max(self.waiting_max, len(self.inbox))
        if len(self.inbox) and not self._is_working:
            self._is_working = True
            self._put(EVENT_US, node.peer.core.own.peer, TURN)

    def _perform_one(self, node: Node, effect: ev.Effect) -> None:
        """Also measures each delta's delay from its arrival at the busy node to its commit."""
        if isinstance(effect, ev.Admitted):
            for id in (id for run in effect.runs for id in run.ids):
                if node is not self.busy:
                    self.arrived.setdefault(id, self.now_us + LATENCY_US)
                elif id in self.arrived:
                    self.delays_us.append(self.now_us - self.arrived[id])
        elif isinstance(effect, ev.Reply):
            self.answered_at[effect.request] = self.now_us
        super()._perform_one(node, effect)


def flood(world: World, liar: PeerId, victim: PeerId, seconds: int) -> None:
    """Sends DHT finds at ten times the request budget."""
    per_second = 10 * BudgetConfig().requests_per_second
    for number in range(seconds * per_second):
        at_us = number * SECOND_US // per_second
        find = encode_message(Find(number, liar, 0))
        world._put(at_us, victim, ev.DatagramOpened(liar, ev.DISCOVERY, find))


def slowest_us(inbox: Waiting, *, is_flooded: bool) -> tuple[int, int]:
    """The 99th percentile of an honest writer's delays, and the longest queue."""
    world = BusyWorld(found("acme", "bell", "corp", threshold=1), inbox)
    agent = world.federation.orgs["corp"].agent("ann")
    victim, liar = world.add("acme", "acme-1", is_issuer=True), world.add("bell", "bell-1")
    honest = world.add("corp", "corp-1", agents=(agent,), is_issuer=True)
    world.join_all(victim, liar, honest)
    world.run(20)
    world.remember(honest, agent, "known before")
    world.run(1)
    world.busy = victim
    if is_flooded:
        flood(world, liar.peer.core.own.peer, victim.peer.core.own.peer, WRITES // 100)
    for number in range(WRITES):
        world.remember(honest, agent, f"write {number}")
        world.run(0.01)
    world.run(5)
    assert len(world.delays_us) == WRITES
    return sorted(world.delays_us)[WRITES * 99 // 100 - 1], world.waiting_max


@pytest.mark.slow
@pytest.mark.release
def test_junk_at_ten_times_its_budget_at_most_doubles_an_honest_peers_delay() -> None:
    quiet_us, _ = slowest_us(make_inbox(), is_flooded=False)
    flooded_us, waiting = slowest_us(make_inbox(), is_flooded=True)
    print(f"\np99 of an honest write: {quiet_us} us in quiet, {flooded_us} us under junk")
    assert flooded_us <= 2 * quiet_us
    assert waiting <= QUEUE_COUNT_MAX
    first_come_us, _ = slowest_us(FirstCome(), is_flooded=True)
    assert first_come_us > 10 * quiet_us, "in another order the flood would be felt"


def slowest_own_us(inbox: Waiting, flood_count: int) -> int:
    """The 99th percentile of write latency while one valid delta arrives per event time.

    Each delta causes several events, so they queue up. This checks the order in the inbox and in
    the peer; `hive bench flood` measures the cost of signatures and the disk.
    """
    world = BusyWorld(found("acme", "bell", threshold=1), inbox)
    acme, bell = world.federation.orgs.values()
    agent, eve = acme.agent("ann"), bell.agent("eve")
    victim = world.add("acme", "acme-1", agents=(agent,), is_issuer=True)
    flooder, writer = world.add("bell", "bell-1"), bell.node("bell-2", EU)
    world.join_all(victim, flooder)
    world.run(20)
    sender, now_ms = flooder.peer.core.own.peer, world.now(victim).wall_us // 1_000
    tell(world, victim, [Records((eve.to_bytes(), writer.to_bytes()))], sender)
    texts = map(str, range(flood_count))
    deltas = log(pen(world.federation, eve, writer), *texts, at_ms=now_ms, namespace=COMMONS)
    world.busy = victim
    for number, delta in enumerate(deltas):
        frame = ev.FrameReceived(sender, Deltas((delta.to_bytes(),)).to_body())
        world._put(number * EVENT_US, victim.peer.core.own.peer, frame)
    asked_at = {}
    for number in range(WRITES):
        asked_at[world.remember(victim, agent, f"write {number}")] = world.now_us
        world.run(FLOOD_DELTAS * EVENT_US / WRITES / SECOND_US)
    world.run(5)
    assert all(victim.store.delta(delta.id) for delta in deltas), "the flood was valid"
    assert all(isinstance(victim.answers[request], Authored) for request in asked_at)
    delays_us = sorted(world.answered_at[request] - at for request, at in asked_at.items())
    return delays_us[WRITES * 99 // 100 - 1]


@pytest.mark.slow
def test_valid_deltas_of_one_organisation_at_most_double_the_write_latency_of_another() -> None:
    quiet_us, flooded_us = (
        slowest_own_us(make_inbox(), 0),
        slowest_own_us(make_inbox(), FLOOD_DELTAS),
    )
    print(f"\np99 of an own write: {quiet_us} us in quiet, {flooded_us} us under valid deltas")
    assert flooded_us <= 2 * quiet_us
    first_come_us = slowest_own_us(FirstCome(), FLOOD_DELTAS)
    assert first_come_us > 10 * quiet_us, "in another order the flood would be felt"
