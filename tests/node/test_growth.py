"""Routine jobs decode the rows that they need, not all that the home holds."""

import json

import pytest

from hive import connect, initialise
from hive.importers.exporting import export_lines
from hive.node.erasure.eraser import Eraser
from hive.node.home import Home
from hive.node.identity.records import compact
from hive.store.lmdb.blocks import is_block, run_in
from hive.store.lmdb.consistency import check
from hive.store.lmdb.store import LmdbStore, LmdbStoreConfig, open_environment
from tests.support.store.row_counts import counting_rows, update_indexes

COUNT = 640


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    initialise(path := tmp_path_factory.mktemp("growth") / "home")
    with connect(path) as client:
        for priority in (3, 10, 1):
            client.remember(f"Rule {priority}", priority=priority)
        client.update(client.remember("Demoted", priority=9)["id"], priority=0)
        client.remember("Only in metadata", metadata={"priority": 10})
        client.remember_many([{"text": f"Note number {n}"} for n in range(COUNT)])
        update_indexes(client)
    return Home(path)


def test_the_opening_context_reads_only_what_it_may_return(home):
    with connect(home.path) as client:
        update_indexes(client)
        with counting_rows() as rows:
            found = client.call("context", count=4)["memories"]
    assert [(x["text"], x["priority"]) for x in found[:3]] == [(f"Rule {n}", n) for n in (10, 3, 1)]
    assert found[3]["text"] not in ("Demoted", "Only in metadata")
    assert 4 <= len(rows) < COUNT / 4


def test_the_consistency_check_takes_no_intact_block_apart(home):
    with home.open_store(home.settings()) as store, counting_rows() as rows:
        assert check(store) == ()
    assert 0 < len(rows) < COUNT / 4


@pytest.mark.parametrize("table", ["log", "ids", "times"])
def test_the_consistency_check_finds_damage_in_the_middle_of_a_block(home, tmp_path, table):
    with home.open_store(home.settings()) as store:
        store.copy_to(tmp_path)
    env, tables = open_environment(tmp_path, LmdbStoreConfig())
    with env, env.begin(write=True) as txn:
        row, block = next(each for each in txn.cursor(db=tables.log) if is_block(each[1]))
        run = run_in(block)
        id, body = run.ids[9], run.columns.bodies[9]
        key, value = {
            "log": (row, block.replace(body, body.replace(b"Note", b"Vote"))),
            "ids": (id, row),
            "times": (next(x for x, _ in txn.cursor(db=tables.times) if id[:8] in x), b"\x09"),
        }[table]
        txn.put(key, value, db=getattr(tables, table))
    with LmdbStore(tmp_path) as store:
        assert [each.table for each in check(store)] == [table]


def test_an_export_reads_each_row_twice(home):
    with connect(home.path) as client:
        for text in ("Ended", "Ended, then tagged"):
            client.call("kg_invalidate", id=(id := client.remember(text)["id"]))
        client.update(id, tags=["old"])
        update_indexes(client)
        with counting_rows() as rows:
            export = export_lines(client)
        brief, full = (client.list(brief=each)["memories"] for each in (True, False))
        for one, other in zip(brief, full, strict=True):
            assert one.items() <= (other | {"chain": []}).items()
    assert COUNT <= len(rows) < 2.25 * COUNT  # once to list it, and once to look for damage
    assert sum("valid_until" in json.loads(each) for each in export.lines) == 2


@pytest.mark.parametrize("is_killed", [False, True])
def test_compact_keeps_the_indexes_unless_they_may_have_erased_text(home, monkeypatch, is_killed):
    async def without_a_pass(self, **_):
        pass

    def folders_with_marker():
        files = (x for x in home.path.rglob("*") if x.is_file() and b"zqmarker" in x.read_bytes())
        return {each.relative_to(home.path).parts[0] for each in files}

    with connect(home.path) as client:
        ids = [client.remember("zqmarker", key="zqmarker", tags=["zqmarker"])["id"]]
        ids += [client.call("link", subject="zqmarker", relation="is", object="secret")["id"]]
        update_indexes(client)
    assert folders_with_marker() == {"store", "recall", "graph"}
    with monkeypatch.context() as patch, connect(home.path) as client:
        if is_killed:
            patch.setattr(Eraser, "finish", without_a_pass)
        client.forget(ids)
    compact(home)
    assert folders_with_marker() == set()
    with counting_rows() as rows, connect(home.path) as client:
        assert client.recall("Rule 10")["hits"][0]["text"] == "Rule 10"
    assert (len(rows) >= COUNT) == is_killed
