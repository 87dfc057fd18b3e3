from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from hive.transport.datagrams.events import ContactRetired
from hive.transport.datagrams.replay import WINDOW_COUNT, ReplayWindow
from hive.wire.clock import SECOND_US
from tests.transport.datagrams.attacks_helpers import met, recorded_session, replay


def test_replayed_datagrams_are_dropped() -> None:
    world, alice, bob = met()
    recorded = recorded_session(world, alice, bob)
    replay(world, recorded, alice, bob)
    assert len(alice.heard) == len(bob.heard) == 30


def test_replays_succeed_if_the_replay_window_is_disabled(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(ReplayWindow, "is_new", lambda self, counter: True)
    world, alice, bob = met()
    recorded = recorded_session(world, alice, bob)
    replay(world, recorded, alice, bob)
    assert len(alice.heard) == len(bob.heard) == 60


@pytest.mark.parametrize("who", ["alice", "bob", "both"])
@pytest.mark.parametrize("meets_again", [False, True])
def test_replays_are_dropped_after_a_restart(who: str, meets_again: bool) -> None:
    """Threat (network attacker): Replay, also after a restart.
    Defence: Boot numbers, counters, a replay window, fresh challenges.
    """
    world, alice, bob = met()
    recorded = recorded_session(world, alice, bob)
    world.run(30 * SECOND_US)
    for host in (alice, bob):
        if who in (host.name, "both"):
            host.start(2)
    if meets_again:
        alice.dial(bob)
        world.deliver()
    replay(world, recorded, alice, bob)
    world.run(20 * SECOND_US)
    assert len(alice.heard) == len(bob.heard) == 30


def test_replays_are_dropped_after_a_contact_is_removed_and_reconnects() -> None:
    world, alice, bob = met()
    recorded = recorded_session(world, alice, bob)
    bob.handle(ContactRetired(alice.peer_id))
    alice.dial(bob)
    world.deliver()
    replay(world, recorded, alice, bob)
    alice.say(bob, b"new")
    world.deliver()
    assert bob.heard[30:] == [b"new"]


@given(st.lists(st.integers(0, 3_000), max_size=300), st.integers(0, 2_000))
def test_the_replay_window_never_accepts_a_counter_twice(counters: list[int], floor: int) -> None:
    window, accepted = ReplayWindow(floor), set()
    for counter in counters:
        highest = max(accepted, default=floor)
        expected = counter > floor and counter not in accepted and highest - counter < WINDOW_COUNT
        assert window.is_new(counter) == expected
        if expected:
            window.mark(counter)
            accepted.add(counter)
