"""The bounds of tunnels, on in-memory streams in virtual time."""

import pytest
import trio
from trio.testing import MockClock, memory_stream_pair, wait_all_tasks_blocked

from hive.transport.frames import FrameStream
from hive.transport.stream_config import StreamConfig
from hive.transport.tls import tunnels
from hive.transport.tls.tunnels import Tunnels, is_tunnel, udp_address

PEER = b"p" * 20
PORT = (7_440).to_bytes(2, "big")


class Acceptor:
    def __init__(self, nursery):
        self.nursery, self.received = nursery, []
        self.tunnels = Tunnels(lambda *arrived: self.received.append(arrived))

    async def dialled(self, *frames, host="10.0.0.1"):
        """Opens a tunnel from `host` and sends these frames. Returns the newest open address."""
        near, far = (
            FrameStream(each, StreamConfig(), (host, 50_000), None) for each in memory_stream_pair()
        )
        self.nursery.start_soon(self.tunnels.carry, far, 7_440)
        await near.send(*frames or [PORT])
        await wait_all_tasks_blocked()
        return next(reversed(self.tunnels.open), None)


def run(scene):
    async def main():
        async with trio.open_nursery() as nursery:
            await scene(Acceptor(nursery))
            nursery.cancel_scope.cancel()

    trio.run(main, clock=MockClock(autojump_threshold=0))


def test_tunnels_that_name_one_udp_address_get_addresses_of_their_own():
    async def scene(end):
        one, two = await end.dialled(PORT, b"a"), await end.dialled(PORT, b"", b"b")
        assert end.received == [(one, b"a"), (two, b"b")]
        assert one != two
        assert is_tunnel(one)
        assert udp_address(one) == udp_address(two) == ("10.0.0.1", 7_440)
        assert udp_address(await end.dialled(b"\0\0")) == ("10.0.0.1", 50_000)

    run(scene)


@pytest.mark.parametrize(
    "frames", [[b"no port"], [PORT, *[b""] * (tunnels.UNPROVEN_FRAMES_MAX + 1)]], ids=len
)
def test_an_unauthenticated_client_that_violates_the_protocol_is_disconnected(frames):
    async def scene(end):
        assert await end.dialled(*frames) is None
        assert end.tunnels.drops == {"broken": 1}

    run(scene)


def test_a_tunnel_closes_unless_its_deadline_is_extended():
    async def scene(end):
        await end.dialled()
        kept = await end.dialled()
        await trio.sleep(tunnels.UNUSED_S - 1)
        end.tunnels.open[kept].keep()
        await trio.sleep(2)
        assert list(end.tunnels.open) == [kept]

    run(scene)


def test_unauthenticated_tunnels_are_limited_and_evict_no_peer():
    """Threat (unauthenticated sender): Opening TCP tunnels.
    Defence: A tunnel is trusted no more than UDP; its number, frames and time are limited until a
    handshake completes.
    """

    async def scene(end):
        end.tunnels.proven(proven := await end.dialled(), PEER)
        for _ in range(tunnels.UNPROVEN_COUNT_MAX + 5):
            await end.dialled()
        assert (await end.dialled(host="10.9.9.9"))[0] == "10.9.9.9"
        assert len(end.tunnels.open) == tunnels.UNPROVEN_COUNT_MAX + 1
        assert proven in end.tunnels.open

    run(scene)


def test_all_accepted_tunnels_are_bounded(monkeypatch):
    monkeypatch.setattr(tunnels, "ACCEPTED_COUNT_MAX", 2)

    async def scene(end):
        for number in range(3):
            end.tunnels.proven(await end.dialled(), bytes([number]) * 20)
        assert (len(end.tunnels.open), end.tunnels.drops) == (2, {"no_place": 1})

    run(scene)


def test_a_peer_keeps_its_two_newest_tunnels_and_none_once_udp_works():
    async def scene(end):
        addresses = [await end.dialled() for _ in range(4)]
        for address in addresses:
            end.tunnels.proven(address, PEER)
        await wait_all_tasks_blocked()
        assert list(end.tunnels.open) == addresses[2:]
        end.tunnels.proven(("10.0.0.1", 7_440), PEER)
        await wait_all_tasks_blocked()
        assert not end.tunnels.open
        assert not end.tunnels.transmit(addresses[3], b"late")

    run(scene)


def test_a_full_outbox_drops_datagrams():
    async def scene(end):
        address = await end.dialled()
        for _ in range(tunnels.OUTBOX_COUNT_MAX + 3):
            assert end.tunnels.transmit(address, b"a")
        assert end.tunnels.drops == {"outbox_full": 3}

    run(scene)
