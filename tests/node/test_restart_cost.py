"""After a stop or a kill, a node checks again only what changed since its saved marks."""

from collections import Counter

import pytest

from hive.node.runtime.maintenance.replication_lag import replication_status
from hive.node.runtime.maintenance.scrubber import Scrubber
from hive.protocol.certified_log.anchors.index import LogCatalogue
from hive.protocol.consensus.final_past.finality import Finality
from hive.protocol.durability.lag import LagMonitor
from hive.protocol.ports import DropMeta, Truncate
from hive.protocol.state import marks

COUNT = 24


@pytest.fixture
def work(monkeypatch):
    """The scans, anchor checks and probed logs of acme-1."""
    counts = Counter()

    def count(cls, method, name, owner, size=lambda *_: 1):
        original = getattr(cls, method)

        def counted(self, *arguments):
            counts[name] += size(*arguments) if owner(self).own.name == "acme-1" else 0
            return original(self, *arguments)

        monkeypatch.setattr(cls, method, counted)

    count(Scrubber, "_scan", "scans", lambda x: x._driver.facades)
    count(Finality, "covered", "anchors", lambda x: x._core)
    count(
        LagMonitor,
        "_ask_for_heads",
        "probes",
        lambda x: x.core,
        lambda by_peer: sum(map(len, by_peer.values())),
    )
    monkeypatch.setattr(marks, "STEP_COUNT", 1)
    return counts


async def fill(world):
    for number in range(COUNT):
        await world.call("acme-1", "remember", text="a note", namespace=f"acme/users/{number}")
    await world.settle()
    await world.advance(20)


async def restart(world, work, how="crash"):
    await getattr(world, how)("acme-1")
    work.clear()
    await world.restart("acme-1")
    await world.advance(20)


async def at_risk(world):
    rows = await replication_status(world.node("acme-1").driver)
    return {each["namespace"] for each in rows if each["at_risk"]}


def assert_all_checked(work):
    assert work["scans"] == 1
    assert min(work["anchors"], work["probes"]) >= COUNT


@pytest.mark.parametrize("how", ["stop", "crash"])
def test_a_restart_without_changes_checks_nothing(in_world, work, how):
    @in_world
    async def scenario(world):
        await fill(world)
        await restart(world, work, how)
        assert not await at_risk(world)
        assert not +work


def test_writes_that_were_pending_at_a_kill_are_still_replicated_and_anchored(in_world, work):
    @in_world
    async def scenario(world):
        await fill(world)
        await world.stop("acme-2")
        await world.call("acme-1", "remember", text="listed in the mark", namespace="acme/users/0")
        await world.call("acme-1", "remember", text="replicated", namespace="commons")
        await world.advance(20)
        await world.call("acme-1", "remember", text="after the mark", namespace="acme/late")
        await restart(world, work)
        assert await at_risk(world) == {"acme/users/0", "acme/late"}
        await world.restart("acme-2")
        await world.settle()
        await world.advance(10)
        assert not await at_risk(world)
        assert 0 < work["anchors"] < COUNT
        node = world.node("acme-1")
        (head,) = node.store.heads("acme/late")
        assert node.peer.governance.anchoring.finality.covered(head) == (1, True)


def test_a_log_that_lost_its_anchor_is_checked_after_a_kill(in_world, work, monkeypatch):
    @in_world
    async def scenario(world):
        await fill(world)
        node = world.node("acme-1")
        anchoring = node.peer.governance.anchoring
        monkeypatch.setattr(anchoring, "_anchor", lambda now: None)
        anchoring.roots.index.uncovered[node.store.heads("acme/users/3")[0].chain] = None
        await world.advance(10)
        await restart(world, work)
        assert +work == {"anchors": 1}


def test_anchor_groups_are_loaded_on_demand(in_world, work, monkeypatch):
    """Data of an earlier release has no entries by path. They are added with the next anchor."""
    loaded, load = [], LogCatalogue._load
    monkeypatch.setattr(LogCatalogue, "_load", lambda *x: loaded.append(x[1]) or load(*x))

    async def groups_read_by_a_restart(world):
        loaded.clear()
        await restart(world, work)
        count, node = sum("root-index/group/" in name for name in loaded), world.node("acme-1")
        covered = node.peer.governance.anchoring.finality.covered
        assert all(covered(*node.store.heads(f"acme/users/{n}")) == (1, True) for n in range(COUNT))
        return count

    @in_world
    async def scenario(world):
        await fill(world)
        assert await groups_read_by_a_restart(world) == 0
        store, prefix = world.node("acme-1").store, "governance/root-index/path"
        while (name := store.meta_after(prefix)[0]).startswith(prefix):
            store.apply([DropMeta(name)])
        assert await groups_read_by_a_restart(world) == COUNT
        await world.call("acme-1", "remember", text="new", namespace="acme/new")
        await world.advance(30)
        assert await groups_read_by_a_restart(world) == 0


def test_a_truncation_invalidates_the_marks(in_world, work):
    @in_world
    async def scenario(world):
        await world.call("acme-1", "remember", text="cut", namespace="acme/cut")
        await fill(world)
        node = world.node("acme-1")
        node.peer.write_queue.retry_later([Truncate(node.store.heads("acme/cut")[0].chain, 0)])
        await world.advance(20)
        await restart(world, work)
        assert_all_checked(work)
        await restart(world, work)
        assert not +work


def test_a_repair_invalidates_the_marks(in_world, work):
    @in_world
    async def scenario(world):
        await fill(world)
        store = world.node("acme-1").store
        (head,) = store.heads("acme/users/3")
        with store._file.env.begin(write=True) as txn:
            assert txn.delete(head.author + head.chain, db=store.tables.by_author)
        assert (await world.node("acme-1").storage.scrubber.scan()).index_fault_count
        await restart(world, work)
        assert_all_checked(work)


@pytest.mark.parametrize("days", [1.1, -1])
def test_a_scan_runs_if_the_last_is_a_day_old_or_in_the_future(in_world, work, days):
    @in_world
    async def scenario(world):
        await fill(world)
        work.clear()
        await world.machines["acme-1"].set_clock(days, restart=True)
        await world.advance(5)
        assert work["scans"] == 1
