from functools import partial
from unittest.mock import Mock

import pytest
import trio.testing

from hive.node.runtime import group_commit
from hive.node.runtime.group_commit import GROUP_SIZE_MAX, HOLD_US_MAX, GroupCommit
from tests.support.store.row_counts import counting_rows


def test_a_group_is_bounded_in_time_and_size():
    store = Mock()
    commits = GroupCommit(store, Mock())
    submit = partial(commits.submit, (), Mock())
    submit(0)
    assert commits.release_if_due(0, has_backlog=True, hold_us=HOLD_US_MAX) == HOLD_US_MAX
    assert commits.release_if_due(0, has_backlog=False, hold_us=HOLD_US_MAX) is None
    submit(0)
    submit(HOLD_US_MAX)
    assert commits.release_if_due(HOLD_US_MAX, has_backlog=True, hold_us=HOLD_US_MAX) is None
    for _ in range(GROUP_SIZE_MAX):
        submit(0)
    assert store.hold.call_count == store.release.call_count == 3


@pytest.mark.integration
def test_a_bulk_write_shares_commits_and_later_calls_read_few_rows(in_world, monkeypatch):
    async def scenario(world):
        call = partial(world.call, "acme-1")
        store = world.node("acme-1").store
        monkeypatch.setattr(store, "release", Mock(wraps=store.release))
        await call("remember_many", items=[{"text": f"note {number}"} for number in range(2_048)])
        assert 2 <= store.release.call_count <= 4
        await call("recall", text="note")
        await call("status")
        monkeypatch.setattr(store, "lines", Mock(wraps=store.lines))
        with counting_rows() as rows:
            await call("status")
            await call("list", count=20)
        assert (store.lines.call_count, len(rows) <= 100) == (0, True)
        with counting_rows() as rows:
            await call("remember", text="another note", once=True)
        assert len(rows) <= 20
        # The second such write starts to hash the log in the background. Later ones use the hashes.
        await call("remember", text="a third note", once=True)
        await trio.testing.wait_all_tasks_blocked()
        monkeypatch.setattr(store, "sequences_with", Mock(wraps=store.sequences_with))
        with counting_rows() as rows:
            await call("remember", text="a fourth note", once=True)
        assert store.sequences_with.call_count == 0
        assert len(rows) <= 20

    in_world(scenario, names=("acme-1",))


@pytest.mark.integration
def test_a_small_write_does_not_wait_for_a_bulk_group():
    commits = group_commit.GroupCommit(Mock(), Mock())
    due_us = partial(commits.release_if_due, 0, has_backlog=True, hold_us=HOLD_US_MAX)
    commits.submit([Mock()] * 64, Mock(), 0)
    assert due_us() == group_commit.BULK_HOLD_US_MAX
    commits.submit([Mock()], Mock(), 0)
    assert due_us() == group_commit.HOLD_US_MAX
