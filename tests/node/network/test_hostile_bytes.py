"""A live node counts and drops any garbage that arrives on its ports."""

from __future__ import annotations

import socket
import ssl
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

from hive.node import clocks
from hive.wire.randomness import Stream
from tests.support.node.node_processes import Process
from tests.support.node.node_world import eventually, found

DATAGRAM_COUNT = 20_000
DESCRIPTOR_COUNT = 256
GROWTH_BYTES_MAX = 48 << 20


def junk(count: int, largest: int) -> Iterator[bytes]:
    """Random bytes of every length; some begin as a hello or a sealed datagram does."""
    stream = Stream(bytes(32), "junk", b"")
    soup = clocks.entropy(1 << 20)
    for number in range(count):
        start, length = stream.below(len(soup) - largest), stream.below(largest + 1)
        piece = soup[start : start + length]
        yield bytes([number % 8]) + piece[1:] if number % 2 and piece else piece


def test_twenty_thousand_random_datagrams_are_counted_and_dropped(
    tmp_path: Path, start: Callable[..., Process]
) -> None:
    realm = found(tmp_path, ("acme", "bell"))
    homes = [realm.member(org) for org in ("acme", "bell")]
    victim, other = (start(home) for home in homes)
    target = ("127.0.0.1", homes[0].settings().udp_port)
    with victim.client() as client, other.client() as witness:
        eventually(lambda: client.status()["freshness"]["is_fresh"], "fresh")
        before = victim.resident_bytes
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sender:
            for number, datagram in enumerate(junk(DATAGRAM_COUNT, 1_400)):
                sender.sendto(datagram, target)
                if number % 2_000 == 0:
                    client.status()
        drops = client.call("metrics")["datagram_drops"]
        assert sum(drops.values()) > DATAGRAM_COUNT // 4
        assert victim.resident_bytes - before < GROWTH_BYTES_MAX
        client.remember("otters hold hands", namespace="commons/notes")
        eventually(lambda: witness.recall("otters")["hits"], "the other still hears of it")
    assert "Traceback" not in victim.stderr


def anything_over_tcp(target: tuple[str, int]) -> None:
    for number, piece in enumerate(junk(300, 4_096)):
        with socket.create_connection(target, 60) as stream:
            if number % 3 == 0:
                stream.sendall(b"\x16\x03\x01" + len(piece).to_bytes(2, "big"))
            stream.sendall(piece)


def anything_over_tls(target: tuple[str, int]) -> None:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.set_alpn_protocols(["hive/1"])
    for number, piece in enumerate(junk(120, 4_096)):
        with (
            socket.create_connection(target, 60) as plain,
            context.wrap_socket(plain) as stream,
        ):
            length = len(piece) if number % 2 else 2**31
            stream.sendall(length.to_bytes(4, "big") + piece)


def test_garbage_on_the_stream_port_is_counted_and_dropped(
    tmp_path: Path, start: Callable[..., Process]
) -> None:
    realm = found(tmp_path, ("acme",))
    victim = start(realm.member("acme"))
    target = ("127.0.0.1", realm.homes["acme-1"].settings().tls_port)
    with victim.client() as client:
        eventually(lambda: client.status()["freshness"]["is_fresh"], "fresh")
        before = victim.resident_bytes
        anything_over_tcp(target)
        anything_over_tls(target)
        ends = eventually(lambda: client.call("metrics")["stream_ends"], "ends are counted")
        assert sum(ends.values()) > 100
        assert victim.resident_bytes - before < GROWTH_BYTES_MAX
        assert client.remember("otters hold hands")["sequence"] == 1
    assert "Traceback" not in victim.stderr


def test_idle_anonymous_connections_cannot_exhaust_the_nodes_file_descriptors(
    tmp_path: Path, start: Callable[..., Process]
) -> None:
    realm = found(tmp_path, ("acme",))
    victim = start(realm.member("acme"), descriptor_count_max=DESCRIPTOR_COUNT)
    target = ("127.0.0.1", realm.homes["acme-1"].settings().tls_port)
    with ExitStack() as silent:
        for _ in range(DESCRIPTOR_COUNT):
            silent.enter_context(socket.create_connection(target, 60))
        with victim.client() as client:
            ends = eventually(lambda: client.call("metrics")["stream_ends"], "some are refused")
            assert ends["no_place"] > 0
    assert "Traceback" not in victim.stderr
