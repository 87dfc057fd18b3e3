"""A watch's memory does not grow much with its matches."""

import hashlib
import sys

from hive.api.calls.watch_states import WATCHED_COUNT_MAX, WatchState


def id_of(number):
    return hashlib.sha256(b"%d" % number).digest()


def test_a_full_list_of_matches_keeps_the_newest_in_20_kb():
    state = WatchState()
    for number in range(WATCHED_COUNT_MAX + 1):
        state.matched.add(id_of(number))
    assert id_of(0) not in state.matched
    assert id_of(1) in state.matched
    assert id_of(WATCHED_COUNT_MAX) in state.matched
    assert sum(map(sys.getsizeof, vars(state.matched).values())) < 20_000
