"""Erasure on real nodes, checked by searching their files."""

import itertools
import shutil
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest

from hive.client.client import connect
from hive.errors import ConfigError, HiveError
from hive.node.config import NodeConfig
from hive.node.home import Home, initialise
from hive.node.identity.records import is_copied
from hive.protocol.erasure.receipts import ErasureReceipt
from hive.store.lmdb.consistency import check
from hive.trust.crypto.keys import PublicKey, verify
from tests.support.cli.shell import Laptop
from tests.support.node.node_processes import processes
from tests.support.node.node_world import HOUR_MS, eventually, found, living, run, until

SECRET = "the vault opens with zebra-4711"


def folders_with(home, trace=None):
    folders = set()
    for path in home.path.rglob("*"):
        with suppress(FileNotFoundError):
            if path.is_file() and (trace or SECRET.encode()) in path.read_bytes():
                folders.add(path.relative_to(home.path).parts[0])
    return folders


def configure(home, line):
    home.config_file.write_text(f"{home.config_file.read_text()}{line}\n")


def states(status):
    return {each["name"]: each["state"] for each in status["confirmed"] + status["unconfirmed"]}


@pytest.fixture
def home(tmp_path):
    return Home(initialise(tmp_path / "laptop", listen="127.0.0.1:0").path)


def test_holders_erase_while_running_and_confirm_by_receipt(launcher, tmp_path):
    realm = found(tmp_path, threshold=1)
    homes = [realm.member(org) for org in ("acme", "bell", "corp")]
    configure(homes[1], "erase_within_s = 1")
    acme, bell, corp = (Laptop(home.path) for home in homes)
    with processes(launcher) as start:
        nodes = [start(home) for home in homes]
        eventually(lambda: acme.ask("status")["peers"]["connected"] == 2, "a mesh")
        id = acme.ask("remember", SECRET, "--namespace", "commons/news")["id"]
        eventually(lambda: all(map(folders_with, homes)), "it is on every disk")
        assert "is not forgotten" in acme.type("forget", "--status", id).output
        assert acme.type("forget", "--status").exit_code == 2
        acme.ask("forget", id)
        expected = {"acme-1": "pending", "bell-1": "erased", "corp-1": "pending"}
        eventually(lambda: states(acme.ask("forget", "--status", id)) == expected, "bell erases")
        assert not folders_with(homes[1])
        assert [each.ask("status")["erasure"]["pending"] for each in (bell, corp)] == [0, 1]

        private = acme.ask("remember", SECRET, "--namespace", "acme/board")["id"]
        acme.ask("forget", private)
        acme.ask("compact")
        assert not folders_with(homes[0])
        assert states(acme.ask("forget", "--status", private)) == {"acme-1": "erased"}

        nodes[1].kill()
        assert nodes[2].stop() == 0
        assert not folders_with(homes[2]), "a stopping node erases"
        with nodes[0].client() as client:
            status = client.call("forget_status", id=id, wait_s=1)
        assert states(status) == {"acme-1": "erased", "bell-1": "erased", "corp-1": "no_answer"}
    for holder in status["confirmed"]:
        proof = holder["receipt"]
        receipt = ErasureReceipt.from_body_untrusted(bytes.fromhex(proof["body"]))
        key = PublicKey(proof["algorithm"], bytes.fromhex(proof["key"]))
        assert key == realm.homes[holder["name"]].open_keyring(None).signer("node").public
        assert (receipt.target.hex(), receipt.node.hex()) == (id, holder["node"])
        assert verify(key, receipt.LABEL, receipt.id, bytes.fromhex(proof["signature"]))
    said = acme.type("forget", "--status", id).stderr
    assert "2 of 3" in said, "receipts survive a restart"
    assert "never met are not listed" in said


def test_text_and_vectors_leave_the_indexes(home):
    async def main():
        async with living(home) as node:
            await until(lambda: node.is_settled, "it may write")
            kept = await node.call("remember", text="otters hold hands")
            memory = await node.call("remember", text=SECRET, source=SECRET, tags=["zebra-4711"])
            link = await node.call("link", subject="ann", relation="knows", object=SECRET)
            await node.call("recall", text="vault")
            await node.call("kg_query", entity="ann")
            await node.call("compact")
            vector = node.node.indexer.projection._embedder.embed([SECRET])[0].tobytes()
            assert folders_with(home) >= {"store", "graph"}
            assert folders_with(home, vector) == {"recall"}
            await node.call("forget", ids=[memory["id"], link["id"]])
            await node.call("compact")
            assert not folders_with(home, b"zebra") | folders_with(home, vector)
            assert (await node.call("recall", text="otters"))["hits"][0]["id"] == kept["id"]

    run(main)


def test_without_a_running_node_the_command_itself_erases(home):
    laptop = Laptop(home.path)
    id = laptop.ask("remember", SECRET)["id"]
    laptop.ask("forget", id)
    assert not folders_with(home)
    (old := home.path / "store.before-restore").mkdir()
    assert states(laptop.ask("forget", "--status", id)) == {"laptop": "old_store"}
    old.rmdir()
    assert states(laptop.ask("forget", "--status", id)) == {"laptop": "erased"}


def test_the_next_command_erases_what_has_expired(home, skew):
    configure(home, 'retention = ["home=1"]')
    with connect(home.path) as client:
        client.call("remember_many", items=[{"text": f"{SECRET} {n}"} for n in range(1_100)])
    assert folders_with(home)
    skew.ms += 25 * HOUR_MS
    connect(home.path).close()
    assert not folders_with(home)


def test_a_failing_pass_is_reported_and_retried(home, monkeypatch):
    full = shutil.disk_usage(home.path)._replace(free=0)

    async def main():
        async with living(home, erase_within_s=1) as node:
            await until(lambda: node.is_settled, "it may write")
            id = (await node.call("remember", text=SECRET))["id"]
            with monkeypatch.context() as patch:
                patch.setattr(shutil, "disk_usage", lambda _: full)
                await node.call("forget", ids=[id])
                await until(lambda: node.logged("erasure_failed"), "a pass fails")
                assert "erasure_failed" in str(await node.call("doctor"))
                assert not (await node.call("forget_status", id=id))["confirmed"]
            await until(lambda: node.logged("store_rewritten"), "a pass succeeds")
            assert not folders_with(home)
            assert "erasure_failed" not in str(await node.call("doctor"))

    run(main)


@pytest.mark.integration
def test_a_node_killed_while_erasing_keeps_its_writes_and_identity(launcher, home):
    kept, forgotten, numbers = [], [], itertools.count()

    def write(client):
        kept.append(client.call("remember", text=f"otter {next(numbers)}")["id"])

    def erase(client):
        id = client.call("remember", text=(text := f"{SECRET} {next(numbers)}."))["id"]
        client.call("forget", ids=[id])
        forgotten.append(text)
        client.call("compact")

    def repeat(node, action):
        with node.client() as client:
            while True:
                action(client)

    with ThreadPoolExecutor() as pool, processes(launcher) as start:
        for _ in range(3):
            node, goal = start(home), len(forgotten) + 3
            work = [pool.submit(repeat, node, action) for action in (write, erase)]
            eventually(lambda goal=goal: len(forgotten) >= goal, "some passes")
            eventually(lambda: list(home.store.glob("rewrite-*")), "a pass is running")
            assert not any(each.done() for each in work)
            node.kill()
            assert all(isinstance(each.exception(), HiveError) for each in work)
            with home.open_store(home.settings()) as store:
                assert all(store.delta(bytes.fromhex(id)).delta.body for id in kept)
                assert not check(store)
                assert not is_copied(home, store)
    connect(home.path).close()
    assert kept
    assert not any(folders_with(home, text.encode()) for text in forgotten)


def test_erasure_cannot_be_turned_off():
    with pytest.raises(ConfigError, match="erase_within_s"):
        NodeConfig(erase_within_s=0)
