"""The driver's loop leaves time for local commands.

The tests run the real peer and driver. The clock advances on each reading, as if every event took a
millisecond.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from itertools import pairwise

import pytest
import trio
import trio.testing

from hive.errors import HiveError
from hive.node import clocks
from hive.node.runtime.driver import QUEUE_BYTES_MAX, QUEUE_COUNT_MAX, SLICE_COUNT_MAX
from hive.protocol.commands import AdmitRecords
from hive.protocol.events import (
    MEMBERSHIP,
    Asked,
    DatagramOpened,
    Effect,
    Event,
    FrameReceived,
    Stored,
)
from hive.protocol.machine import Token
from hive.protocol.peer import Peer
from hive.protocol.ports import Write
from hive.wire.clock import MILLISECOND_US, MonotonicUs, Now
from hive.wire.ids import PeerId
from simulations.benchmarks.federation.peers import realm_of
from simulations.benchmarks.fixtures.in_process_peer import InProcessPeer
from tests.node.runtime.helpers import FRAMES_COUNT, HeldClock
from tests.support.node.node_world import run, until


class SlowClock:
    """Each reading is a millisecond after the one before."""

    def __init__(self) -> None:
        self.now = clocks.read()

    def read(self) -> Now:
        later = MonotonicUs(self.now.monotonic_us + MILLISECOND_US)
        self.now = Now(later, self.now.wall_us)
        return self.now


def test_a_command_waits_a_bounded_time_however_many_frames_are_queued(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    resident = InProcessPeer(realm_of(1), 0, "peer-0", issues=True)
    monkeypatch.setattr(clocks, "read", SlowClock().read)

    async def main() -> None:
        driver = resident.driver
        async with trio.open_nursery() as nursery:
            await nursery.start(driver.run)
            await trio.testing.wait_all_tasks_blocked()
            for number in range(FRAMES_COUNT):
                sender = PeerId(number.to_bytes(20, "big"))
                driver.post(FrameReceived(sender, b"junk"))
            left = []
            while len(driver.inbox):
                left.append(len(driver.inbox))
                await trio.lowlevel.checkpoint()
            taken = [before - after for before, after in pairwise(left)]
            assert max(taken) <= 2
            nursery.cancel_scope.cancel()
        resident.carrier.close()

    trio.run(main)


@pytest.mark.parametrize(("has_caller", "most"), [(False, SLICE_COUNT_MAX * 2), (True, 2)])
def test_a_busy_driver_handles_more_events_per_turn_unless_a_client_waits(
    monkeypatch, has_caller, most
):
    realm = realm_of(1)
    resident = InProcessPeer(realm, 0, "peer-0", issues=True)
    driver, clock = resident.driver, HeldClock()
    monkeypatch.setattr(clocks, "read", clock.read)
    monkeypatch.setattr(driver.store, "submit", lambda writes, done: None)

    def take_a_millisecond(peer, event, now):
        clock.move(MILLISECOND_US)
        return []

    async def main():
        async with trio.open_nursery() as nursery:
            await nursery.start(driver.run)
            if has_caller:
                nursery.start_soon(driver.ask, AdmitRecords(realm.records[:3]))
            await trio.testing.wait_all_tasks_blocked()
            monkeypatch.setattr(Peer, "handle", take_a_millisecond)
            for _ in range(100):
                driver.post(DatagramOpened(PeerId(bytes(20)), MEMBERSHIP, b"junk"))
            left = []
            while len(driver.inbox):
                left.append(len(driver.inbox))
                clock.move(100 * MILLISECOND_US)  # the time that other tasks take
                await trio.lowlevel.checkpoint()
            assert max(before - after for before, after in pairwise(left)) == most
            nursery.cancel_scope.cancel()
        resident.carrier.close()

    trio.run(main)


def test_backpressure_stops_a_flooding_stream_but_not_a_quiet_one() -> None:
    resident = InProcessPeer(realm_of(1), 0, "peer-0", issues=True)
    driver = resident.driver
    flooder, honest = PeerId(b"f" * 20), PeerId(b"h" * 20)
    read_on: list[PeerId] = []

    async def read(sender: PeerId) -> None:
        await driver.has_room(sender)
        read_on.append(sender)

    async def main() -> None:
        for _ in range(2 * QUEUE_COUNT_MAX):
            driver.post(FrameReceived(flooder, b"junk"))
        driver.post(FrameReceived(honest, b"junk"))
        async with trio.open_nursery() as nursery:
            nursery.start_soon(read, flooder)
            nursery.start_soon(read, honest)
            await trio.testing.wait_all_tasks_blocked()
            assert not read_on, "what both sent waits"
            await nursery.start(driver.run)
            while honest not in read_on:
                await trio.lowlevel.checkpoint()
            assert read_on == [honest]
            assert len(driver.inbox) > QUEUE_COUNT_MAX
            nursery.cancel_scope.cancel()
        resident.carrier.close()

    trio.run(main)


def test_handling_events_inline_resumes_the_readers_whose_frames_were_handled() -> None:
    """Otherwise they would wait for the loop, which sleeps until its next timer."""
    resident = InProcessPeer(realm_of(1), 0, "peer-0", issues=True)
    driver, sender = resident.driver, PeerId(b"f" * 20)
    read_on: list[PeerId] = []

    async def read() -> None:
        await driver.has_room(sender)
        read_on.append(sender)

    async def main() -> None:
        async with trio.open_nursery() as nursery:
            await nursery.start(driver.run)
            await trio.testing.wait_all_tasks_blocked()
            driver.inbox.put(FrameReceived(sender, bytes(QUEUE_BYTES_MAX + 1)))
            nursery.start_soon(read)
            await trio.testing.wait_all_tasks_blocked()
            assert not read_on
            driver.post_and_run(lambda: None)
            await trio.testing.wait_all_tasks_blocked()
            assert read_on == [sender]
            nursery.cancel_scope.cancel()
        resident.carrier.close()

    trio.run(main, clock=trio.testing.MockClock())  # it stands still, so no timer wakes the loop


class Flawed:
    """A peer with a bug: some events raise an unexpected exception."""

    def __init__(self, peer: Peer) -> None:
        self._peer = peer

    def __getattr__(self, name: str) -> object:
        return getattr(self._peer, name)

    def handle(self, event: Event, now: Now) -> Sequence[Effect]:
        if isinstance(event, FrameReceived | Asked | Stored):
            raise IndexError("a defect")
        return self._peer.handle(event, now)


def test_an_exception_caused_by_a_peer_or_caller_drops_only_that_event() -> None:
    """Threat (malicious peer): Triggering a bug.
    Defence: The message is dropped, logged and counted.
    """
    realm = realm_of(1)
    resident = InProcessPeer(realm, 0, "peer-0", issues=True)
    driver = resident.driver
    driver.peer = Flawed(resident.peer)  # type: ignore[assignment]

    async def main() -> None:
        try:
            async with trio.open_nursery() as nursery:
                await nursery.start(driver.run)
                driver.post(FrameReceived(PeerId(b"p" * 20), b"poison"))
                with pytest.raises(HiveError, match="IndexError"):
                    await driver.ask(AdmitRecords(realm.records[:3]))
                # The request goes first, and its time slice can end before the frame is handled.
                await until(lambda: driver.metrics.counts["events_failed"] == 2, "both failures")
                driver.post(Stored(Token(1)))
                await trio.sleep_forever()
        finally:
            resident.carrier.close()

    with pytest.raises(IndexError, match="a defect"):
        run(main)


def test_wait_for_writes_also_waits_for_the_writes_of_cancelled_requests(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    realm = realm_of(1)
    resident = InProcessPeer(realm, 0, "peer-0", issues=True)
    driver = resident.driver
    told: list[Callable[[], None]] = []

    def hold(writes: Sequence[Write], done: Callable[[HiveError | None], None]) -> None:
        told.append(partial(done, None))

    monkeypatch.setattr(driver.store, "submit", hold)

    async def main() -> None:
        settled = trio.Event()

        async def settle() -> None:
            await driver.wait_for_writes()
            settled.set()

        async with trio.open_nursery() as nursery:
            await nursery.start(driver.run)
            async with trio.open_nursery() as asking:
                asking.start_soon(driver.ask, AdmitRecords(realm.records[:3]))
                await trio.testing.wait_all_tasks_blocked()
                nursery.start_soon(settle)
                await trio.testing.wait_all_tasks_blocked()
                asking.cancel_scope.cancel()
            await trio.testing.wait_all_tasks_blocked()
            assert not settled.is_set()
            while told:
                told.pop()()
                await trio.testing.wait_all_tasks_blocked()
            assert settled.is_set()
            nursery.cancel_scope.cancel()
        resident.carrier.close()

    trio.run(main)
