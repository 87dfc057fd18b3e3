"""Commands and ceremonies whose seal needs pages. The limit of a small seal is lowered to 3 logs;
`hive bench seals` runs the real sizes."""

import base64
from pathlib import Path

import pytest
import trio

from hive.errors import HiveError, MalformedFrame
from hive.federation.ceremony import combine_ceremony, sign_ceremony
from hive.federation.file import read_revocation
from hive.federation.seal_files import without_pages
from hive.memory.proofs.bundle import verify_bundle
from hive.node.first_node import open_founder
from hive.node.home import Home, initialise
from hive.node.issuer.enrolment import join
from hive.node.trust import seals, signing
from hive.trust.records import SEAL_ENTRY_COUNT_MAX, PagedRevocation, RevocationRecord
from tests.support.node.node_world import address, federation, found, living, run, settled, until

pytestmark = pytest.mark.virtual_time

LOG_COUNT = 5


@pytest.fixture(autouse=True)
def small_seals(monkeypatch):
    monkeypatch.setattr(seals, "SEAL_ENTRY_COUNT_MAX", 3)


async def write_logs(one, prefix="commons"):
    return [
        (await one.call("remember", text="otter", namespace=f"{prefix}/{n}"))["id"]
        for n in range(LOG_COUNT)
    ]


def has_whole_seal(one) -> bool:
    return bool(one.node.trust.seal_pages.roots) and not one.node.peer.seal_sync.missing_counts()


def test_a_large_rotation_after_a_plain_init_keeps_every_write(tmp_path: Path):
    initialise(tmp_path / "home", listen="127.0.0.1:0")

    async def main():
        async with living(Home(tmp_path / "home"), is_online=False) as one:
            ids = await write_logs(one, "home")
            assert (await one.call("rotate", name="node"))["is_old_key_ended"]
            await one.call("agent_issue", name="ann")
            await one.call("revoke", name="ann")
            kinds = [type(each.record) for each in one.node.trust.records_of(RevocationRecord)]
            assert kinds == [PagedRevocation, RevocationRecord]
        async with living(Home(tmp_path / "home"), is_online=False) as one:
            assert has_whole_seal(one)
            bundle = base64.b64decode((await one.call("bundle", ids=ids))["bundle"])
            assert verify_bundle(bundle, None, signing.record_time_ms()).totals == {
                "valid": LOG_COUNT
            }

    run(main)


@pytest.mark.release
def test_an_agent_of_4100_namespaces_is_revoked_after_a_plain_init(tmp_path: Path, monkeypatch):
    monkeypatch.setattr(seals, "SEAL_ENTRY_COUNT_MAX", SEAL_ENTRY_COUNT_MAX)
    initialise(tmp_path / "home", listen="127.0.0.1:0")

    async def main():
        async with living(Home(tmp_path / "home"), is_online=False) as one:
            await one.call("agent_issue", name="app")
            for number in range(4_100):
                namespace = f"home/users/u{number}"
                last = await one.call("remember", agent="app", text="Hello", namespace=namespace)
            await one.call("revoke", name="app")
            assert has_whole_seal(one)
            assert (await one.call("get", id=last["id"]))["text"] == "Hello"
            with pytest.raises(HiveError, match="revoked"):
                await one.call("remember", agent="app", text="Again", namespace=namespace)

    run(main)


def test_the_issuer_takes_the_pages_of_another_nodes_rotation(tmp_path: Path):
    realm = found(tmp_path, ("acme",))

    async def main():
        async with federation(realm.member("acme")) as (one,):
            invite, home = (await one.call("invite", name="acme-2"))["invite"], tmp_path / "acme-2"
            await trio.to_thread.run_sync(lambda: join(home, invite, listen=address()))
            async with living(Home(home)) as two:
                await settled([one, two])
                rights = [{"prefix": "commons", "actions": ["remember"]}]
                text = await one.call("invite", name="scout", kind="agent", capabilities=rights)
                await two.call("agent_join", invite=text["invite"])
                ids = [
                    (await two.call("remember", text="a", agent="scout", namespace=name))["id"]
                    for name in (f"commons/{n}" for n in range(LOG_COUNT))
                ]
                assert (await two.call("rotate", name="node"))["is_old_key_ended"]
                await until(lambda: has_whole_seal(two), "the rotated node has the pages")
                await until(lambda: all(map(one.holds, ids)), "the issuer's node has all")
                assert all(map(two.holds, ids))

    run(main)


@pytest.mark.parametrize("kind", ["issuer", "org"])
def test_a_node_that_its_revocation_ends_still_hands_over_the_pages(tmp_path: Path, kind: str):
    realm = found(tmp_path, ("acme", "bell"), threshold=1)

    async def main():
        async with federation(realm.member("acme"), realm.member("bell")) as (acme, bell):
            await settled([acme, bell])
            ids = await write_logs(acme)
            await until(lambda: all(map(bell.holds, ids)), "bell has the logs")
            made = await acme.call("propose_revocation", name="acme", kind=kind)
            assert made["sealed_chains"] == LOG_COUNT
            (late, *_) = await write_logs(acme)
            await until(lambda: bell.holds(late), "bell has a write beyond the seal")
            proposal, now_ms = made["proposal"].encode(), signing.record_time_ms()
            signature = sign_ceremony(proposal, open_founder(realm.founder("acme"), None))
            file = combine_ceremony(proposal, [signature], now_ms)
            with pytest.raises(MalformedFrame, match="all pages"):
                read_revocation(without_pages(file), now_ms)
            envelopes = read_revocation(file, now_ms)[0].envelopes
            records = [base64.b64encode(each).decode() for each in envelopes]
            assert (await acme.call("admit_records", records=records))["warnings"] == []
            await until(lambda: has_whole_seal(bell) and not bell.holds(late), "bell applied it")
            assert all(map(bell.holds, ids))

    run(main)
