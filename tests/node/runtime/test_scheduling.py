from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

import pytest
import trio
import trio.testing

from hive.errors import HiveError
from hive.node import clocks
from hive.node.runtime.scheduling import (
    BETWEEN_US,
    BETWEEN_US_MAX,
    PAUSE_US_MAX,
    Scheduler,
)
from hive.protocol.commands import AdmitRecords
from hive.protocol.events import FrameReceived
from hive.protocol.machine import Ticked
from hive.protocol.ports import Write
from hive.wire.ids import PeerId
from simulations.benchmarks.federation.peers import realm_of
from simulations.benchmarks.fixtures.in_process_peer import InProcessPeer
from tests.node.runtime.helpers import FRAMES_COUNT, HeldClock


def test_frames_are_paced_but_not_starved_during_a_local_request(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    realm = realm_of(1)
    resident = InProcessPeer(realm, 0, "peer-0", issues=True)
    driver, clock = resident.driver, HeldClock()
    monkeypatch.setattr(clocks, "read", clock.read)
    told: list[Callable[[], None]] = []

    def hold(writes: Sequence[Write], done: Callable[[HiveError | None], None]) -> None:
        told.append(partial(done, None))

    monkeypatch.setattr(driver.store, "submit", hold)

    async def left_after(moved_us: int) -> int:
        clock.move(moved_us)
        driver.post(Ticked())
        await trio.testing.wait_all_tasks_blocked()
        return len(driver.inbox)

    async def main() -> None:
        async with trio.open_nursery() as nursery:
            await nursery.start(driver.run)
            nursery.start_soon(driver.ask, AdmitRecords(realm.records[:3]))
            await trio.testing.wait_all_tasks_blocked()
            for number in range(FRAMES_COUNT):
                driver.post(FrameReceived(PeerId(number.to_bytes(20, "big")), b"junk"))
            assert await left_after(0) == FRAMES_COUNT - 1
            assert await left_after(0) == FRAMES_COUNT - 1
            assert await left_after(PAUSE_US_MAX) == FRAMES_COUNT - 2
            told.pop()()
            await trio.testing.wait_all_tasks_blocked()
            assert await left_after(BETWEEN_US_MAX) == 0, "nobody waits any more"
            nursery.cancel_scope.cancel()
        resident.carrier.close()

    trio.run(main)


@pytest.mark.parametrize(
    ("took_us", "kept_us"), [(100, BETWEEN_US), (4_000, 12_000), (10**6, BETWEEN_US_MAX)]
)
def test_a_slower_request_keeps_frames_paused_longer_after_its_reply(
    took_us: int, kept_us: int
) -> None:
    precedence = Scheduler()
    precedence.begin()
    precedence.took_frame(2**20, took_us, flow=(b"", b""), is_behind=False)
    precedence.end(0, took_us)
    assert frames_at_us(precedence) == took_us + kept_us


def test_a_lagging_index_lengthens_the_pause_after_bulk_frames_only() -> None:
    def pause_us(size: int, is_behind: bool) -> int:
        precedence = Scheduler()
        precedence.begin()
        precedence.took_frame(size, 0, is_behind=is_behind, flow=(b"", b""))
        return frames_at_us(precedence)

    assert pause_us(10_000, is_behind=True) == 4 * pause_us(10_000, is_behind=False)
    assert pause_us(5_000, is_behind=True) == pause_us(5_000, is_behind=False)


def frames_at_us(scheduler):
    """The monotonic time at which the last pause ends."""
    return max(map(scheduler.resumes_at_us, scheduler._pauses), default=0)
