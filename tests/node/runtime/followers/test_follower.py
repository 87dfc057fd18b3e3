"""The loop that all followers of the store share."""

import pytest
import trio
import trio.testing

from hive.errors import StoreError
from hive.node.concurrency.waiting import delays_s
from hive.node.runtime.followers import follower
from hive.node.runtime.followers.follower import Followers, StoreFollower
from hive.protocol.ports import DropBody, Truncate
from hive.store.memory_store import MemoryStore
from tests.docs.docs_pages import ROOT, blocks
from tests.support.store.store_deltas import chain_of, put


class Rows(StoreFollower):
    """Holds the numbers of the rows that have a body. `gate` pauses a step after its read."""

    def __init__(self, store):
        super().__init__(store)
        self.held, self.errors, self.scrubbed = set(), [], None
        self.is_open, self.is_wanted, self.refusal_count, self.gate = False, True, 0, None

    is_open = False

    async def _open(self):
        self.is_open = True

    async def _add(self):
        batch = self._reader.rows_after(self.row, 2)
        if self.gate is not None:
            await self.gate.wait()
        self.held |= {each.row for each in batch if each.delta.body}
        self.row = batch[-1].row

    async def _erase(self, rows):
        if self.refusal_count:
            self.refusal_count -= 1
            raise StoreError("the disk is full")
        self.held -= set(rows)

    async def _scrub(self):
        self.scrubbed = set(self.held)

    def _is_needed(self):
        return self.is_wanted

    def _failed(self, error):
        self.errors.append(str(error))
        return delays_s(5, 20)


@pytest.fixture
def store():
    made = MemoryStore()
    made.apply(put(chain_of(5)))
    return made


def erase(store, *rows):
    store.apply([DropBody(store.rows_after(row - 1, 1)[0].delta.id) for row in rows])
    return rows


def in_background(rows, scenario):
    async def main():
        async with trio.open_nursery() as nursery:
            nursery.start_soon(rows.follow)
            await scenario()
            nursery.cancel_scope.cancel()

    trio.run(main, clock=trio.testing.MockClock(autojump_threshold=0))


def test_a_row_that_is_erased_while_it_is_being_added_is_removed(store):
    rows = Rows(store)

    async def main():
        rows.gate = trio.Event()
        async with trio.open_nursery() as nursery:
            nursery.start_soon(rows.catch_up)
            await trio.testing.wait_all_tasks_blocked()
            rows.store_changed(erase(store, 1))
            nursery.start_soon(rows.apply_erasures)
            await trio.testing.wait_all_tasks_blocked()
            rows.gate.set()

    trio.run(main)
    assert rows.held == {2, 3, 4, 5}


def test_a_failed_erasure_is_logged_and_retried_without_another_commit(store):
    rows = Rows(store)

    async def scenario():
        await rows.catch_up()
        rows.refusal_count = 2
        rows.store_changed(erase(store, 2))
        await trio.sleep(60)

    in_background(rows, scenario)
    assert (rows.held, rows.errors) == ({1, 3, 4, 5}, ["the disk is full"] * 2)


def test_an_overflow_of_the_erasure_queue_loses_no_erasure(store, monkeypatch):
    monkeypatch.setattr(follower, "ERASED_ROWS_MAX", 2)
    monkeypatch.setattr(follower, "ERASED_ROWS", 2)
    rows = Rows(store)
    trio.run(rows.catch_up)
    rows.store_changed(erase(store, 1, 3, 4))
    trio.run(rows.catch_up)
    assert rows.held == {2, 5}


def test_a_follower_that_is_not_needed_stays_closed_and_applies_erasures_later(store):
    rows = Rows(store)
    rows.held, rows.row, rows.is_wanted = {1, 2}, 2, False

    async def scenario():
        rows.store_changed(erase(store, 1))
        await trio.sleep(60)
        assert not rows.is_open
        await rows.catch_up()

    in_background(rows, scenario)
    assert rows.held == {2, 3, 4, 5}


@pytest.mark.parametrize(
    ("cause", "pause_s"), [("erasure", 0), ("start", 0), ("commit", follower.CLOSED_PAUSE_S)]
)
def test_a_closed_follower_delays_only_commits_that_erase_nothing(store, cause, pause_s):
    rows = Rows(store)
    rows.is_wanted = False

    async def scenario():
        rows.store_changed(())
        await trio.sleep(rows.gather_s + 0.1)
        rows.is_wanted = True
        if cause == "start":
            rows._changed.set()
        else:
            rows.store_changed(erase(store, 1) if cause == "erasure" else ())
        await trio.sleep(pause_s + rows.gather_s - 0.2)
        assert not rows.is_open
        await trio.sleep(0.3)
        assert rows.row == 5

    in_background(rows, scenario)


def test_a_scrub_reaches_every_local_follower_and_finds_unreported_erasures(store):
    first, second, remote = all_three = Rows(store), Rows(store), Rows(store)
    remote.is_local = False
    for each in all_three:
        trio.run(each.catch_up)
    erase(store, 5)
    trio.run(Followers(*all_three).scrub)
    assert (first.scrubbed, second.scrubbed, remote.scrubbed) == ({1, 2, 3, 4}, {1, 2, 3, 4}, None)


def test_the_example_follower_in_the_docs_handles_erased_and_truncated_rows(store):
    page = blocks(ROOT / "docs/internals/contributing.md", "py")
    (code,) = (code for _, code in page if "StoreFollower" in code)
    exec(code, names := {})
    store.apply([Truncate(store.rows_after(0, 1)[0].delta.header.chain, 3)])
    sizes = names["BodySizes"](store, log=None)

    async def main():
        with trio.fail_after(60):
            await sizes.catch_up()
            assert (sorted(sizes.sizes), sizes.row) == ([1, 2, 3], 5)
            sizes.store_changed(erase(store, 2))
            await sizes.catch_up()
            assert sorted(sizes.sizes) == [1, 3]

    trio.run(main)
