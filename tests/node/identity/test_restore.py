"""A restore does not bring back what was forgotten or revoked after the backup."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest
import trio

from hive.errors import NotPermitted
from hive.node import clocks
from hive.node.home import Home
from hive.node.identity import rotation
from hive.node.issuer.enrolment import join
from hive.store.backups.backup import restore
from hive.store.lmdb.store import LmdbStore
from hive.trust.envelope import sign_record
from hive.trust.revocation import COMPROMISED, make_revocation
from hive.wire.ids import DeltaId, Inception
from tests.support.node.node_world import Living, address, federation, found, living, run, until

pytestmark = pytest.mark.virtual_time

SPACE = "commons/notes"


def put_back(home: Home, backup: Path) -> None:
    """Restores a backup as `hive restore` does."""
    fresh = home.path / "store.restored"
    with LmdbStore(home.store) as newer:
        restore(backup, fresh, newer=newer)
    if home.recall.exists():  # a node that stops soon after its start has not made an index yet
        shutil.rmtree(home.recall)
    shutil.rmtree(home.store)
    fresh.rename(home.store)


async def state_of(node: Living, id: str) -> str:
    return str((await node.call("show", id=id))["state"])


def test_an_offline_peer_learns_of_a_forget_although_its_author_node_was_restored(
    tmp_path: Path,
) -> None:
    realm = found(tmp_path, ("acme", "bell"), threshold=1)
    acme, bell = realm.member("acme"), realm.member("bell")

    async def main() -> None:
        async with federation(acme, bell) as (one, other):
            id = (await one.call("remember", text="bed seven has a fever", namespace=SPACE))["id"]
            await until(lambda: other.holds(id), "both hold it")
            await one.call("backup", path=str(tmp_path / "monday"))
        async with living(acme, is_online=False) as alone:
            await until(lambda: alone.is_settled, "it may write")
            await alone.call("forget", ids=[id])
        put_back(acme, tmp_path / "monday")
        async with federation(acme, bell) as (one, other):
            assert await state_of(one, id) == "forgotten"
            store, named = other.node.store, [DeltaId(bytes.fromhex(id))]
            await until(lambda: store.named_by_forgets(named), "who was away hears of it")
            assert await state_of(other, id) == "forgotten"

    run(main)


def test_writes_cut_off_by_a_revocation_are_not_restored(tmp_path: Path) -> None:
    home = found(tmp_path, ("acme",)).member("acme")

    async def revoke_all_of(node: Living, agent: str) -> None:
        """Revokes the agent and all that it wrote."""
        issuer = node.node.identity.issuer_service.issuer()
        assert issuer is not None
        subject = node.node.identity.renewal.agents()[agent].record
        word = make_revocation(
            federation=node.node.peer.core.federation,
            org=Inception(subject.org),
            signer_record=issuer[0].id,
            subject=Inception(subject.inception),
            generation=subject.generation,
            reason=COMPROMISED,
            at_ms=clocks.read().wall_us // 1_000,
        )
        await node.node.admit([sign_record(word, issuer[1]).to_bytes()])

    async def main() -> None:
        async with federation(home) as (one,):
            await one.call("agent_issue", name="mole")
            await one.call("remember", text="the otter is a spy", agent="mole", namespace=SPACE)
            await one.call("backup", path=str(tmp_path / "monday"))
            assert (await one.call("recall", text="otter"))["hits"]
            await revoke_all_of(one, "mole")
            assert not (await one.call("recall", text="otter"))["hits"]
        put_back(home, tmp_path / "monday")
        for _ in range(2):
            async with federation(home) as (one,):
                assert not (await one.call("recall", text="otter"))["hits"]
                assert not one.node.store.heads(SPACE)

    run(main)


def test_an_invite_used_after_the_backup_stays_used(tmp_path: Path) -> None:
    home = found(tmp_path, ("acme",)).member("acme")

    async def joined(name: str, invite: str) -> None:
        await trio.to_thread.run_sync(lambda: join(tmp_path / name, invite, listen=address()))

    async def main() -> None:
        async with federation(home) as (one,):
            invite = (await one.call("invite", name="acme-2", region="us-east"))["invite"]
            await one.call("backup", path=str(tmp_path / "monday"))
            await joined("acme-2", invite)
        put_back(home, tmp_path / "monday")
        async with federation(home) as (one,):
            with pytest.raises(NotPermitted, match="does not know the invite"):
                await joined("thief", invite)
            invite = (await one.call("invite", name="acme-3", region="us-east"))["invite"]
            await joined("acme-3", invite)

    run(main)


def test_a_restored_node_does_not_seal_logs_whose_end_it_may_lack(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The backup has a pending revocation of a rotated key, which was completed afterwards."""
    realm = found(tmp_path, ("acme", "bell"), threshold=1)
    acme, bell = realm.member("acme"), realm.member("bell")

    async def refuse(*_: object) -> None:
        raise NotPermitted("the issuer is asleep")

    async def main() -> None:
        async with federation(acme, bell) as (one, other):
            await one.call("remember", text="under the former key", namespace=SPACE)
            with monkeypatch.context() as asleep:
                asleep.setattr(rotation, "_end_former", refuse)
                assert not (await one.call("rotate", name="me"))["is_old_key_ended"]
                await one.call("backup", path=str(tmp_path / "monday"))
            assert await rotation.end_former_generations(one.node) == ()
            await until(lambda: other.node.peer.core.trust.revocation_index, "it ended")
        shutil.rmtree(acme.store)
        restore(tmp_path / "monday", acme.store)
        async with federation(acme, bell) as (one, other):
            await one.call("remember", text="under the new one", namespace=SPACE)
            assert other.node.peer.core.trust.revocation_index == 1

    run(main)
