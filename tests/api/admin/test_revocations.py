"""Revocations at a node: the contents of seals, doctor's reports, and refused requests."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import trio

from hive.errors import NotPermitted, Refused, StateError, StoreError
from hive.memory.deltas.log import Head
from hive.node import clocks
from hive.node.config import write
from hive.node.home import Home, initialise
from hive.node.identity.records import (
    FreshKeys,
    agent_renewal,
    agent_search,
    new_identity_request,
    node_renewal,
)
from hive.node.trust.seals import seal_of
from hive.protocol.refusals import REASONS
from hive.store.memory_store import MemoryStore
from hive.trust.envelope import sign_record
from hive.trust.records import chain_digest
from hive.trust.revocation import ROTATED, make_revocation
from hive.wire.clock import Hlc
from hive.wire.ids import DeltaId, Digest, Inception
from tests.support.node.node_world import federation, found, living, run, until

pytestmark = pytest.mark.virtual_time

REVOCATIONS = 40


def heads(count: int) -> list[Head]:
    author, writer = Inception(b"a" * 32), Inception(b"w" * 32)
    return [
        Head(Digest(bytes(32)), f"commons/{n}", author, writer, n + 1, DeltaId(b"d" * 32), Hlc(1))
        for n in range(count)
    ]


def test_a_seal_names_each_log_by_author_writer_and_namespace() -> None:
    entries = seal_of(MemoryStore(), heads(3))
    assert [entry.last_sequence for entry in entries] == [1, 2, 3]
    names = [chain_digest(h.author, h.writer, h.namespace) for h in heads(3)]
    assert [entry.chain for entry in entries] == names


def test_a_seal_of_private_logs_reads_no_trust_records(monkeypatch) -> None:
    monkeypatch.setattr(MemoryStore, "record_index", lambda *args, **more: pytest.fail("read"))
    (entry,) = seal_of(MemoryStore(), [replace(heads(1)[0], namespace="acme/users/ann")])
    assert (entry.last_sequence, entry.head) == (2, bytes(32))


def findings(told: dict[str, Any]) -> list[tuple[str, str, str]]:
    return [(each["severity"], each["code"], each["detail"]) for each in told["findings"]]


def test_doctor_and_refusals_distinguish_revocation_from_expiry(tmp_path: Path) -> None:
    initialise(tmp_path / "home", listen="127.0.0.1:0")

    async def main() -> None:
        async with living(Home(tmp_path / "home"), is_online=False) as one:
            await one.call("agent_issue", name="ann")
            await one.call("revoke", name="ann")
            told = await one.call("doctor")
            assert findings(told) == [("info", "revoked", "the agent ann")]
            assert "keys rotate" in told["findings"][0]["remedy"]
            assert not told["refuses_writes"]
            for verb, where in (("remember", {"namespace": "home"}), ("recall", {})):
                with pytest.raises(Refused, match="revoked") as caught:
                    await one.call(verb, text="x", agent="ann", **where)
                assert "keys rotate" in caught.value.hint
            with pytest.raises(NotPermitted, match="keys rotate"):
                await one.call("agent_renew", name="ann")
            await one.call("rotate", name="ann")
            await one.call("remember", text="x", agent="ann", namespace="home")
            await one.call("revoke", name="me")
            told = await one.call("doctor")
            assert ("error", "revoked", "the agent me") in findings(told)
            assert told["refuses_writes"]
            await one.call("rotate", name="me")
            await one.call("revoke", name="laptop")
            told = await one.call("doctor")
            assert ("error", "revoked", "the node laptop") in findings(told)
            assert told["refuses_writes"]
            await one.call("rotate", name="node")
            await one.call("remember", text="y", agent="ann", namespace="home")
            assert findings(await one.call("doctor")) == []

    run(main)


def test_doctor_explains_every_refusal_except_routine_ones(tmp_path: Path) -> None:
    initialise(tmp_path / "home", listen="127.0.0.1:0")

    async def main() -> None:
        async with living(Home(tmp_path / "home"), is_online=False) as one:
            one.node.metrics.refused.update(REASONS)
            told = await one.call("doctor")
            assert [each["code"] for each in told["findings"]] == [
                code
                for code in REASONS
                if code not in ("duplicate", "chain_unknown", "policy_unknown")
            ]
            assert not told["refuses_writes"]

    run(main)


def test_the_issuer_refuses_keys_of_another_organisation(tmp_path: Path) -> None:
    """An attacker with valid keys of bell asks acme's issuer to renew them."""
    realm = found(tmp_path, ("acme", "bell"))

    async def main() -> None:
        async with federation(realm.member("acme"), realm.member("bell")) as (acme, bell):
            service, keys = acme.node.identity.issuer_service, bell.node.keyring
            record = bell.node.peer.core.own.record
            known = acme.node.peer.core.trust
            await until(lambda: known.signed(record), "acme knows bell's node")
            agent = bell.node.identity.renewal.agents()["me"]
            await acme.node.admit([agent.to_bytes()])
            await until(lambda: known.signed(agent.id), "acme knows bell's agent")
            letters = [
                node_renewal(keys, record),
                new_identity_request(keys, record, FreshKeys.draw()),
                agent_renewal(bell.node.signers.named("agent-me"), agent.id),
                agent_search(bell.node.signers.named("agent-me")),
            ]
            for letter in letters:
                reply, made = service.renew(letter)
                assert not made
                assert not reply.records
                assert "organisation" in reply.refusal
            assert acme.node.metrics.counts["renewals_refused"] == len(letters)
            with pytest.raises(StateError, match="cannot revoke any identity"):
                await acme.call("revoke", name=agent.record.inception.hex())
            with pytest.raises(NotPermitted, match="only within their own"):
                await acme.call("propose_revocation", name="bell", kind="org")

    run(main)


def test_foreign_revocations_of_a_local_agent_do_not_crash_the_node(
    tmp_path: Path,
) -> None:
    """The node checks each revocation against the agent's logs, including writes in progress."""
    realm = found(tmp_path, ("acme", "bell"), threshold=1)

    async def main() -> None:
        async with federation(realm.member("acme"), realm.member("bell")) as (one, other):
            trust = one.node.peer.core.trust
            subject = Inception(one.node.identity.renewal.agents()["me"].record.inception)
            issuer = other.node.identity.issuer_service.issuer()
            assert issuer is not None

            async def write_on() -> None:
                while trust.revocation_index < REVOCATIONS:
                    await one.call("remember", text="otters")

            async with trio.open_nursery() as nursery:
                for _ in range(8):
                    nursery.start_soon(write_on)
                for generation in range(REVOCATIONS):
                    word = make_revocation(
                        federation=trust.federation,
                        org=Inception(issuer[0].record.org),
                        signer_record=issuer[0].id,
                        subject=subject,
                        generation=generation,
                        reason=ROTATED,
                        at_ms=clocks.read().wall_us // 1_000,
                    )
                    await other.node.admit([sign_record(word, issuer[1]).to_bytes()])
                    await one.call("remember", text="between two revocations")
            assert (await one.call("remember", text="after all"))["id"]

    run(main)


def test_doctor_reports_a_configured_agent_that_is_missing(tmp_path: Path) -> None:
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    home = Home(tmp_path / "home")
    write(home.config_file, home.settings(agent="ghost"))

    async def main() -> None:
        async with living(home, is_online=False) as one:
            with pytest.raises(StateError, match="ghost"):
                await one.call("remember", text="x")
            told = await one.call("doctor")
            assert told["refuses_writes"]
            assert "ghost" in told["findings"][0]["cause"]

    run(main)


@pytest.mark.integration
@pytest.mark.parametrize("restarts", [False, True])
def test_a_revocation_on_a_full_disk_fails_and_can_be_repeated(in_world, restarts) -> None:
    async def scenario(world):
        await world.call("acme-1", "agent_issue", name="thief")
        world.fill_disk("acme-1")
        for _ in range(2):
            with pytest.raises(StoreError, match=r"disk is full.*restart of this node may undo"):
                await world.call("acme-1", "revoke", name="thief")
            await world.advance(0.1)
        if restarts:
            await world.crash("acme-1")
        await world.settle()
        await world.call("acme-1", "revoke", name="thief")
        await world.crash("acme-1")
        await world.settle()
        with pytest.raises(Refused, match="revoked"):
            await world.call("acme-1", "remember", agent="thief", text="Still here")

    in_world(scenario, names=("acme-1",))
