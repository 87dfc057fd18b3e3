"""A flood delays only itself: local events go first, and every peer gets its turn."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from hive.node.runtime.inbox import (
    CLOSED_BACKLOG_COUNT_MAX,
    DATAGRAMS_OF_PEER_MAX,
    OWN_IN_A_ROW,
    QUESTION_LIFE_US,
    URGENT_IN_A_ROW,
    Inbox,
)
from hive.protocol.certified_log.anchors.branches import WantBranches
from hive.protocol.consensus.messages import Read
from hive.protocol.discovery.messages import Ping, Pong, encode_message
from hive.protocol.dissemination.messages import Sent
from hive.protocol.events import (
    DISCOVERY,
    MEMBERSHIP,
    SMALL_TALK,
    DatagramOpened,
    Endpoint,
    Event,
    FrameReceived,
    Greeted,
    StreamClosed,
    StreamOpened,
)
from hive.protocol.machine import Ticked
from hive.protocol.messages import MESSAGE_BYTES, Deltas, Push, Records
from hive.protocol.settings.discovery import DiscoveryConfig
from hive.protocol.settings.governance import LEASE_US
from hive.wire.clock import Now
from hive.wire.ids import PeerId
from tests.support.node.builders import make_inbox

FLOODER, HONEST = PeerId(b"f" * 20), PeerId(b"h" * 20)


def drained(inbox: Inbox) -> list[Event]:
    taken = []
    while (event := inbox.take()) is not None:
        taken.append(event)
    return taken


def test_a_flood_delays_an_honest_peer_by_one_frame_and_local_events_not_at_all() -> None:
    """Threat (malicious peer): Flooding.
    Defence: Round-robin queues; local work goes first.
    """
    inbox = make_inbox()
    for number in range(4_000):
        inbox.put(FrameReceived(FLOODER, number.to_bytes(2, "big")))
    inbox.put(FrameReceived(HONEST, b"honest"))
    inbox.put(DatagramOpened(HONEST, MEMBERSHIP, b"ping"))
    inbox.put(Ticked())
    first = [inbox.take() for _ in range(4)]
    assert first[0] == Ticked()
    assert FrameReceived(HONEST, b"honest") in first
    assert DatagramOpened(HONEST, MEMBERSHIP, b"ping") in first


def test_pushes_overtake_a_reply_in_order_but_do_not_starve_it_or_pass_a_new_stream() -> None:
    def push(number):
        envelope = bytes([number]) * (MESSAGE_BYTES // 3)
        return FrameReceived(HONEST, Push(1, 0, b"", (envelope,)).to_body())

    inbox, opened = make_inbox(), StreamOpened(HONEST)
    reply = [FrameReceived(HONEST, Deltas((each,)).to_body()) for each in (b"a", b"b")]
    small = FrameReceived(HONEST, Push(1, 0, b"", (b"small",)).to_body())
    for event in (opened, *reply, push(1), push(2), push(3), small):
        inbox.put(event)
    assert drained(inbox) == [opened, push(1), push(2), *reply, push(3), small]


def test_only_stream_frames_wait_while_the_disk_lags() -> None:
    inbox = make_inbox()
    inbox.put(FrameReceived(FLOODER, b"flood"))
    assert not inbox.has_next(with_streams=False)
    assert inbox.take(with_streams=False) is None
    inbox.put(DatagramOpened(HONEST, MEMBERSHIP, b"ping"))
    inbox.put(Ticked())
    taken = [inbox.take(with_streams=False) for _ in range(3)]
    assert taken == [Ticked(), DatagramOpened(HONEST, MEMBERSHIP, b"ping"), None]
    assert inbox.has_next()
    assert inbox.take() == FrameReceived(FLOODER, b"flood")


def test_endless_local_events_do_not_starve_peers() -> None:
    inbox = make_inbox()
    inbox.put(FrameReceived(HONEST, b"honest"))
    for _ in range(1_000):
        inbox.put(Ticked())
    taken = [inbox.take() for _ in range(OWN_IN_A_ROW + 1)]
    assert FrameReceived(HONEST, b"honest") in taken


def test_handshakes_from_unknown_peers_are_bounded_and_delay_neither_users_nor_peers() -> None:
    """A greeting costs its sender two datagrams, and this node the verification of a chain."""
    inbox = make_inbox()
    answer = Greeted(b"answer", Endpoint("192.0.2.1", 7), (b"record",), is_called=True)
    inbox.put(answer)
    for number in range(3 * DATAGRAMS_OF_PEER_MAX):
        inbox.put(Greeted(number.to_bytes(16, "big"), Endpoint("203.0.113.9", 9), (b"record",)))
    inbox.put(FrameReceived(HONEST, b"honest"))
    inbox.put(Ticked())
    assert len(inbox) == DATAGRAMS_OF_PEER_MAX + 3
    first = [inbox.take() for _ in range(4)]
    assert first[:2] == [answer, Ticked()], "whom this node called is not one of them"
    assert FrameReceived(HONEST, b"honest") in first


def test_queued_datagrams_of_one_peer_are_bounded_and_the_newest_are_kept() -> None:
    inbox = make_inbox()
    for number in range(3 * DATAGRAMS_OF_PEER_MAX):
        inbox.put(DatagramOpened(FLOODER, MEMBERSHIP, number.to_bytes(2, "big")))
    inbox.put(DatagramOpened(HONEST, MEMBERSHIP, b"ping"))
    assert len(inbox) == DATAGRAMS_OF_PEER_MAX + 1
    assert inbox.dropped_count == 2 * DATAGRAMS_OF_PEER_MAX
    assert DatagramOpened(HONEST, MEMBERSHIP, b"ping") in [inbox.take(), inbox.take()]


def test_an_overloaded_node_drops_only_stale_discovery_requests() -> None:
    now_us = 0
    inbox = make_inbox(lambda: Now(now_us, 0))
    old, fresh = (DatagramOpened(HONEST, DISCOVERY, encode_message(Ping(n))) for n in (8, 9))
    answer = DatagramOpened(HONEST, DISCOVERY, encode_message(Pong(8)))
    probe = DatagramOpened(HONEST, MEMBERSHIP, old.untrusted_payload)
    for event in (old, answer, old, probe, old):
        inbox.put(event)
    now_us = 1
    inbox.put(fresh)
    now_us = QUESTION_LIFE_US
    assert drained(inbox) == [probe, answer, fresh]
    assert (inbox.dropped_count, len(inbox)) == (3, 0)
    assert DiscoveryConfig().rto_max_us <= QUESTION_LIFE_US


@given(
    st.lists(
        st.tuples(st.sampled_from([FLOODER, HONEST]), st.sampled_from("ofc")),
        max_size=CLOSED_BACKLOG_COUNT_MAX,
    )
)
def test_the_events_of_one_stream_keep_their_order_and_none_is_lost(
    said: list[tuple[PeerId, str]],
) -> None:
    inbox = make_inbox()
    put: list[Event] = []
    for number, (peer, what) in enumerate(said):
        match what:
            case "o":
                put.append(StreamOpened(peer))
            case "c":
                put.append(StreamClosed(peer))
            case _:
                put.append(FrameReceived(peer, number.to_bytes(4, "big")))
        inbox.put(put[-1])
    taken = drained(inbox)
    assert len(inbox) == inbox.bytes_count == 0
    for peer in (FLOODER, HONEST):
        assert [e for e in taken if _peer_of(e) == peer] == [e for e in put if _peer_of(e) == peer]


def _peer_of(event: Event) -> PeerId:
    return event.sender if isinstance(event, FrameReceived) else event.peer  # type: ignore[union-attr]


def test_leases_and_freshness_go_before_anchors_and_bulk_data_even_while_the_disk_lags() -> None:
    inbox = make_inbox()
    others = [
        FrameReceived(HONEST, Deltas((b"bulk",)).to_body()),
        FrameReceived(HONEST, WantBranches((1,)).to_body()),
        DatagramOpened(HONEST, DISCOVERY, b"reply"),
    ]
    urgent = [
        FrameReceived(HONEST, Read(1).to_body()),
        DatagramOpened(HONEST, SMALL_TALK, Records((b"statement",)).to_body()),
        DatagramOpened(HONEST, MEMBERSHIP, b"ping"),
    ]
    for event in (*others, *urgent):
        inbox.put(event)
    assert [inbox.take(with_streams=False) for _ in urgent] == urgent
    assert set(drained(inbox)) == set(others)


def test_no_push_overtakes_its_records_or_an_earlier_report() -> None:
    inbox = make_inbox(origin_of=lambda frame, sender_org: frame[-1:])
    batches = [
        [
            FrameReceived(HONEST, message.to_body())
            for message in (
                Sent(0, org, 0),
                Records((bytes([org]),)),
                Push(1, 0, b"", (bytes([org]) * 99,)),
            )
        ]
        for org in range(20)
    ]
    for batch in batches:
        for frame in batch:
            inbox.put(frame)
    assert inbox.has_pushes_of(HONEST)
    position = drained(inbox).index
    assert all(max(batch, key=position) is batch[-1] for batch in batches)
    assert not inbox.has_pushes_of(HONEST)


def test_probes_do_not_pile_up_between_batches_that_take_a_second() -> None:
    now_us = 0
    inbox = make_inbox(lambda: Now(now_us, 0))
    batch = FrameReceived(FLOODER, b"batch")
    pings = [DatagramOpened(HONEST, MEMBERSHIP, b"ping")] * 40
    inbox.put(batch)
    assert inbox.take() == batch
    now_us = 1_000_000
    for event in (batch, Ticked(), *pings):
        inbox.put(event)
    assert drained(inbox) == [*pings, Ticked(), batch]


def test_a_flood_of_lease_requests_leaves_other_frames_a_turn() -> None:
    inbox, honest = make_inbox(), FrameReceived(HONEST, b"honest")
    for nonce in range(100):
        inbox.put(FrameReceived(FLOODER, Read(nonce).to_body()))
    inbox.put(honest)
    assert inbox.has_frames_of(FLOODER)
    assert drained(inbox).index(honest) == URGENT_IN_A_ROW


def test_expired_and_retransmitted_governance_requests_are_dropped() -> None:
    now_us = 0
    inbox = make_inbox(lambda: Now(now_us, now_us))
    expired, wanted = (FrameReceived(HONEST, Read(nonce).to_body()) for nonce in (1, 2))
    for event in (wanted, expired):
        inbox.put(event)
    now_us = LEASE_US
    for _ in range(3):
        inbox.put(wanted)
    assert drained(inbox) == [wanted]
    assert inbox.bytes_count == 0


def test_a_lease_does_not_wait_for_the_whole_backlog_of_a_replaced_stream() -> None:
    inbox, lease = make_inbox(), FrameReceived(HONEST, Read(1).to_body())
    backlog = [FrameReceived(HONEST, number.to_bytes(2)) for number in range(1_000)]
    for event in (*backlog, StreamClosed(HONEST)):
        inbox.put(event)
    assert len(inbox) == 1_001, "a peer that stays away cannot send them again"
    inbox.put(StreamOpened(HONEST))
    inbox.put(lease)
    kept = backlog[:CLOSED_BACKLOG_COUNT_MAX]
    assert drained(inbox) == [*kept, StreamClosed(HONEST), StreamOpened(HONEST), lease]
    assert (len(inbox), inbox.bytes_count) == (0, 0)
