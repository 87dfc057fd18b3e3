"""Real nodes heal after a snapshot revert and after `hive restore`, and lose no write."""

from __future__ import annotations

import shutil
import subprocess
import sys

import pytest

from hive.client.client import connect
from hive.node.home import Home, initialise
from hive.node.issuer.enrolment import join
from tests.support.node.node_world import address, eventually

QUORUM = {"durability": "quorum:2", "timeout_s": 60}
PATIENCE_S = 90


@pytest.fixture
def pair(tmp_path, start):
    initialise(tmp_path / "a", org_name="acme", listen=address())
    a = start(Home(tmp_path / "a"))
    with a.client() as hive:
        hive.call("agent_issue", name="scout")
        join(tmp_path / "b", hive.call("invite", name="b")["invite"], listen=address())
    return a, start(Home(tmp_path / "b"))


def listed(process):
    with process.client() as hive:
        return sorted(each["text"] for each in hive.call("list", count=100)["memories"])


def assert_listed(processes, *texts):
    for each in processes:
        eventually(lambda each=each: listed(each) == sorted(texts), f"{texts}", PATIENCE_S)


def test_a_node_that_writes_offline_after_a_snapshot_revert_loses_nothing(pair, start, tmp_path):
    a, b = pair
    data, snapshot = a.home.store / "data.mdb", tmp_path / "snapshot.mdb"
    with a.client() as hive:
        early, late = (hive.remember(text)["id"] for text in ("forgotten early", "forgotten late"))
    a.stop()
    shutil.copyfile(data, snapshot)
    a = start(a.home)
    with a.client() as hive:
        trades = [hive.call("remember", text=f"trade {n}", **QUORUM)["id"] for n in range(3)]
        hive.call("forget", ids=[early, trades[0]])
        hive.call("update", id=trades[1], text="trade 1, amended")
        hive.call(
            "remember", text="other namespace", namespace="acme/desk", agent="scout", **QUORUM
        )
    assert_listed([b], "forgotten late", "trade 1, amended", "trade 2", "other namespace")
    a.kill(), b.stop()  # a clean stop would erase, which moves the store to another inode
    shutil.copyfile(snapshot, data)

    with connect(a.home.path) as hive:
        assert hive.is_embedded
        draft = hive.remember("draft")["id"]
        hive.call("update", id=draft, text="final", agent="scout")  # in a log that does not fork
        hive.call("forget", ids=[late])
        hive.call("link", subject="pump", relation="at", object="dock 3")
        ended = hive.call("link", subject="pump", relation="at", object="dock 1")["id"]
        hive.call("kg_invalidate", id=ended, agent="scout")
    a = start(a.home)
    with a.client() as hive:
        hive.call("remember", text="while b is away", namespace="acme/desk", agent="scout")
    b = start(b.home)

    texts = ["trade 1, amended", "trade 2", "other namespace", "final", "while b is away"]
    assert_listed([a, b], *texts)
    a.kill()
    a = start(a.home)
    with a.client() as hive:
        hive.call("remember", text="later", **QUORUM)
        hive.call("remember", text="later too", namespace="acme/desk", agent="scout", **QUORUM)
    assert_listed([a, b], *texts, "later", "later too")
    for process in (a, b):
        with process.client() as hive:
            assert hive.call("get", id=trades[2])["id"] == trades[2]
            links = hive.call("kg_query", entity="pump")["links"]
            assert [each["object"] for each in links] == ["dock 3"]
            log = hive.call("log")
            assert (len(log["forks"]), len(log["healed_forks"])) == (0, 2)
            assert [f for f in hive.call("doctor")["findings"] if f["severity"] == "error"] == []


@pytest.mark.slow
def test_a_node_that_writes_offline_after_hive_restore_loses_nothing(pair, start, tmp_path):
    def run(*arguments):
        command = [sys.executable, "-m", "hive.cli", *arguments, "--home", str(a.home.path)]
        subprocess.run(command, check=True, capture_output=True)

    a, b = pair
    with a.client() as hive:
        gone = hive.remember("forgotten")["id"]
    run("backup", str(tmp_path / "backup"))
    with a.client() as hive:
        hive.call("forget", ids=[gone])
        hive.call("remember", text="after the backup", **QUORUM)
    a.stop(), b.stop()
    shutil.rmtree(a.home.store)
    run("restore", str(tmp_path / "backup"))
    run("remember", "after the restore")
    a, b = start(a.home), start(b.home)
    assert_listed([a, b], "after the backup", "after the restore")
    with a.client() as hive:
        hive.call("remember", text="later", **QUORUM)
        assert hive.call("log")["forks"] == []
