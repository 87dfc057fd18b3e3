from types import SimpleNamespace

from hive.protocol.limits.backoff import Delays
from hive.protocol.limits.requests import Fetch, RequestTracker

DELAYS = Delays(10, 40)
REQUEST = ("receipt", b"peer")


def test_a_request_backs_off_until_its_peer_connects():
    tracker = RequestTracker(SimpleNamespace(keep=lambda owner, peers: None), DELAYS)
    tracker.expect([REQUEST])
    assert [now for now in range(120) if tracker.take_due(now)] == [0, 10, 30, 70, 110]
    tracker.expect([REQUEST])
    tracker.reset(b"another")
    assert tracker.deadline == 150
    tracker.reset(b"peer")
    assert tracker.take_due(120) == [REQUEST]


def test_a_stream_is_pinned_only_while_a_request_is_open():
    pinned = {}
    tracker = RequestTracker(SimpleNamespace(keep=pinned.__setitem__), DELAYS)
    tracker.expect([REQUEST])
    assert list(pinned[tracker]) == [b"peer"]
    tracker.expect([])
    assert not pinned[tracker]
    assert tracker.deadline is None


def test_a_fetch_asks_its_source_first_and_then_every_peer():
    peers = [b"a", b"b", b"c"]
    fetch = Fetch(DELAYS, source=b"c")
    asked = []
    for _ in range(4):
        asked.append(fetch.next_peer(peers))
        fetch.attempted(0)
    assert asked[0] == b"c"
    assert sorted(asked[1:]) == peers
