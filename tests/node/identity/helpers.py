"""Helpers that several test files of this package use."""

from __future__ import annotations

import base64
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import trio

from hive.custody.file import FileKeyring
from hive.custody.passphrase import from_unlock_file
from hive.federation.file import founded_of
from hive.federation.renewal import renewed_issuer
from hive.node import clocks
from hive.node.clocks import now_ms
from hive.node.home import Home
from hive.node.identity.rotation import member
from hive.node.issuer.cosigning import countersigned
from hive.node.issuer.enrolment import join
from hive.node.issuer.messages import RenewalReply, RotationLetter
from hive.transport.stream_config import StreamConfig
from hive.trust.crypto.keys import Ed25519Key
from hive.trust.identity.rotation import next_generation
from hive.trust.records import AgentRecord
from hive.trust.verification.archive import RecordArchive
from hive.wire.ids import FederationId
from simulations.benchmarks.fixtures.homes import found_homes
from simulations.benchmarks.fixtures.population import populate
from tests.support.node.node_world import (
    HOUR_MS,
    Living,
    Realm,
    address,
    federation,
    found,
    living,
    run,
    settled,
)


def populated(folder, agent_count, day_count):
    folder.mkdir(exist_ok=True)
    (home,) = found_homes(folder, ("acme",))
    populate(home, "acme", agent_count, day_count)
    return home


def on_node(home, act):
    async def main():
        async with living(home, is_online=False) as one:
            await act(one)

    run(main)


def newest(store, name):
    stored = RecordArchive(store)
    return stored.current(next(stored.series_named(name)), now_ms())[-1]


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


DAY_MS = 24 * HOUR_MS


async def renew(node: Living, realm: Realm) -> None:
    known = await node.call("org_records")
    envelopes = [base64.b64decode(record) for record in known["records"]]
    now_ms = clocks.read().wall_us // 1_000
    founded = founded_of(FederationId(bytes.fromhex(known["federation"])), envelopes, now_ms)
    unlocked = from_unlock_file(realm.founder("acme"))
    assert unlocked is not None
    keyring = FileKeyring(realm.founder("acme"), unlocked, clocks.entropy)
    issuer = renewed_issuer(founded, keyring, now_ms)
    made = base64.b64encode(issuer.to_bytes()).decode()
    answer = await node.call("admit_records", records=[made])
    assert answer == {"outcomes": ["admitted"], "new": 1, "warnings": []}
