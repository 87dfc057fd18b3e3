"""No peer or stranger can make a node hang, or use unbounded memory or CPU."""

from __future__ import annotations

from pathlib import Path

import pytest
import trio

from hive.node.network.links import FAIR_BYTES, OUTBOXES_BYTES_MAX
from hive.node.runtime.driver import QUEUE_BYTES_MAX, QUEUE_COUNT_MAX
from hive.protocol.events import Dial, Endpoint, FrameReceived, OpenStream
from hive.transport.datagrams.interfaces import source_towards
from hive.wire.ids import Inception, PeerId
from tests.node.network.helpers import laptop
from tests.support.node.node_world import (
    HOUR_MS,
    Skew,
    federation,
    found,
    living,
    run,
    until,
)

FRAME_BYTES = 4 * 1024 * 1024
STRANGER = PeerId(bytes(20))


def test_all_blocked_readers_resume_after_a_flood(tmp_path: Path) -> None:
    home = laptop(tmp_path)

    async def main() -> None:
        async with living(home, is_online=False) as one, trio.open_nursery() as nursery:
            for _ in range(QUEUE_COUNT_MAX + 1_024):
                one.node.driver.post(FrameReceived(STRANGER, b"junk"))
            with trio.fail_after(20):
                async with trio.open_nursery() as readers:
                    for _ in range(3):
                        readers.start_soon(one.node.driver.has_room, STRANGER)
            nursery.cancel_scope.cancel()

    run(main)


def test_readers_block_while_the_queued_frames_exceed_the_byte_limit(tmp_path: Path) -> None:
    home = laptop(tmp_path)

    async def main() -> None:
        async with living(home, is_online=False) as one:
            driver = one.node.driver
            for _ in range(QUEUE_BYTES_MAX // FRAME_BYTES + 1):
                driver.post(FrameReceived(STRANGER, bytes(FRAME_BYTES)))
            assert driver.inbox.bytes_count > QUEUE_BYTES_MAX
            with trio.fail_after(20):
                await driver.has_room(STRANGER)
            assert driver.inbox.bytes_count <= QUEUE_BYTES_MAX

    run(main)


def test_failed_dials_are_counted_under_one_name_whatever_peers_claim(tmp_path: Path) -> None:
    home = laptop(tmp_path)

    async def main() -> None:
        async with living(home) as one:
            links = one.node.driver.links
            assert links is not None
            for port in (1, 2, 3):
                peer = PeerId(bytes([port]) * 20)
                links.open(OpenStream(peer, Inception(bytes(32)), "127.0.0.1", port))
            await until(lambda: links.drops.total() == 3, "three failed dials")
            assert dict(links.drops) == {"dial": 3}

    run(main)


def test_outboxes_share_a_limit_and_a_quiet_peer_still_gets_its_frames(
    tmp_path: Path,
) -> None:
    realm = found(tmp_path, ("acme", "bell"))
    homes = [realm.member(org) for org in ("acme", "bell")]

    async def main() -> None:
        async with federation(*homes) as (one, other):
            links, peer = one.node.driver.links, other.node.peer.core.own.peer
            assert links is not None
            links._queued_bytes += OUTBOXES_BYTES_MAX
            links.send(peer, bytes(FAIR_BYTES // 2))
            assert not links.drops["outbox_bytes"]
            links.send(peer, bytes(FAIR_BYTES))
            assert links.drops["outbox_bytes"] == 1
            links._queued_bytes -= OUTBOXES_BYTES_MAX
            await until(lambda: not links._queued_bytes, "what was sent waits no more")

    run(main)


def test_a_host_name_from_a_peer_is_never_resolved(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    home = laptop(tmp_path)
    sent: list[object] = []

    async def main() -> None:
        async with living(home) as one:
            datagrams = one.node.driver.datagrams
            assert datagrams is not None
            monkeypatch.setattr(datagrams, "transmit", lambda *sending: sent.append(sending))
            for host in ("slow.example", "", "127.1", "1" * 100, "\u0661.1.1.1"):
                datagrams.perform(Dial(Endpoint(host, 7)))
            assert not sent
            datagrams.perform(Dial(Endpoint("127.0.0.1", 7)))
            assert len(sent) == 1

    run(main)


@pytest.mark.parametrize("host", ["::1%\0", "fe80::1%" + "é" * 50])
def test_an_address_that_makes_sockets_raise_does_not_crash_the_node(
    tmp_path: Path, host: str
) -> None:
    """Any peer can put such an address in a DHT answer."""
    home = laptop(tmp_path)

    async def main() -> None:
        async with living(home) as one:
            datagrams = one.node.driver.datagrams
            assert datagrams is not None
            datagrams.perform(Dial(Endpoint(host, 7)))
            datagrams.transmit((host, 7), b"nor does whoever sends there all the same")
            assert source_towards(host) == ""

    run(main)


def test_a_stream_closes_when_the_peers_record_expires(tmp_path: Path, skew: Skew) -> None:
    realm = found(tmp_path, ("acme", "bell"))
    homes = [realm.member(org) for org in ("acme", "bell")]

    async def main() -> None:
        async with federation(*homes) as (one, other):
            links, peer = one.node.driver.links, other.node.peer.core.own.peer
            assert links is not None
            stream = links._links[peer].stream
            assert stream.peer is not None
            links.close_ended(one.node.networking.listener.has_live_record)
            skew.ms = 30 * 24 * HOUR_MS
            assert not one.node.networking.listener.has_live_record(stream.peer)
            links.close_ended(one.node.networking.listener.has_live_record)
            skew.ms = 0
            await until(
                lambda: links._links.get(peer) is None or links._links[peer].stream is not stream,
                "closed",
            )

    run(main)
