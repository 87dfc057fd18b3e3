"""Events that the driver handles inline in a caller's task, and its own wake-ups."""

import pytest
import trio
import trio.testing

from hive.node.runtime import driver as driver_module
from hive.protocol.events import MEMBERSHIP, DatagramOpened, Stored
from hive.protocol.machine import Ticked
from hive.protocol.peer import Peer
from simulations.benchmarks.federation.peers import realm_of
from simulations.benchmarks.fixtures.in_process_peer import InProcessPeer


@pytest.fixture
def driver():
    resident = InProcessPeer(realm_of(1), 0, "peer-0", issues=True)
    yield resident.driver

    async def close():
        resident.carrier.close()

    trio.run(close)


def test_an_exception_in_a_callers_task_stops_the_driver(driver, monkeypatch):
    async def main():
        async with trio.open_nursery() as nursery:
            nursery.cancel_scope.deadline = trio.current_time() + 60
            await nursery.start(driver.run)
            await trio.testing.wait_all_tasks_blocked()
            with monkeypatch.context() as patch:
                patch.setattr(Peer, "handle", lambda *_: 1 / 0)
                driver.post_and_run(lambda: driver.post(Stored(0)))
            returned.append(True)

    returned = []
    with pytest.raises(ExceptionGroup) as caught:
        trio.run(main)
    assert caught.group_contains(ZeroDivisionError)
    assert returned


def datagrams_before_a_due_tick(driver, monkeypatch, senders):
    """Queues one datagram for each of `senders`, and counts those handled before the timer."""
    handled = []
    has_ticked = trio.Event()

    def handle(peer, event, now):
        handled.append(type(event))
        if handled.count(Ticked) == 2:  # the driver starts with a tick of its own
            has_ticked.set()
        return []

    async def main():
        for sender in senders:
            driver.post(DatagramOpened(bytes([sender]) * 20, MEMBERSHIP, b"ack"))
        async with trio.open_nursery() as nursery:
            await nursery.start(driver.run)
            await has_ticked.wait()
            nursery.cancel_scope.cancel()

    monkeypatch.setattr(driver_module, "TICK_WAIT_US_MAX", 2**40)
    monkeypatch.setattr(Peer, "handle", handle)
    monkeypatch.setattr(Peer, "deadline", 0)
    trio.run(main)
    return handled[1:].index(Ticked)


def test_a_timer_waits_for_the_replies_that_are_already_queued(driver, monkeypatch):
    assert datagrams_before_a_due_tick(driver, monkeypatch, [*range(20)] * 5) == 100


def test_a_timer_does_not_wait_for_a_flood_of_datagrams(driver, monkeypatch):
    assert datagrams_before_a_due_tick(driver, monkeypatch, [1] * 1_000) < 600
