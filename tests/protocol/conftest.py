"""Checks in the protocol's tests that no component changes its deadline without registering it."""

import pytest

from hive.protocol.peer import Peer
from hive.wire.clock import MILLISECOND_US


@pytest.fixture(autouse=True)
def timers_are_registered(request, monkeypatch):
    """Polling every deadline is slow, so the long tests are left to the simulator's checks."""
    missed = set()
    handle = Peer.handle

    def handle_and_poll(peer, event, now):
        effects = handle(peer, event, now)
        _ = peer.deadline  # as a driver does; this notices changes of shared state
        for component in peer.components:
            if (deadline := component.deadline) is not None:
                due_us = max(deadline, now.monotonic_us) + MILLISECOND_US
                if component not in peer.core.timers.due(due_us):
                    missed.add((type(component).__name__, type(event).__name__))
        return effects

    if not request.node.get_closest_marker("slow"):
        monkeypatch.setattr(Peer, "handle", handle_and_poll)
    yield
    assert not missed, "these components need `reschedule` in these events"
