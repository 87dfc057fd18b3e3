"""Rotation and renewal on nodes without the issuer's key, which never revive a revoked identity.
The tests use invited nodes, and requests signed with stolen keys."""

from __future__ import annotations

import dataclasses
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
import trio

from hive.api.admin import identities
from hive.errors import NotPermitted, Refused, StateError, TransportError
from hive.node import clocks
from hive.node.home import Home, initialise
from hive.node.identity.rotation import member
from hive.node.issuer.cosigning import LATE_MS_MAX, countersigned, end_of
from hive.node.issuer.enrolment import join
from hive.node.issuer.messages import RenewalReply, RotationLetter
from hive.node.trust import seals
from hive.transport.addresses import format_address
from hive.transport.stream_config import StreamConfig
from hive.trust.capability import ALL_ACTIONS, FOREVER_MS, Capability
from hive.trust.crypto.keys import Ed25519Key
from hive.trust.envelope import parse_untrusted, sign_record
from hive.trust.identity.rotation import end_of_former, next_generation
from hive.trust.records import AgentRecord, RevocationRecord, SealEntry
from hive.trust.revocation import ROTATED, make_revocation
from hive.wire.ids import Inception, RecordId
from tests.node.node_impostor import living_impostor
from tests.support.node.node_world import (
    Living,
    address,
    federation,
    found,
    living,
    run,
    settled,
    until,
)

pytestmark = pytest.mark.virtual_time

NOTES = [{"prefix": "commons/notes", "actions": ["remember", "recall"]}]
SAY = {"agent": "scout", "namespace": "commons/notes"}


@asynccontextmanager
async def invited(folder: Path) -> AsyncIterator[tuple[Living, Living, Home]]:
    """The issuer's node, and one that joined with an invite and has an invited agent."""
    realm = found(folder, ("acme",))
    async with federation(realm.member("acme")) as (one,):
        text = (await one.call("invite", name="acme-2"))["invite"]
        home = Home(folder / "acme-2")
        await trio.to_thread.run_sync(lambda: join(home.path, text, listen=address()))
        async with living(home) as two:
            await settled([one, two])
            text = await one.call("invite", name="scout", kind="agent", capabilities=NOTES)
            await two.call("agent_join", invite=text["invite"])
            yield one, two, home


def test_an_invited_node_and_its_agent_rotate_and_renew_through_the_issuer(
    tmp_path: Path,
) -> None:
    async def main() -> None:
        async with invited(tmp_path) as (one, two, home):
            ids = [(await two.call("remember", text="before", **SAY))["id"]]
            identity = two.node.peer.core.own.inception
            for name in ("node", "scout"):
                assert (await two.call("rotate", name=name))["is_old_key_ended"]
                ids.append((await two.call("remember", text=f"{name} rotated", **SAY))["id"])
            before = (await two.call("agents"))["agents"][0]
            renewed = await two.call("agent_renew", name="scout")
            assert renewed["not_after_ms"] > before["not_after_ms"]
            assert renewed["generation"] == 1
            await until(lambda: all(one.holds(each) for each in ids), "the issuer's node has all")
            assert (await two.call("doctor"))["findings"] == []
        async with living(home) as two:
            assert two.node.peer.core.own.inception == identity
            told = await two.call("log")
            assert [entry["state"] for entry in told["entries"]] == ["live"] * 3

    run(main)


def test_a_peer_can_first_meet_a_node_after_its_rotation(tmp_path: Path) -> None:
    realm = found(tmp_path, ("acme", "bell"), threshold=1)
    acme, bell = realm.member("acme"), realm.member("bell")

    async def main() -> None:
        async with living(acme) as one:
            await one.call("rotate", name="node")
            await one.call("rotate", name="node")
            async with living(bell) as other:
                await settled([one, other])

    run(main)


def test_nothing_acknowledged_is_lost_while_keys_rotate(tmp_path: Path) -> None:
    async def main() -> None:
        async with invited(tmp_path) as (one, two, _):
            ids: list[str] = []
            is_over = False

            async def write() -> None:
                while not is_over:
                    ids.append((await two.call("remember", text=f"{len(ids)}", **SAY))["id"])

            async with trio.open_nursery() as nursery:
                for _ in range(4):
                    nursery.start_soon(write)
                for name in ("scout", "node", "scout"):
                    await two.call("rotate", name=name)
                is_over = True
            assert len(ids) > 10
            assert all(two.holds(each) for each in ids)
            await until(lambda: all(one.holds(each) for each in ids), "the issuer's node has all")

    run(main)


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


def test_without_the_issuer_a_rotation_changes_nothing_and_says_what_it_needs(
    tmp_path: Path,
) -> None:
    homes: list[Home] = []

    async def joined() -> None:
        async with invited(tmp_path) as (_, _, home):
            homes.append(home)

    async def alone() -> None:
        async with living(homes[0], is_online=False) as two:
            for name in ("node", "scout"):
                with pytest.raises(TransportError, match="issuer") as caught:
                    await two.call("rotate", name=name)
                assert "must be up" in caught.value.hint
            with pytest.raises(TransportError, match="not renewed"):
                await two.call("agent_renew", name="scout")
            assert [each["generation"] for each in (await two.call("agents"))["agents"]] == [0]

    run(joined)
    run(alone)


def test_a_node_with_too_many_logs_for_a_seal_keeps_its_key_and_can_reopen(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    home = Home(tmp_path / "home")
    monkeypatch.setattr(seals, "SEAL_ENTRY_COUNT_MAX", 1)

    async def main() -> None:
        async with living(home, is_online=False) as one:
            core = one.node.peer.core
            key = core.own.key
            for namespace in ("home/one", "home/two"):
                await one.call("remember", text="otters", namespace=namespace)
            with pytest.raises(StateError, match="a seal can list at most 1"):
                await one.call("rotate", name="node")
            assert core.own.key == key
            # the last log is created after the check
            monkeypatch.setattr(identities, "_require_sealable", lambda node, old: None)
            assert not (await one.call("rotate", name="node"))["is_old_key_ended"]
            assert core.own.key != key
        async with living(home, is_online=False) as one:
            assert one.logged("former_key_stands")
            await one.call("remember", text="after")

    run(main)


# Requests that the issuer refuses.


class Thief:
    """An attacker with the whole keyring of the agent `scout`, who sends requests to the issuer."""

    def __init__(self, one: Living, two: Living) -> None:
        self.issuer_service = one.node.identity.issuer_service
        self.ring = two.node.keyring
        self.trust = one.node.peer.core.trust
        old = member(two.node, "agent-scout")
        issuer = self.issuer_service.issuer()
        assert old is not None
        assert issuer is not None
        self.old, self.issuer = old, issuer[0].id

    def next(self, late_ms: int = 0) -> AgentRecord:
        record = next_generation(
            self.issuer,
            self.old,
            key=self.ring.next_signer("agent-scout").public,
            next_digest=Ed25519Key(b"9" * 32).public.digest,
            now_ms=clocks.read().wall_us // 1_000 - late_ms,
        )
        assert isinstance(record, AgentRecord)
        return record

    def ask(self, record: object, key: object = None) -> tuple[RenewalReply, bytes]:
        signer = key or self.ring.next_signer("agent-scout")
        body = record.to_body()  # type: ignore[attr-defined]
        signature = signer.sign(record.LABEL, record.id_of(body))  # type: ignore[attr-defined]
        letter = RotationLetter(signer.public, body, signature)  # type: ignore[attr-defined]
        assert len(letter.to_body()) <= StreamConfig().anonymous_frame_bytes_max
        return countersigned(self.issuer_service, letter)


def test_a_revoked_agent_cannot_return_with_its_precommitted_key(tmp_path: Path) -> None:
    """Threat (key thief): Returning with a stolen successor key.
    Defence: The issuer refuses remote rotation of a revoked identity.
    """

    async def main() -> None:
        async with invited(tmp_path) as (one, two, _):
            thief = Thief(one, two)
            await one.call("revoke", name="scout")
            reply, made = thief.ask(thief.next())
            assert (reply.records, made) == ((), b"")
            assert "revoked" in reply.refusal
            with pytest.raises(NotPermitted, match="revoked"):
                await two.call("rotate", name="scout")

    run(main)


def test_a_remote_rotation_changes_only_the_keys(tmp_path: Path) -> None:
    async def main() -> None:
        async with invited(tmp_path) as (one, two, _):
            thief = Thief(one, two)
            fair = thief.next()
            wide = (Capability("commons", ALL_ACTIONS, (), (), FOREVER_MS),)
            stranger = Ed25519Key(b"7" * 32)
            attacks = {
                "a rotation may": dataclasses.replace(fair, capabilities=wide),
                "does not commit": dataclasses.replace(fair, key=stranger.public),
                "unknown to this node": dataclasses.replace(fair, previous=b"x" * 32),
                "in the past": thief.next(late_ms=LATE_MS_MAX + 60_000),
                "in the future": thief.next(late_ms=-60_000),
            }
            for why, record in attacks.items():
                key = stranger if record.key == stranger.public else None
                reply, made = thief.ask(record, key)
                assert (made, why in reply.refusal) == (b"", True), (why, reply.refusal)
            assert "does not commit" in thief.ask(fair, stranger)[0].refusal
            assert one.node.metrics.counts["renewals_refused"] == len(attacks) + 1
            reply, made = thief.ask(fair)
            assert made
            await one.node.admit([made])
            again, minted = thief.ask(thief.next())
            assert (again.records[-1], minted) == (made, b"")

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


def test_a_retired_agent_cannot_rotate(tmp_path: Path) -> None:
    async def main() -> None:
        async with invited(tmp_path) as (one, _, _):
            await one.call("rotate", name="me")
            await one.call("revoke", name="me", reason="retired")
            with pytest.raises(NotPermitted, match="permanently retired"):
                await one.call("rotate", name="me")
            with pytest.raises(Refused, match="revoked"):
                await one.call("remember", text="x", agent="me", namespace="commons/notes")

    run(main)
