"""No peer or stranger can make a node hang, or use unbounded memory or CPU."""

from __future__ import annotations

from contextlib import AsyncExitStack
from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest
import trio

from hive.node import clocks
from hive.node.home import Home, initialise
from hive.node.identity.records import (
    FreshKeys,
    agent_renewal,
    agent_search,
    new_identity_request,
    node_renewal,
)
from hive.node.issuer.client import ask_for_renewal
from hive.node.issuer.messages import REBIRTH, EnrolmentLetter, RenewalLetter, renewal_subject
from hive.node.issuer.service import REFUSAL_COUNT_MAX
from hive.node.network.links import FAIR_BYTES, OUTBOXES_BYTES_MAX
from hive.node.node import Node
from hive.node.runtime.driver import QUEUE_BYTES_MAX, QUEUE_COUNT_MAX
from hive.protocol.events import Dial, Endpoint, FrameReceived, OpenStream
from hive.transport.addresses import format_address
from hive.transport.datagrams.interfaces import source_towards
from hive.trust.crypto.boxes import NONCE_BYTES
from hive.trust.crypto.keys import P256, Ed25519Key, PublicKey
from hive.trust.envelope import Signed, parse_untrusted, sign_record
from hive.trust.identity.invite import (
    EnrolmentRequest,
    open_answer,
    prove_possession,
    read_invite,
    seal_request,
)
from hive.trust.records import AgentRecord, NodeRecord
from hive.trust.verification.state import TrustState
from hive.wire.codec import encode
from hive.wire.ids import Digest, Inception, PeerId, RecordId
from hive.wire.schema import Record
from tests.node.node_impostor import living_impostor
from tests.support.node.node_world import (
    HOUR_MS,
    Living,
    Skew,
    federation,
    found,
    living,
    run,
    until,
)

FRAME_BYTES = 4 * 1024 * 1024
STRANGER = PeerId(bytes(20))


def laptop(tmp_path: Path) -> Home:
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    return Home(tmp_path / "home")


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


def records_held(node: Node) -> int:
    return sum(1 for _ in node.store.records())


@pytest.mark.parametrize("kind", ["node", "agent", "rebirth"])
def test_a_replayed_renewal_request_gets_no_new_record(tmp_path: Path, kind: str) -> None:
    home = laptop(tmp_path)

    async def main() -> None:
        async with living(home, is_online=False) as one:
            node = one.node
            own, agent = node.peer.core.own.record, node.identity.renewal.agents()["me"].id
            letters = {
                "node": lambda: node_renewal(node.keyring, own),
                "agent": lambda: agent_renewal(node.keyring.signer("agent-me"), agent),
                "rebirth": lambda: new_identity_request(node.keyring, own, FreshKeys.draw()),
            }
            letter = letters[kind]()
            reply, record = node.identity.issuer_service.renew(letter)
            await node.admit(reply.records)
            assert record
            before = records_held(node)
            for _ in range(3):
                again, record = node.identity.issuer_service.renew(letter)
                assert again.records[-1] == reply.records[-1]
                assert again.leaf == reply.leaf
                assert not record
                await node.admit(again.records)
            assert records_held(node) == before

    run(main)


def test_a_new_identity_with_an_invalid_key_is_refused(tmp_path: Path) -> None:
    home = laptop(tmp_path)

    async def main() -> None:
        async with living(home, is_online=False) as one:
            keyring, own = one.node.keyring, one.node.peer.core.own.record
            no_key = PublicKey(P256, b"\x02" + b"\xff" * 32)
            zero = Digest(bytes(32))
            subject = renewal_subject(REBIRTH, own, zero, no_key, zero)
            signature = keyring.signer("node").sign("renewal", subject)
            letter = RenewalLetter(REBIRTH, own, zero, no_key, zero, signature)
            reply, record = one.node.identity.issuer_service.renew(letter)
            assert "not a valid public key" in reply.refusal
            assert not record

    run(main)


@pytest.mark.parametrize("junk", [(), (b"junk",), None])
def test_an_impostor_that_answers_with_junk_does_not_block_the_issuer(
    tmp_path: Path, junk: tuple[bytes, ...] | None
) -> None:
    """If `junk` is None, the impostor sends the requested record with an unauthorised signature."""
    home = laptop(tmp_path)

    async def main() -> None:
        async with living(home) as one, AsyncExitStack() as stack:
            said = forged_renewal(one) if junk is None else junk
            impostor = await stack.enter_async_context(living_impostor(said))
            assert one.node.tls_address is not None
            places = [impostor, format_address(one.node.tls_address)]
            letter = agent_renewal(
                one.node.signers.named("agent-me"), one.node.identity.renewal.agents()["me"].id
            )
            reply, heard = await ask_for_renewal(places, letter, one.node.admits)
            assert reply is not None
            assert said[-1:] != reply.records[-1:]
            assert len(heard) == 1

    run(main)


def test_an_impostor_that_answers_with_an_old_record_does_not_block_the_issuer(
    tmp_path: Path, skew: Skew
) -> None:
    """The record is genuine and has the right key, so any peer that saw it can replay it.

    Threat (network attacker): Impersonating the issuer.
    Defence: A renewal must verify and be newer, or the next address is tried.
    """
    home = laptop(tmp_path)

    async def main() -> None:
        async with living(home) as one, AsyncExitStack() as stack:
            node, agents = one.node, one.node.identity.renewal.agents
            former = agents()["me"]
            skew.ms += 13 * HOUR_MS
            await node.renewer.renew_what_is_due()
            current = agents()["me"]
            assert current.id != former.id
            skew.ms += 13 * HOUR_MS
            said = node.identity.issuer_service.path_to(former.id)
            assert node.tls_address is not None
            places = [
                await stack.enter_async_context(living_impostor(said)),
                format_address(node.tls_address),
            ]
            letter = agent_renewal(node.signers.named("agent-me"), current.id)
            reply, _ = await ask_for_renewal(
                places, letter, partial(node.renewer.admits_successor, letter)
            )
            assert reply is not None
            assert parse_untrusted(reply.records[-1]).id not in (former.id, current.id)

    run(main)


def forged_renewal(one: Living) -> tuple[bytes, ...]:
    record = one.node.identity.renewal.agents()["me"].record
    later = replace(record, not_before_ms=record.not_before_ms + 1)
    return (sign_record(later, Ed25519Key(b"i" * 32)).to_bytes(),)


def test_requests_from_strangers_cause_no_write_and_leave_no_state(tmp_path: Path) -> None:
    home = laptop(tmp_path)

    async def main() -> None:
        async with living(home) as one:
            service = one.node.identity.issuer_service
            await one.call("invite", name="second")
            sealed = encode((bytes(32), bytes(24), b"junk"))
            for _ in range(REFUSAL_COUNT_MAX + 10):
                _, ledger, record = service.enrol(EnrolmentLetter(sealed))
                assert ledger is None
                assert not record
                assert "unknown" in service.refusals[-1]
            key = one.node.keyring.signer("node").public
            nobody, zero = RecordId(bytes(32)), Digest(bytes(32))
            for _ in range(REFUSAL_COUNT_MAX + 10):
                service.renew(RenewalLetter("renew-node", nobody, zero, key, zero, bytes(64)))
            assert len(service.refusals) == REFUSAL_COUNT_MAX

    run(main)


def test_a_replayed_enrolment_request_gets_no_new_record(tmp_path: Path) -> None:
    home = laptop(tmp_path)

    async def main() -> None:
        async with living(home) as one:
            node = one.node
            text = (await one.call("invite", name="second"))["invite"]
            invite = read_invite(text.encode(), clocks.read().wall_us // 1_000)
            key = Ed25519Key(bytes(32))
            request = EnrolmentRequest(
                kind="node",
                name="second",
                key=key.public,
                next_key_digest=key.public.digest,
                datagram_key=bytes(32),
                region=invite.region,
                zone="z",
                cell="c",
                storage_backends=(),
                custody_class="memory",
                possession=prove_possession(invite.secret, key),
            )
            letter = EnrolmentLetter(seal_request(invite.secret, request, bytes(NONCE_BYTES)))
            reply, _, record = node.identity.issuer_service.enrol(letter)
            await node.admit([record])
            made = open_answer(invite.secret, reply.sealed).records[-1]
            assert made == record
            for _ in range(3):
                again, _, record = node.identity.issuer_service.enrol(letter)
                assert open_answer(invite.secret, again.sealed).records[-1] == made
                assert again.leaf == reply.leaf
                assert not record
            await one.call("revoke", name="second")
            refused, _, record = node.identity.issuer_service.enrol(letter)
            assert "revoked" in open_answer(invite.secret, refused.sealed).refusal
            assert not record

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


def test_a_request_from_a_stranger_does_not_scan_all_members(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Otherwise one small request under any key would make a node scan thousands of records."""
    looked_at: list[type] = []
    records_of = TrustState.records_of

    def watched(trust: TrustState, kind: type[Record]) -> tuple[Signed[Record], ...]:
        looked_at.append(kind)
        return records_of(trust, kind)

    async def main() -> None:
        async with living(laptop(tmp_path), is_online=False) as one:
            monkeypatch.setattr(TrustState, "records_of", watched)
            reply, _ = one.node.identity.issuer_service.renew(agent_search(FreshKeys.draw().node))
            assert "no agent" in reply.refusal
            assert not {NodeRecord, AgentRecord}.intersection(looked_at)
            own = one.node.identity.renewal.agents()["me"]
            assert (
                one.node.identity.issuer_service.newest_of(own.record.key, own.record.org) == own.id
            )

    run(main)
