"""A worker gives up on a stall, and not on a slow machine."""

from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from hive.errors import Conflict, NotFound
from hive.testbed import task_sharing

TASKS = [f"task/{number}" for number in range(10)]


class SlowMember:
    """A node and its client. Each claim takes a minute."""

    name = "acme-1"
    pid = 1
    failure = AssertionError

    def __init__(self):
        self.now_s = 0
        self.is_stalled = False

    def connection(self):
        return nullcontext(self)

    def get(self, **arguments):
        raise NotFound("no result")

    def claim(self, task, **arguments):
        self.now_s += 60
        if self.is_stalled:
            raise Conflict("another worker has it")

    def remember(self, text, **arguments):
        pass


@pytest.fixture
def member(monkeypatch):
    member = SlowMember()
    clock = SimpleNamespace(perf_counter=lambda: member.now_s, sleep=lambda _: None)
    monkeypatch.setattr(task_sharing, "time", clock)
    return member


def test_slow_progress_may_exceed_the_time_limit(member):
    completed = []
    task_sharing.work(member, TASKS, completed, within_s=180)
    assert completed == TASKS


def test_a_stall_fails_after_the_time_limit(member):
    member.is_stalled = True
    with pytest.raises(AssertionError, match="left 10 tasks undone"):
        task_sharing.work(member, TASKS, [], within_s=180)
    assert member.now_s == 240
