"""When waiting work counts as stalled."""

from hive.protocol.state.stalls import COUNT_MAX, KEPT_US, STALL_US, Stalls, Work


def attempt(stalls, subjects, now_us):
    for subject in subjects:
        stalls.waiting(Work.REPLICATION, subject, str(subject), (), now_us)
    return [each.what for each in stalls.current(now_us)]


def test_progress_restarts_the_minute_and_attempts_do_not():
    stalls = Stalls()
    assert attempt(stalls, "ab", 0) == attempt(stalls, "ab", STALL_US - 1) == []
    stalls.advanced(Work.REPLICATION, "a", STALL_US - 1)
    assert attempt(stalls, "ab", STALL_US) == ["b"]
    assert attempt(stalls, "a", STALL_US + KEPT_US) == []


def test_more_work_than_is_tracked_still_stalls():
    stalls, subjects = Stalls(), range(3 * COUNT_MAX)
    attempt(stalls, subjects, 0)
    assert len(attempt(stalls, subjects, STALL_US)) == COUNT_MAX
