from __future__ import annotations

import dataclasses
from pathlib import Path

import pytest

from hive.addresses import format_address
from hive.node import clocks
from hive.node.identity.rotation import member
from hive.node.issuer.cosigning import end_of
from hive.node.issuer.messages import RenewalReply
from hive.trust.envelope import parse_untrusted, sign_record
from hive.trust.identity.rotation import end_of_former
from hive.trust.records import RevocationRecord, SealEntry
from hive.trust.revocation import ROTATED, make_revocation
from hive.wire.ids import Inception, RecordId
from tests.node.identity.helpers import SAY, Thief, invited
from tests.node.node_impostor import living_impostor
from tests.support.node.node_world import federation, found, run, until

pytestmark = pytest.mark.virtual_time


def test_an_old_key_is_revoked_later_if_the_issuer_went_down_meanwhile(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def main() -> None:
        async with invited(tmp_path) as (one, two, _):
            refused = RenewalReply((), b"", "later"), b""
            with monkeypatch.context() as patch:
                patch.setattr("hive.node.issuer.cosigning._end_of_former", lambda *_, **__: refused)
                assert not (await two.call("rotate", name="scout"))["is_old_key_ended"]
            assert two.logged("former_key_stands")
            await two.node.renewer.renew_what_is_due()
            new = member(two.node, "agent-scout")
            assert new is not None
            assert end_of(two.node.peer.core.trust, new.record)
            await until(lambda: end_of(one.node.peer.core.trust, new.record), "everybody knows")

    run(main)


@pytest.mark.real_time
def test_an_impostor_that_answers_with_another_revocation_cannot_keep_an_old_key_valid(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def main() -> None:
        async with invited(tmp_path) as (one, two, _):
            await one.call("agent_issue", name="gone")
            await one.call("revoke", name="gone")
            (word,) = one.node.peer.core.trust.records_of(RevocationRecord)
            async with living_impostor((word.to_bytes(),)) as impostor:
                assert one.node.tls_address is not None
                places = [impostor, format_address(one.node.tls_address)]
                monkeypatch.setattr(two.node.networking.org_peers, "addresses", lambda own: places)
                for name in ("scout", "node"):
                    assert (await two.call("rotate", name=name))["is_old_key_ended"]

    run(main)


def test_a_newly_rotated_key_can_revoke_only_its_predecessor_and_only_once(
    tmp_path: Path,
) -> None:
    async def main() -> None:
        async with invited(tmp_path) as (one, two, _):
            thief = Thief(one, two)
            now_ms = clocks.read().wall_us // 1_000
            me = one.node.identity.renewal.agents()["me"].record
            early = end_of_former(thief.issuer, thief.next(), (), now_ms)
            assert "no member" in thief.ask(early)[0].refusal
            await one.node.admit([thief.ask(thief.next())[1]])
            other = dataclasses.replace(early, subject=me.inception, generation=0)
            assert "a rotation may" in thief.ask(other)[0].refusal
            itself = dataclasses.replace(early, generation=1)
            assert "a rotation may" in thief.ask(itself)[0].refusal
            entries = [SealEntry(n.to_bytes(32, "big"), 1, bytes(32)) for n in range(4_096)]
            large = end_of_former(thief.issuer, thief.next(), entries, now_ms)
            _, made = thief.ask(large)
            assert (await one.node.admit([made])) == ("admitted",)
            assert thief.ask(early)[0].records == (made,)
            assert thief.trust.signed(RecordId(parse_untrusted(made).id))

    run(main)


def test_a_keyring_thief_cannot_remove_memories_with_an_empty_seal(
    tmp_path: Path,
) -> None:
    """Threat (key thief): Erasing history with an empty seal.
    Defence: The issuer's node adds the logs that it and the holders have.
    """

    async def main() -> None:
        async with invited(tmp_path) as (one, two, _):
            told = await two.call("remember", text="otters", **SAY)
            await until(lambda: one.holds(told["id"]), "the issuer's node has it")
            thief = Thief(one, two)
            await one.node.admit([thief.ask(thief.next())[1]])
            new = thief.next()
            empty = end_of_former(thief.issuer, new, (), clocks.read().wall_us // 1_000)
            assert await one.node.admit([thief.ask(empty)[1]]) == ("admitted",)
            await one.node.driver.wait_for_writes()
            assert one.holds(told["id"])

    run(main)


def test_a_foreign_revocation_of_an_old_key_does_not_prevent_the_real_one(
    tmp_path: Path,
) -> None:
    realm = found(tmp_path, ("acme", "bell"))

    async def main() -> None:
        async with federation(realm.member("acme"), realm.member("bell")) as (one, other):
            old, trust = one.node.identity.renewal.agents()["me"], one.node.peer.core.trust
            found_issuer = other.node.identity.issuer_service.issuer()
            assert found_issuer is not None
            issuer, held = found_issuer
            word = make_revocation(
                federation=trust.federation,
                org=Inception(issuer.record.org),
                signer_record=issuer.id,
                subject=Inception(old.record.inception),
                generation=9,
                reason=ROTATED,
                at_ms=clocks.read().wall_us // 1_000,
            )
            await other.node.admit([sign_record(word, held).to_bytes()])
            await until(lambda: trust.revocation_index, "everybody holds it")
            assert (await one.call("rotate", name="me"))["is_old_key_ended"]
            chain = trust.chain_of(old.id)
            assert chain is not None
            assert trust.is_revoked(chain)

    run(main)
