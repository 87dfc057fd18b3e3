"""Protocol version negotiation and downgrade protection, for datagrams and TLS."""

from __future__ import annotations

from dataclasses import replace

import pytest
import trio

from hive.errors import TransportError
from hive.transport.datagrams import packets
from hive.transport.datagrams.events import Drop, IdentityRenewed, PeerReached, Transmit
from hive.transport.stream_config import StreamConfig
from hive.transport.tls.contexts import TlsContexts
from hive.transport.tls.streams import TlsStreams
from hive.trust.crypto.keys import Ed25519Key
from hive.wire.clock import SECOND_US
from hive.wire.version import OWN, Versions
from tests.support.transport.inspection import state_count
from tests.support.transport.stream_nodes import Issuer, Member, book_of, served
from tests.transport.datagram_world import Host, World
from tests.transport.helpers import BOTH, NEW, OLD


def speaking(world: World, name: str, versions: Versions) -> Host:
    host = world.host(name)
    host.handle(IdentityRenewed(replace(host.identity, versions=versions)))
    return host


def versions_reached(host: Host) -> list[int]:
    return [news.version for news in host.news if isinstance(news, PeerReached)]


@pytest.mark.parametrize(
    ("caller", "callee", "agreed"),
    [(OLD, BOTH, 1), (BOTH, OLD, 1), (BOTH,) * 2 + (2,), (NEW, BOTH, 2)],
)
def test_a_handshake_negotiates_the_newest_common_version(
    caller: Versions, callee: Versions, agreed: int
) -> None:
    world = World()
    alice, bob = speaking(world, "alice", caller), speaking(world, "bob", callee)
    alice.dial(bob)
    world.run(5 * SECOND_US)
    assert versions_reached(alice) == versions_reached(bob) == [agreed]
    alice.say(bob, b"hello")
    world.run(5 * SECOND_US)
    assert bob.heard == [b"hello"]


@pytest.mark.parametrize(("caller", "callee"), [(OLD, NEW), (NEW, OLD)])
def test_incompatible_versions_are_refused_and_counted_on_both_sides(
    caller: Versions, callee: Versions
) -> None:
    world = World()
    alice, bob = speaking(world, "alice", caller), speaking(world, "bob", callee)
    alice.dial(bob)
    world.run(5 * SECOND_US)
    assert alice.unreachable
    assert not alice.reached
    assert not bob.reached
    assert alice.machine.drops[Drop.VERSION] == bob.machine.drops[Drop.VERSION] == 1
    assert state_count(bob.machine) == 0


def test_a_downgrade_attack_fails_the_handshake() -> None:
    """Threat (network attacker): Downgrade.
    Defence: TLS 1.3 only; protocol versions are confirmed under encryption.
    """
    world = World()
    alice, bob = speaking(world, "alice", BOTH), speaking(world, "bob", BOTH)
    at = 1 + packets.CONVERSATION_BYTES

    def lowered(datagram: bytes) -> bytes:
        place = {packets.HELLO: at, packets.CLAIM: at + 24}.get(datagram[0])
        if place is None:
            return datagram
        return datagram[:place] + OLD.to_bytes() + datagram[place + 2 :]

    honest = world.send
    world.send = lambda source, sent: honest(  # type: ignore[method-assign]
        source, Transmit(sent.address, lowered(sent.datagram))
    )
    alice.dial(bob)
    world.run(5 * SECOND_US)
    assert not alice.reached
    assert not bob.reached
    assert alice.machine.drops[Drop.VERSION] >= 1


def test_streams_negotiate_the_newest_common_version_or_refuse() -> None:
    issuer = Issuer.make(Ed25519Key(b"v" * 32))
    server, client = Member.make("server", issuer), Member.make("client", issuer)
    book = book_of([issuer], (server, issuer), (client, issuer))

    def streams(member: Member, versions: Versions) -> TlsStreams:
        contexts = TlsContexts(member.pem, book.issuer_anchors(), versions)
        return TlsStreams(StreamConfig.for_lan(), contexts, book)

    async def main() -> None:
        async with trio.open_nursery() as nursery:
            address = await served(streams(server, BOTH), nursery)
            named = server.record.inception
            for versions in (OLD, BOTH, NEW):
                stream = await streams(client, versions).dial(address, named)
                await stream.send(b"hello")
                assert await stream.receive() == b"hello"
                await stream.abort()
            with pytest.raises(TransportError):
                await streams(client, Versions(3, 3)).dial(address, named)
            nursery.cancel_scope.cancel()

    trio.run(main)


def test_two_current_nodes_agree_on_the_newest_version() -> None:
    assert OWN.agreed(OWN) == OWN.newest
