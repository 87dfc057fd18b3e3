"""Damaged entries come back from peers, without a fork and without forgotten text."""

from __future__ import annotations

import shutil
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import pytest
import trio

from hive.errors import HiveError
from hive.node.home import Home, initialise
from hive.node.identity.records import clear_copy_mark
from hive.node.issuer.enrolment import join
from hive.node.monitoring.status import held
from hive.protocol.persistence.damage import PAGE, find_damage
from hive.store.lmdb.consistency import check
from hive.store.lmdb.store import DATA_FILE
from tests.node.node_damage import Disk, disk_of
from tests.support.node.node_world import Living, address, federation, living, run, settled, until

pytestmark = pytest.mark.virtual_time


@dataclass
class Pair:
    """Two stopped nodes with the same memories, and the ids of those by name."""

    a: Home
    b: Home
    ids: dict[str, str]
    saved: dict[Path, bytes]


async def _forget(node: Living, id: str) -> str:
    await node.call("forget", ids=[id])
    return node.node.store.forgets_of(bytes.fromhex(id))[0].forgetting.hex()


async def _fill(a: Living, b: Living) -> dict[str, str]:
    ids = {}
    for writer, prefix in ((a, "peer"), (b, "own")):
        for name in ("first", "middle", "secret"):
            ids[f"{prefix} {name}"] = (await writer.call("remember", text=f"{prefix} {name}"))["id"]
        items = [{"text": f"{prefix} batch {number}"} for number in range(5)]
        ids[f"{prefix} batch"] = (await writer.call("remember_many", items=items))["ids"][0]
        await writer.call("link", subject=prefix, relation="knows", object="damage")
        ids[f"{prefix} forget"] = await _forget(writer, ids[f"{prefix} secret"])
        ids[f"{prefix} last"] = (await writer.call("remember", text=f"{prefix} last"))["id"]
    await until(lambda: held(a.node) == held(b.node), "both hold everything")
    await b.call("recall", text="middle")
    return ids


def make_pair(folder: Path) -> Pair:
    a, b, ids = Home(folder / "a"), Home(folder / "b"), {}
    initialise(a.path, name="a", org_name="acme", listen=address())

    async def main() -> None:
        async with living(a) as first:
            invite = (await first.call("invite", name="b", writer=True))["invite"]
            await trio.to_thread.run_sync(lambda: join(b.path, invite, listen=address()))
            async with living(b) as second:
                await settled([first, second])
                ids.update(await _fill(first, second))

    run(main)
    files = [each for each in folder.rglob("*") if each.is_file()]
    return Pair(a, b, ids, {each: each.read_bytes() for each in files})


def reset(pair: Pair) -> Pair:
    """Puts the files back, under the same identities."""
    for home in (pair.a, pair.b):
        for index in (home.recall, home.graph):
            shutil.rmtree(index, ignore_errors=True)
    for path, content in pair.saved.items():
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content)
    for home in (pair.a, pair.b):
        with home.open_store(home.settings()) as store:
            store.apply(clear_copy_mark(home))
    return pair


@pytest.fixture(scope="module")
def made(tmp_path_factory: pytest.TempPathFactory) -> Pair:
    return make_pair(tmp_path_factory.mktemp("pair"))


@pytest.fixture
def pair(made: Pair) -> Pair:
    return reset(made)


async def require_healthy(a: Living, b: Living, ids: dict[str, str]) -> None:
    assert check(b.node.store) == ()
    for name in ("own first", "own middle", "own last", "peer middle", "own batch 3"):
        texts = [hit["text"] for hit in (await b.call("recall", text=name, count=20))["hits"]]
        assert texts.count(name) == 1
    for name in ("own secret", "peer secret"):
        assert (await b.call("show", id=ids[name]))["state"] == "forgotten"
    after = (await b.call("remember", text="after the repair"))["id"]
    await until(lambda: a.holds(after) and held(a.node) == held(b.node), "the log goes on")
    assert not a.node.store.forks()
    assert not b.node.store.forks()


def _entries(disk: Disk, ids: dict[str, str]) -> None:
    disk.flip("bodies", disk.row(ids["own first"]), b"own first")
    disk.delete("bodies", disk.row(ids["peer first"]))
    disk.flip("log", disk.row(ids["own middle"]), b"acme")
    disk.put("log", disk.row(ids["own last"]), b"\x01garbage")
    disk.flip("log", disk.row(ids["peer middle"]), -40)
    disk.flip("log", disk.row(ids["peer last"]), 0, 2)
    disk.flip("log", disk.row(ids["own batch"]), b"own batch 3")
    disk.put("log", disk.row(ids["peer batch"]), disk.get("log", disk.row(ids["peer batch"]))[:300])


def _lost_entries(disk: Disk, ids: dict[str, str]) -> None:
    for name in ("own first", "own middle", "peer last", "own secret"):
        disk.lose(ids[name])


def _forgets(disk: Disk, ids: dict[str, str]) -> None:
    for key in disk.keys("forgets"):
        disk.delete("forgets", key)
    disk.flip("bodies", disk.row(ids["own forget"]), 20)
    disk.flip("log", disk.row(ids["peer secret"]), 0, 3)


def _records(disk: Disk, ids: dict[str, str]) -> None:
    (key,) = [
        key
        for key in disk.keys("records")
        if b"\xa5agent" in disk.get("records", key) and b"\xa2me" in disk.get("records", key)
    ]
    disk.flip("records", key, -3)


def _indexes(disk: Disk, ids: dict[str, str]) -> None:
    disk.delete("ids", bytes.fromhex(ids["own middle"]))
    disk.flip("ids", bytes.fromhex(ids["peer first"]), -1)
    disk.delete("positions", disk.keys("positions")[1])
    disk.flip("times", disk.keys("times")[0], 0)
    disk.delete("times", disk.keys("times")[-1])
    disk.delete("by_space", disk.keys("by_space")[0])
    for key in disk.keys("chains"):
        disk.flip("chains", key, 11, 4)


@pytest.mark.parametrize("damage", [_entries, _lost_entries, _forgets, _records, _indexes])
def test_repair_replaces_what_is_damaged(pair: Pair, damage: Callable[..., Any]) -> None:
    with disk_of(pair.b) as disk:
        damage(disk, pair.ids)

    async def main() -> None:
        async with living(pair.b, is_online=False) as alone:
            found = await alone.call("repair", dry_run=True)
            assert found["remaining"] or alone.logged("indexes_repaired")
            remedies = [each["remedy"] for each in (await alone.call("doctor"))["findings"]]
            assert not found["remaining"] or any("`hive repair`" in each for each in remedies)
        async with federation(pair.a, pair.b) as (a, b):
            assert (await b.call("repair"))["remaining"] == 0
            await require_healthy(a, b, pair.ids)

    run(main)


def test_a_node_repairs_damage_automatically(pair: Pair) -> None:
    with disk_of(pair.b) as disk:
        _entries(disk, pair.ids)

    async def main() -> None:
        async with federation(pair.a, pair.b) as (a, b):
            await until(lambda: b.logged("damage_repaired"), "the node repairs its store")
            await require_healthy(a, b, pair.ids)

    run(main)


def test_a_scan_leaves_the_writes_made_during_it_to_the_next(pair: Pair) -> None:
    items = [{"text": f"note {number}"} for number in range(PAGE)]

    async def main() -> None:
        async with living(pair.a, is_online=False) as a:
            store, federation_id = a.node.store, a.node.facades.federation
            await a.call("remember_many", items=items)
            before_count = find_damage(store, federation_id).checked_count
            batches = [items] * 2

            def write() -> None:
                if batches:
                    trio.from_thread.run(partial(a.call, "remember_many", items=batches.pop()))

            found = await trio.to_thread.run_sync(find_damage, store, federation_id, write)
            assert not found
            assert found.checked_count == before_count
            assert find_damage(store, federation_id).checked_count == before_count + 2 * PAGE

    run(main)


def test_a_peer_that_missed_a_forget_does_not_revive_the_text(pair: Pair) -> None:
    target = pair.ids["own middle"]

    async def forget() -> None:
        async with living(pair.b) as b:
            async with living(pair.a) as a:
                await settled([a, b])
            pair.ids["late forget"] = await _forget(b, target)

    async def main() -> None:
        async with federation(pair.a, pair.b) as (_, b):
            assert (await b.call("repair", wait_s=2))["remaining"] == 1  # the forget's only copy
            assert (await b.call("show", id=target))["state"] == "forgotten"
            assert b"own middle" not in (pair.b.store / DATA_FILE).read_bytes()

    run(forget)
    with disk_of(pair.b) as disk:
        disk.flip("log", disk.row(target), b"acme")
        disk.flip("bodies", disk.row(pair.ids["late forget"]), 20)
        disk.delete("forgets", bytes.fromhex(target + pair.ids["late forget"]))
    run(main)


def test_a_damaged_head_refuses_writes_instead_of_forking(pair: Pair) -> None:
    with disk_of(pair.a) as disk:
        for key in disk.keys("chains"):
            disk.flip("chains", key, 11, 8)

    async def main() -> None:
        async with living(pair.a, is_online=False) as a:
            with pytest.raises(HiveError, match="end of a log is damaged") as refused:
                await a.call("remember", text="this would fork the log")
            assert "`hive repair`" in refused.value.hint
            assert (await a.call("repair"))["index_faults"] == 2
            after = (await a.call("remember", text="after the repair"))["id"]
        async with federation(pair.a, pair.b) as (_, b):
            await until(lambda: b.holds(after), "the peer accepts the write")

    run(main)
