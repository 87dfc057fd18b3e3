from __future__ import annotations

from pathlib import Path

import pytest

from hive.node import clocks
from hive.node.identity.records import (
    FreshKeys,
    agent_renewal,
    agent_search,
    new_identity_request,
    node_renewal,
)
from hive.node.issuer.messages import REBIRTH, EnrolmentLetter, RenewalLetter, renewal_subject
from hive.node.issuer.service import REFUSAL_COUNT_MAX
from hive.node.node import Node
from hive.trust.crypto.boxes import NONCE_BYTES
from hive.trust.crypto.keys import P256, Ed25519Key, PublicKey
from hive.trust.envelope import Signed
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
from hive.wire.ids import Digest, RecordId
from hive.wire.schema import Record
from tests.node.network.helpers import laptop
from tests.support.node.node_world import living, run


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
