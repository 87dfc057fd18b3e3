"""Links to peers: listening, reopening and closing. A *resting* link has closed its idle stream."""

from __future__ import annotations

import socket
from collections.abc import Awaitable, Callable

import pytest
import trio
import trio.lowlevel
import trio.testing

from hive.node.network.links import (
    DIAL_WAIT_S,
    LinkConfig,
    Links,
    free_port_like,
)
from hive.node.network.outbox import OUTBOX_FRAMES_MAX, WRITE_BYTES
from hive.protocol import events as ev
from hive.transport.frames import FrameStream, StreamPeer
from hive.transport.stream_config import StreamConfig
from hive.wire.clock import SECOND_US
from hive.wire.ids import Inception, PeerId, RecordId, peer_id
from tests.support.node.node_world import run, until
from tests.support.transport.inspection import accepted_count
from tests.support.transport.loopback_streams import LoopbackStreams, StreamNetwork

CONFIG = LinkConfig()
REST_S = CONFIG.rest_after_us / SECOND_US


def test_a_port_in_use_is_not_chosen_for_streams() -> None:
    with socket.socket() as other:
        other.bind(("127.0.0.1", 0))
        other.listen()
        taken = other.getsockname()[1]
        assert free_port_like("127.0.0.1", taken) == 0
    assert free_port_like("127.0.0.1", taken) == taken


class End:
    """One node's links, and the events that they post."""

    def __init__(self, network: StreamNetwork, name: bytes, dials=None) -> None:
        node, org = Inception(name * 32), Inception(b"o" * 32)
        self.peer, self.node, self.host = peer_id(node, org), node, name.decode()
        self.own = own = StreamPeer(node, org, RecordId(name * 32))
        self.events: list[ev.Event] = []
        self.others: dict[PeerId, End] = {}
        """The other ends, which this one can ask by datagram to open a stream."""
        self.carrier = LoopbackStreams(network, StreamConfig(), (self.host, 1), own)
        self.links = Links(
            self.carrier,
            self._post,
            self._has_room,
            self._at_desk,
            CONFIG,
            dials,
            post_last=self._post,
        )

    def _post(self, event: ev.Event) -> None:
        """Records the event, and reopens a missing stream as `Neighbours` would."""
        self.events.append(event)
        other = self.others.get(event.peer) if isinstance(event, ev.StreamMissed) else None
        if isinstance(event, ev.StreamMissed) and other is not None:
            (self.dial(other) if event.is_ours else other.dial(self))

    def dial(self, other: End) -> None:
        self.links.open(ev.OpenStream(other.peer, other.node, other.host, 1))

    async def _has_room(self, sender: PeerId) -> None:
        await trio.lowlevel.checkpoint()

    async def _at_desk(self, stream: FrameStream, untrusted: bytes) -> bool:
        return False

    @property
    def heard(self) -> list[bytes]:
        """The frames that this end has received."""
        return [
            each.untrusted_payload for each in self.events if isinstance(each, ev.FrameReceived)
        ]

    @property
    def news(self) -> list[type[ev.Event]]:
        """The link events that this end has posted."""
        kinds = (ev.StreamOpened, ev.StreamClosed)
        return [type(each) for each in self.events if isinstance(each, kinds)]


async def linked(nursery: trio.Nursery) -> tuple[End, End]:
    """Two ends with a link between them; the first dialled."""
    network = StreamNetwork()
    here, there = End(network, b"a"), End(network, b"b")
    here.others[there.peer], there.others[here.peer] = there, here
    for end in (here, there):
        await nursery.start(end.links.run, [(end.host, 1)])
    here.dial(there)
    await until(lambda: there.links.peers and here.links.peers, "a stream")
    return here, there


def test_small_frames_share_a_write_and_a_large_one_has_its_own(monkeypatch) -> None:
    writes, send = [], FrameStream.send

    async def counted(stream, *payloads):
        writes.append(len(payloads))
        await send(stream, *payloads)

    async def main() -> None:
        async with trio.open_nursery() as nursery:
            here, there = await linked(nursery)
            monkeypatch.setattr(FrameStream, "send", counted)
            said = [b"one", b"two", b"three", b"x" * WRITE_BYTES, b"four", b"five"]
            for payload in said:
                here.links.send(there.peer, payload)
            await until(lambda: there.heard == said, "all frames arrive")
            assert writes == [3, 1, 2]
            nursery.cancel_scope.cancel()

    run(main)


def test_a_link_whose_peer_stays_silent_is_closed() -> None:
    async def main() -> None:
        async with trio.open_nursery() as nursery:
            network = StreamNetwork()
            here, there = End(network, b"a"), End(network, b"b")
            await nursery.start(there.links.run, [(there.host, 1)])
            stream = await here.carrier.dial((there.host, 1), there.node)
            await stream.send(b"\0")
            idle_s = StreamConfig().idle_deadline_us / SECOND_US
            await trio.sleep(idle_s - 1)
            assert there.news == [ev.StreamOpened]
            await trio.sleep(1 + REST_S)
            assert there.news == [ev.StreamOpened, ev.StreamClosed]
            nursery.cancel_scope.cancel()

    trio.run(main, clock=trio.testing.MockClock(autojump_threshold=0))


def test_a_retired_peer_receives_the_queued_frames_and_no_later_ones() -> None:
    async def main() -> None:
        async with trio.open_nursery() as nursery:
            here, there = await linked(nursery)
            said = [bytes([number]) * 60_000 for number in range(100)]
            for payload in said:
                here.links.send(there.peer, payload)
            here.links.retire(there.peer)
            here.links.send(there.peer, b"too late")
            await until(lambda: not (there.links.peers or here.links.peers), "it is closed")
            assert there.heard == said
            nursery.cancel_scope.cancel()

    run(main)


def at_rest(body: Callable[[End, End], Awaitable[None]]) -> None:
    """Runs a test in virtual time, with two ends whose idle link has closed its stream."""

    async def main() -> None:
        async with trio.open_nursery() as nursery:
            here, there = await linked(nursery)
            await trio.sleep(2 * REST_S)
            assert (here.links.resting_count, there.links.resting_count) == (1, 1)
            assert here.news == there.news == [ev.StreamOpened]
            await body(here, there)
            nursery.cancel_scope.cancel()

    trio.run(main, clock=trio.testing.MockClock(autojump_threshold=0))


def test_a_stream_that_this_end_closed_does_not_count_as_broken() -> None:
    async def main() -> None:
        async with trio.open_nursery() as nursery:
            here, there = await linked(nursery)
            here.links.close(there.peer)
            await until(lambda: ev.StreamClosed in there.news, "the other end noticed")
            assert here.news == there.news == [ev.StreamOpened, ev.StreamClosed]
            assert not here.links.drops["stream_broken"]
            nursery.cancel_scope.cancel()

    run(main)


@pytest.mark.parametrize("is_dialler", [True, False])
def test_an_idle_link_rests_and_its_next_frame_reopens_the_stream(is_dialler: bool) -> None:
    async def body(here: End, there: End) -> None:
        sender, receiver = (here, there) if is_dialler else (there, here)
        said = [bytes([9, number]) for number in range(50)]
        for payload in said:
            sender.links.send(receiver.peer, payload)
        await trio.sleep(1)
        assert receiver.heard == said
        assert here.links.resting_count == there.links.resting_count == 0
        assert here.news == there.news == [ev.StreamOpened]
        await trio.sleep(2 * REST_S)
        assert here.links.resting_count == there.links.resting_count == 1

    at_rest(body)


def test_a_link_that_is_used_does_not_rest_and_loses_nothing() -> None:
    async def body(here: End, there: End) -> None:
        for number in range(200):  # repeatedly, close to the moment at which it would rest
            sender, receiver = (here, there) if number % 2 else (there, here)
            sender.links.send(receiver.peer, bytes([9, number]))
            await trio.sleep(REST_S * (0.9 + number / 400))
        assert here.heard == [bytes([9, number]) for number in range(0, 200, 2)]
        assert there.heard == [bytes([9, number]) for number in range(1, 200, 2)]
        assert here.news == there.news == [ev.StreamOpened]

    at_rest(body)


@pytest.mark.parametrize("is_dialler", [True, False])
def test_a_link_with_traffic_in_only_one_direction_stays_open(is_dialler: bool) -> None:
    async def body(here: End, there: End) -> None:
        sender, receiver = (here, there) if is_dialler else (there, here)
        said = [bytes([9, number]) for number in range(60)]
        for payload in said:
            sender.links.send(receiver.peer, payload)
            await trio.sleep(REST_S / 3)
        assert receiver.heard == said
        assert here.news == there.news == [ev.StreamOpened]

    at_rest(body)


def test_a_peer_that_keeps_sending_on_a_closing_stream_cannot_block_the_outbox() -> None:
    async def main() -> None:
        async with trio.open_nursery() as nursery:
            network = StreamNetwork()
            here, there = End(network, b"a"), End(network, b"b")
            babble = LoopbackStreams(network, StreamConfig(), (there.host, 1), there.own)
            await nursery.start(babble.serve, (there.host, 1), _talks_on, nursery)
            await nursery.start(here.links.run, [(here.host, 1)])
            here.dial(there)
            await trio.sleep(3 * REST_S)
            here.links.send(there.peer, b"waits")
            await trio.sleep(2 * CONFIG.wake_deadline_us / SECOND_US)
            assert here.news == [ev.StreamOpened, ev.StreamClosed]
            nursery.cancel_scope.cancel()

    trio.run(main, clock=trio.testing.MockClock(autojump_threshold=0))


async def _talks_on(stream: FrameStream) -> None:
    """Completes the handshake, waits until the link starts to close, then keeps sending."""
    await stream.send(await stream.receive() or b"")
    while await stream.receive() != b"":
        pass
    while True:
        await stream.send(b"news")
        await trio.sleep(1)


def test_a_flood_of_keepalives_is_charged_to_its_sender() -> None:
    async def main() -> None:
        async with trio.open_nursery() as nursery:
            network = StreamNetwork()
            here, there = End(network, b"a"), End(network, b"b")
            flood = LoopbackStreams(network, StreamConfig(), (there.host, 1), there.own)
            await nursery.start(flood.serve, (there.host, 1), _only_listens, nursery)
            await nursery.start(here.links.run, [(here.host, 1)])
            here.dial(there)
            await trio.sleep(1)
            assert len(here.heard) == 99
            nursery.cancel_scope.cancel()

    trio.run(main, clock=trio.testing.MockClock(autojump_threshold=0))


def test_a_peer_holds_at_most_one_pending_handshake() -> None:
    async def main() -> None:
        async with trio.open_nursery() as nursery:
            network = StreamNetwork()
            here, there = End(network, b"a"), End(network, b"b")
            await nursery.start(here.links.run, [(here.host, 1)])
            held = [await there.carrier.dial((here.host, 1), here.node) for _ in range(20)]
            await trio.sleep(1)
            assert accepted_count(here.carrier) == 1
            await held[-1].send(b"\0")
            await trio.sleep(1)
            assert here.links.peers == (there.peer,)
            nursery.cancel_scope.cancel()

    trio.run(main, clock=trio.testing.MockClock(autojump_threshold=0))


async def _only_listens(stream: FrameStream) -> None:
    """Completes the handshake and sends a hundred keepalives."""
    held = await stream.receive() or b""
    await stream.send(held)
    for _ in range(100):
        await stream.send(b"\1")
    await trio.sleep_forever()


@pytest.mark.parametrize("is_dialler", [True, False])
def test_a_link_is_reestablished_if_the_other_end_has_lost_its_state(is_dialler: bool) -> None:
    async def body(here: End, there: End) -> None:
        sender, receiver = (here, there) if is_dialler else (there, here)
        receiver.links.close(sender.peer)  # like a restart: the other end is not told
        sender.links.attempt(receiver.peer)
        await trio.sleep(1)
        anew = [ev.StreamOpened, ev.StreamClosed, ev.StreamOpened]
        assert sender.news == receiver.news == anew

    at_rest(body)


@pytest.mark.parametrize("is_dialler", [True, False])
def test_a_resting_link_to_a_departed_peer_closes_when_reopening_fails(is_dialler: bool) -> None:
    async def body(here: End, there: End) -> None:
        sender, gone = (here, there) if is_dialler else (there, here)
        sender.others.clear()
        sender.links.attempt(gone.peer)
        await trio.sleep(CONFIG.wake_deadline_us / SECOND_US + 1)
        assert not sender.links.peers
        assert sender.news == [ev.StreamOpened, ev.StreamClosed]

    at_rest(body)


def test_a_link_that_rests_too_long_reconnects() -> None:
    async def body(here: End, there: End) -> None:
        there.links.close(here.peer)
        await trio.sleep(CONFIG.rest_longest_us / SECOND_US + REST_S)
        assert here.news == [ev.StreamOpened, ev.StreamClosed, ev.StreamOpened]

    at_rest(body)


def test_a_resting_link_closes_when_the_peers_record_expires() -> None:
    async def body(here: End, there: End) -> None:
        here.links.close_ended(lambda end: end.inception != there.node)
        there.links.retire(here.peer)
        await trio.lowlevel.checkpoint()
        assert not here.links.peers
        await trio.sleep(1)
        assert not there.links.peers

    at_rest(body)


def test_a_relayed_flood_neither_fills_nor_blocks_the_outbox() -> None:
    async def main() -> None:
        async with trio.open_nursery() as nursery:
            here, there = await linked(nursery)
            flood = [b"flood %d" % number for number in range(2 * OUTBOX_FRAMES_MAX)]
            for payload in (*flood, b"honest"):
                here.links.send(there.peer, payload, lambda payload: payload[:5])
            await until(lambda: len(there.heard) == OUTBOX_FRAMES_MAX, "the outbox is sent")
            assert there.heard == [*flood[:2], b"honest", *flood[2 : OUTBOX_FRAMES_MAX - 1]]
            assert here.links.drops["outbox_full"] == OUTBOX_FRAMES_MAX + 1
            assert here.links.waiting_bytes(there.peer) == 0
            nursery.cancel_scope.cancel()

    trio.run(main)


@pytest.mark.parametrize(
    ("meanwhile", "news", "dial_count"),
    [
        ("a slot is freed", [ev.StreamOpened], 1),
        ("the peer connects", [ev.StreamOpened], 0),
        ("nothing happens", [ev.StreamClosed], 0),
    ],
)
def test_a_dial_waits_for_a_slot(monkeypatch, meanwhile, news, dial_count):
    async def main():
        network, dials, dialled = StreamNetwork(), trio.CapacityLimiter(1), []
        here, there = End(network, b"a", dials), End(network, b"b")
        dial = here.carrier.dial
        monkeypatch.setattr(here.carrier, "dial", lambda *to: dialled.append(to) or dial(*to))
        async with trio.open_nursery() as nursery:
            for end in (here, there):
                await nursery.start(end.links.run, [(end.host, 1)])
            async with dials:
                here.dial(there)
                if meanwhile == "the peer connects":
                    there.dial(here)
                await trio.sleep(DIAL_WAIT_S + 1 if meanwhile == "nothing happens" else 1)
                assert not dialled
            await trio.sleep(1)
            assert (here.news, len(dialled), dials.borrowed_tokens) == (news, dial_count, 0)
            nursery.cancel_scope.cancel()

    trio.run(main, clock=trio.testing.MockClock(autojump_threshold=0))
