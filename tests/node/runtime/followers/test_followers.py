"""Reads beside a partner's backlog. The background loops are off, so all work is a read's own."""

import pytest
import trio

from hive.node.runtime.followers import backlog
from hive.node.runtime.followers.backlog import Backlog, Lane, Need, WaitBudget
from hive.node.runtime.followers.index_follower import IndexFollower
from hive.node.runtime.followers.indexer import Indexer

COUNT = 80
NAMES = ("acme-1", "bell-1")


@pytest.fixture
def steps(monkeypatch):
    """The index and the deltas of each indexing step."""
    taken = []
    load = IndexFollower._load

    def recording(follower, rows, bytes_max):
        batch, reached = load(follower, rows, bytes_max)
        taken.append((follower, [held.delta for held in batch]))
        return batch, reached

    async def idle(follower):
        await trio.sleep_forever()

    monkeypatch.setattr(IndexFollower, "_load", recording)
    monkeypatch.setattr(IndexFollower, "follow", idle)
    return taken


@pytest.fixture
def run(in_world, steps):
    def with_clients(scenario):
        async def main(world):
            def client(node):
                return lambda operation, **arguments: world.call(node, operation, **arguments)

            await world.call("acme-1", "remember", text="Pump seven leaks", namespace="acme")
            await world.call("acme-1", "recall", text="pump")
            await scenario(world, *map(client, NAMES))

        in_world(main, names=NAMES)

    return with_clients


async def share(world, words=1):
    items = [{"text": f"Report R{number}" + " on the depot" * words} for number in range(COUNT)]
    written = await world.call("bell-1", "remember_many", items=items, namespace="commons")
    await world.settle()
    return written["ids"]


def texts(answer):
    return [hit["text"] for hit in answer["hits"]]


def test_private_calls_index_none_of_a_partners_documents_or_links(run, steps):
    async def scenario(world, acme, bell):
        links = [{"subject": "pump", "relation": "feeds", "object": f"t{n}"} for n in range(COUNT)]
        await bell("link_many", links=links, namespace="commons")
        await share(world)
        steps.clear()
        for restart in (world.stop, world.crash, None):
            await acme("remember", text="The valve is shut", key="valve", namespace="acme")
            await acme("remember", text="The valve is open", key="valve", namespace="acme")
            link = {"subject": "pump", "relation": "has", "object": "valve"}
            await acme("link_many", links=[link], namespace="acme", once=True)
            found = await acme("recall", text="pump valve", prefix="acme")
            assert sorted(texts(found)) == ["Pump seven leaks", "The valve is open"]
            assert (found["exact"], "incomplete" in found) == (True, False)
            assert len((await acme("list", prefix="acme"))["memories"]) == 2
            assert len((await acme("kg_query", entity="pump", prefix="acme"))["links"]) == 1
            memory = await acme("get", key="valve", namespace="acme")
            if restart:
                await restart("acme-1")
                await world.settle()
        await acme("dispute", id=memory["id"], because="It is stuck")
        await acme("forget", ids=[(await acme("remember", text="Oops", namespace="acme"))["id"]])
        assert {delta.header.namespace for _, batch in steps for delta in batch} == {"acme"}

        node = world.node("acme-1")
        await node.indexer.catch_up()
        await node.graph.catch_up()
        assert len((await acme("list", count=200))["memories"]) == COUNT + 2
        repeated = "SELECT 1 FROM marks GROUP BY row, target, kind HAVING count(*) > 1"
        assert not await node.graph.read(lambda index: index.db.execute(repeated).fetchall())
        assert await node.graph.read(lambda index: index.newest_ahead()) is None

    run(scenario)


def test_a_plain_recall_stops_waiting_and_says_so_while_other_reads_wait(run, steps, monkeypatch):
    index_rows = Indexer._index_rows

    async def slowly(*arguments, **options):
        await trio.sleep(0.05)
        return await index_rows(*arguments, **options)

    async def scenario(world, acme, bell):
        monkeypatch.setattr(Indexer, "_index_rows", slowly)
        await share(world, words=100)
        steps.clear()
        found = await acme("recall", text="depot")
        assert (found["incomplete"], found["exact"]) == (True, False)
        assert "may be incomplete" in found["warnings"][0]
        batches = [batch for follower, batch in steps if isinstance(follower, Indexer)]
        assert len(batches) == 3
        for batch in batches:
            assert sum(len(delta.body) for delta in batch[:-1]) < Indexer.short_slice.body_bytes

        monkeypatch.setattr(backlog, "WAIT_S", 0)
        complete = [("recall", {"exact": True}), ("recall", {"as_of": "now"}), ("search", {})]
        for operation, options in complete:
            last = (await share(world))[-1]
            found = await acme(operation, text=f"R{COUNT - 1}", fold=False, **options)
            assert last in [hit["id"] for hit in found["hits"]]
            assert "incomplete" not in found

    run(scenario)


def test_own_and_confirmed_writes_are_found_behind_a_backlog_of_their_namespace(run, monkeypatch):
    monkeypatch.setattr(backlog, "WAIT_S", 0)

    async def scenario(world, acme, bell):
        async def finds(text):
            found = await acme("recall", text=text, prefix="commons")
            assert found["incomplete"]
            return text in texts(found)

        await share(world)
        await acme("remember", text="walrus", namespace="commons")
        assert await finds("walrus")

        await bell("remember", text="heron", namespace="commons", durability="quorum:2")
        assert await finds("heron")

        cursor = (await acme("changes"))["cursor"]
        await bell("remember", text="otter", namespace="commons")
        await world.settle()
        assert not await finds("otter")
        assert (await acme("changes", cursor=cursor))["changes"]
        assert await finds("otter")

        id = (await bell("remember", text="badger", namespace="commons"))["id"]
        await world.settle()
        assert not await finds("badger")
        await acme("wait_durable", ids=[id])
        assert await finds("badger")

        id = (await bell("remember", text="stoat", namespace="commons"))["id"]
        assert "stoat" in texts(await acme("recall", text="stoat", must_see=[id]))

        await bell("remember", text="marten", namespace="commons", durability="quorum:2")
        await share(world)
        await world.crash("acme-1")
        await world.settle()
        assert await finds("marten")

    run(scenario)


def test_an_edit_of_a_forgotten_text_is_not_returned_while_the_graph_lags(
    in_world, steps, monkeypatch
):
    monkeypatch.setattr(backlog, "WAIT_S", 0)

    @in_world
    async def scenario(world):
        text = "The code is 4711"
        id = (await world.call("acme-1", "remember", text=text, namespace="commons"))["id"]
        await share(world)
        world.partition("acme-2")
        await world.call("acme-2", "update", id=id, tags=["door"])
        await world.call("acme-1", "forget", ids=[id])
        await world.settle()
        await world.node("cora-1").indexer.catch_up()
        found = await world.call("cora-1", "recall", text="code 4711")
        assert found["incomplete"]
        assert text not in texts(found)


def test_a_private_read_applies_none_of_a_partners_mass_forget(run, monkeypatch):
    async def scenario(world, acme, bell):
        links = [{"subject": "tank", "relation": "feeds", "object": f"t{n}"} for n in range(COUNT)]
        ids = (await bell("link_many", links=links, namespace="commons"))["ids"]
        ids += await share(world)
        await acme("link", subject="pump", relation="in", object="hall", namespace="acme")
        assert (await acme("recall", text="tank depot", exact=True))["links"]
        await bell("forget", ids=ids)
        await world.settle()
        assert texts(await acme("recall", text="pump", prefix="acme")) == ["Pump seven leaks"]
        await acme("list", prefix="acme")
        assert (await acme("kg_query", entity="pump", prefix="acme"))["links"]
        node = world.node("acme-1")
        assert len(set(node.indexer._erased)) == len(set(node.graph._erased)) == 2 * COUNT
        monkeypatch.setattr(backlog, "WAIT_S", 0)
        found = await acme("recall", text="tank depot", prefix="commons")
        assert found["hits"] == found["links"] == []
        assert len(set(node.graph._erased)) == 2 * COUNT

        await acme("link", subject="tank", relation="has", object="lid", namespace="commons")
        assert [link["object"] for link in (await acme("recall", text="tank"))["links"]] == ["lid"]
        await node.graph.apply_erasures()
        assert not await node.graph.read(lambda index: index.hidden_rows)

    run(scenario)


def test_a_read_hides_no_row_that_was_erased_while_it_waited(run):
    async def scenario(world, acme, bell):
        ids = await share(world)
        graph = world.node("acme-1").graph
        await graph.catch_up()
        await bell("forget", ids=ids)
        await world.settle()
        need = Need(["commons"], budget=WaitBudget())
        async with trio.open_nursery() as nursery, graph._locked():
            nursery.start_soon(graph._await_erasures, need)
            while not graph._lock.statistics().tasks_waiting:
                await trio.lowlevel.checkpoint()
            await graph.apply_erasures()
        assert not await graph.read(lambda index: index.hidden_rows)

    run(scenario)


def test_too_many_confirmed_rows_become_a_watermark(monkeypatch):
    monkeypatch.setattr(backlog, "CONFIRMED_COUNT_MAX", 2)
    pending = Backlog()
    pending.extend([(Lane("commons", b"bell", False), range(1, 7))], 6)
    need = Need(["commons"], budget=WaitBudget())
    pending.confirm([2, 4])
    assert pending.select(need, 6) == ([2, 4], [1, 3, 5, 6])
    pending.confirm([3])
    assert pending.select(need, 6) == ([1, 2, 3, 4], [5, 6])


def partners_deltas(world, steps, ids):
    node = world.node("acme-1")
    batches = (batch for follower, batch in steps if follower in (node.indexer, node.graph))
    return {delta.id.hex() for batch in batches for delta in batch}.intersection(ids)


def test_lineage_waits_for_partners_only_once_it_leaves_private_namespaces(run, steps):
    async def scenario(world, acme, bell):
        source = (await acme("remember", text="A source", namespace="acme"))["id"]
        await acme("remember", text="A private note", parents=[source], namespace="acme")
        ids = await share(world)
        assert len((await acme("lineage", id=source))["descendants"]) == 1
        assert len((await acme("dependents", id=source))["dependents"]) == 1
        assert not partners_deltas(world, steps, ids)

        shared = await acme("remember", text="A result", parents=[source], namespace="commons")
        await world.settle()
        await bell("remember", text="A decision", parents=[shared["id"]], namespace="commons")
        await world.settle()
        assert len((await acme("dependents", id=source))["dependents"]) == 3

    run(scenario)


def test_own_edits_and_hooks_do_not_wait_for_a_backlog_of_their_namespace(run, steps, monkeypatch):
    """An edit holds the node's editing lock, so its wait would also delay private writes."""
    monkeypatch.setattr(backlog, "WAIT_S", 0)

    async def scenario(world, acme, bell):
        ids = await share(world)
        first = await acme("remember", text="Port 1", key="port", namespace="commons")
        await acme("update", id=first["id"], text="Port 2")
        found = await acme("context", prefix="commons")
        assert [memory["text"] for memory in found["memories"]] == ["Port 2"]
        assert "may be incomplete" in found["warnings"][0]
        assert not partners_deltas(world, steps, ids)

    run(scenario)


def test_a_forget_indexes_a_backlog_before_it_takes_the_editing_lock(run, steps, monkeypatch):
    async def scenario(world, acme, bell):
        lock = world.node("acme-1").editing
        acquire = lock.acquire

        async def acquire_and_reset():
            await acquire()
            steps.clear()

        monkeypatch.setattr(lock, "acquire", acquire_and_reset)
        items = [{"text": name, "key": name} for name in ("heron", "crane", "stork")]
        own = (await acme("remember_many", items=items, namespace="commons"))["ids"]
        for operation, arguments in (
            ("forget", {"ids": own[:1]}),
            ("forget", {"key": "crane", "namespace": "commons"}),
            ("forget_matching", {"contains": "stork"}),
        ):
            ids = await share(world)
            assert len((await acme(operation, **arguments))["targets"]) == 1
            assert not partners_deltas(world, steps, ids)

    run(scenario)


def test_no_background_step_starts_during_a_recall(in_world, monkeypatch):
    async def scenario(world):
        node = world.node("acme-1")
        await world.call("acme-1", "remember", text="Pump seven leaks", namespace="acme")
        await world.call("acme-1", "recall", text="pump")
        started = []

        async def step_without_progress(follower, limit=None):
            started.append(follower)
            await trio.sleep(0.03)

        with monkeypatch.context() as patch:
            patch.setattr(IndexFollower, "_add", step_without_progress)
            await share(world)
            await world.advance(7)
            started.clear()
            assert (await world.call("acme-1", "recall", text="pump", prefix="acme"))["hits"]
            assert started.count(node.graph) <= 1  # the one that follows the recall
            started.clear()
            with node.graph.prioritise_recall():
                await world.advance(1)
            assert 1 <= started.count(node.graph) <= 4

    in_world(scenario, names=NAMES)


def test_a_recall_skips_an_own_import_elsewhere_unless_it_cites_something(run, steps):
    async def scenario(world, acme, bell):
        source = await acme("remember", text="Valve nine sticks", namespace="acme/notes")
        items = [{"text": f"Line {number}"} for number in range(COUNT)]
        await acme("remember_many", items=items, namespace="acme/import")
        assert (await acme("recall", text="valve", prefix="acme/notes"))["hits"]
        assert "acme/import" not in {
            delta.header.namespace for _, batch in steps for delta in batch
        }

        items[5] = {"text": "Order a new one", "parents": [source["id"]]}
        await acme("remember_many", items=items, namespace="acme/import")
        (hit,) = (await acme("recall", text="valve", prefix="acme/notes"))["hits"]
        assert [citing["text"] for citing in hit["cited_by"]] == ["Order a new one"]

    run(scenario)
