"""Checks that a livelock or a message storm ends a run with a violation.

The tests use a component whose deadline never clears, a peer that amplifies messages, and the clock
and link faults that once caused a real storm.
"""

from __future__ import annotations

from typing import Any

import pytest

from hive.protocol import events as ev
from hive.protocol.component import Component
from hive.protocol.core import Effects
from hive.protocol.peer import Peer
from hive.wire.clock import SECOND_US, MonotonicUs, Now
from simulations.engine.link_faults import Duplicate
from simulations.peers.faults.catalogue import ClockFault, NetworkFault
from simulations.peers.world import livelock
from simulations.peers.world.events import Alarm
from simulations.peers.world.livelock import EVENT_COUNT_MAX, WAKES_MAX, StormDetector, StormError
from simulations.sweeps.scenario import parse
from simulations.sweeps.trial import Case, Trial, case_of

pytestmark = pytest.mark.slow

SMALL = """
[world]
nodes = 3
orgs = ["acme", "bell"]
root_holders = 16
[phases]
warm_s = 4
inject_s = 12
converge_s = 60
[users]
writes = 4
"""
TICK = Alarm(1)
DOUBLED = Duplicate(rate_ppm=1_000_000, delay_us=50_000)
BACK_US = -72 * SECOND_US


def small() -> Case:
    return case_of(parse(SMALL, "small"), 1)


class Unclearing(Component):
    """A component whose deadline is always due."""

    @property
    def deadline(self) -> MonotonicUs | None:
        return MonotonicUs(0)

    def ticked(self, now: Now) -> Effects:
        return []


def make_unclearing(*parts: Any, **more: Any) -> Peer:
    peer = Peer(*parts, **more)
    peer.add(Unclearing(peer.core))
    return peer


class Answering(Peer):
    """Answers every datagram with two."""

    def handle(self, event: ev.Event, now: Now) -> Effects:
        effects = super().handle(event, now)
        if isinstance(event, ev.DatagramOpened):
            effects += [ev.SendDatagram(event.sender, 99, b"and you?")] * 2
        return effects


def test_a_deadline_that_no_tick_clears_is_a_finding_that_names_its_machine() -> None:
    outcome = Trial(small(), make=make_unclearing).run()
    assert [each.promise for each in outcome.violations] == ["P13"]
    assert outcome.violations[0].text.endswith("times at one instant, for Unclearing")
    assert outcome.converged_us is None
    assert outcome.virtual_us < SECOND_US


def test_message_amplification_is_a_finding(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(livelock, "EVENT_COUNT_MAX", 3_000)
    outcome = Trial(small(), make=Answering).run()
    assert [each.promise for each in outcome.violations] == ["P13"]
    assert "within a second, most of them Datagram" in outcome.violations[0].text


def test_the_event_limit_applies_to_each_second() -> None:
    watch = StormDetector(7)
    for second in range(2):
        for _ in range(EVENT_COUNT_MAX):
            watch.happens(TICK, second * SECOND_US)
    with pytest.raises(StormError) as storm:
        watch.happens(TICK, SECOND_US + 1)
    assert storm.value.number == 7


def test_the_wake_limit_applies_to_each_instant() -> None:
    watch, peer = StormDetector(0), object()
    for instant in range(3):
        for _ in range(WAKES_MAX):
            watch.wakes(peer, instant, 0)


def test_a_clock_set_back_under_duplication_raises_no_storm() -> None:
    """That node finds every record invalid, and refuses known peers that keep sending to it."""
    case = small()
    faults = (
        NetworkFault(name="duplication", at_us=0, for_us=16 * SECOND_US, disturbance=DOUBLED),
        ClockFault(
            name="clock jump", at_us=5 * SECOND_US, for_us=9 * SECOND_US, node=2, jump_us=BACK_US
        ),
    )
    outcome = Trial(Case(scenario=case.scenario, seed=1, faults=faults, deeds=case.deeds)).run()
    assert outcome.violations == ()
    assert outcome.sometimes["dropped: refused"] > 0
    assert outcome.event_count < 6_000
