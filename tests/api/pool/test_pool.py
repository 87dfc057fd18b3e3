"""What calls see while a pool loses nodes and changes its primary."""

from contextlib import suppress
from unittest.mock import Mock

import pytest
import trio

from hive.api.idempotency_keys import Saved
from hive.api.registry import find_operation
from hive.errors import Conflict, NotFound, QuorumNotMet
from hive.node.concurrency.turns import UNLIMITED
from hive.node.monitoring import health
from hive.node.pool import source
from hive.node.pool.service import PoolUnavailable
from hive.protocol.commands import Author, Import
from hive.protocol.consensus.messages import TimeoutNow
from hive.protocol.dissemination.messages import IHave
from hive.protocol.messages import Deltas, Push
from hive.store.import_log import Block, ImportLog
from hive.wire.schema import label_of_untrusted
from simulations.nodes import operators
from simulations.nodes.pools.templates import POOL, await_ready, primary_of, reconfigure

pytestmark = pytest.mark.integration


def stop_gossip(world):
    """Leaves the pool's own fetches as the only way for a delta."""
    for name in world.running:
        links = world.node(name).driver.links

        def send(peer, payload, *rest, original=links.send):
            if label_of_untrusted(payload) not in (Push.LABEL, IHave.LABEL, Deltas.LABEL):
                original(peer, payload, *rest)

        links.send = send


async def with_key(world, name, key, **arguments):
    api = world.machines[name].api
    remember = find_operation("remember")
    return await api.router.at_primary(remember, arguments, api.as_agent("me"), UNLIMITED, key)


def test_claims_once_idempotency_keys_and_cursors_outlive_the_primary(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        feed = (await world.call(primary, "changes"))["cursor"]
        claim = await world.call(follower, "claim", name="task")
        first = await world.call(follower, "remember", text="Pump seven leaks", once=True)
        second = await with_key(world, follower, "order-7", text="Order 7 has shipped")
        page = await world.call(primary, "list", count=1)
        await world.crash(primary)
        await world.advance(2)
        with pytest.raises(Conflict):
            await world.call(other, "claim", name="task")
        (listed,) = (await world.call(other, "claim_list"))["claims"]
        assert listed["fence"] == claim["fence"]
        await world.call(follower, "claim_release", name="task", fence=claim["fence"])
        assert (await world.call(follower, "claim", name="task"))["fence"] > claim["fence"]
        again = await world.call(follower, "remember", text="Pump seven leaks", once=True)
        assert again["id"] == first["id"]
        saved = await with_key(world, follower, "order-7", text="Order 7 has shipped")
        assert isinstance(saved, Saved)
        assert second["id"].encode() in saved.body
        rest = await world.call(other, "list", count=1, cursor=page["cursor"])
        assert [memory["id"] for memory in rest["memories"]] == [first["id"]]
        events = (await world.call(other, "changes", cursor=feed))["changes"]
        assert [event["id"] for event in events] == [first["id"], second["id"]]


def test_a_node_that_is_cut_off_never_answers_with_an_old_value(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        for name in (follower, primary):
            await world.call(other, "remember", text="old", key="k")
            world.partition(name)
            await world.advance(1.5 * (name == primary))
            await world.call(other, "remember", text="new", key="k")
            with pytest.raises(PoolUnavailable):
                await world.call(name, "get", key="k")
            with pytest.raises(PoolUnavailable, match="no majority") as refused:
                await world.call(name, "remember", text="lost", queue=True)
            assert refused.value.is_retryable
            assert health.outages(world.node(name), for_reads=True)[0]["code"] == "pool_no_majority"
            assert "pool_degraded" in str(health.findings(world.node(other)))
            world.heal()
            await await_ready(world)
            assert (await world.call(name, "get", key="k"))["text"] == "new"


def test_a_new_primary_first_fetches_what_it_missed(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        stop_gossip(world)
        world.partition(follower)
        await world.call(primary, "remember", text="first", key="k")
        await world.call(primary, "claim", name="task")
        await world.crash(primary)
        world.node(other).pool.membership.election.raft.tick = lambda now_us: None
        fetcher = world.node(follower).pool.fetchers[world.node(other).own.peer]
        store = fetcher._store

        async def store_late(reply):
            await trio.sleep(8 * bool(reply.ids))
            await store(reply)

        fetcher._store = store_late
        world.heal()
        await await_ready(world, [follower])
        assert primary_of(world) == follower
        with pytest.raises(Conflict):
            await world.call(follower, "remember", text="second", key="k", if_absent=True)
        with pytest.raises(Conflict):
            await world.call(follower, "claim", name="task")


def test_a_primary_without_a_majority_acknowledges_nothing(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        world.partition(primary)
        with pytest.raises(QuorumNotMet, match="may have taken effect") as doubt:
            await world.call(primary, "remember", text="Only here")
        assert not doubt.value.is_retryable


def test_a_primary_that_froze_after_checking_a_condition_does_not_write(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        first = await world.call(primary, "remember", text="1", key="k")
        driver = world.node(primary).driver
        ask = driver.ask

        async def freeze_first(command):
            if isinstance(command, Author):
                world.partition(primary)
                await world.advance(2)
                await world.call(other, "remember", text="2", key="k", if_version=first["id"])
                world.heal()
            return await ask(command)

        driver.ask = freeze_first
        with pytest.raises(Conflict):
            await world.call(primary, "remember", text="late", key="k", if_version=first["id"])
        await world.settle()
        assert (await world.call(other, "get", key="k"))["text"] == "2"


def test_large_writes_and_forgets_reach_every_node_without_gossip(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        stop_gossip(world)
        items = [{"text": f"{at} {'.' * 2_000}", "indexed": False} for at in range(600)]
        ids = (await world.call(follower, "remember_many", items=items))["ids"]
        await world.call(other, "get", id=ids[-1])
        await world.call(other, "forget", ids=ids[:1])
        with pytest.raises(NotFound):
            await world.call(follower, "get", id=ids[0])


def test_a_feed_that_changes_node_with_every_page_repeats_nothing(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        items = [{"text": f"Note {at}"} for at in range(12)]
        ids = (await world.call(follower, "remember_many", items=items))["ids"]
        page = {"cursor": ""}
        seen = []
        for name in POOL * 3:
            page = await world.call(
                name, "changes", cursor=page["cursor"], from_start=True, count=2
            )
            seen += [event["id"] for event in page["changes"]]
        assert seen == ids


@pytest.mark.parametrize("only", [{"key_prefix": "task/"}, {"query": "Pump seven leaks"}])
def test_a_filtered_feed_reports_the_forget_of_a_match_that_another_node_sent(in_pool, only):
    @in_pool
    async def _(world, primary, follower, other):
        page = await world.call(follower, "changes", **only)
        await world.call(primary, "remember", text="Pump seven leaks", key="task/1")
        page = await world.call(other, "changes", cursor=page["cursor"], **only)
        assert len(page["changes"]) == 1
        await world.call(primary, "forget", key="task/1")
        page = await world.call(follower, "changes", cursor=page["cursor"], **only)
        assert [event["kind"] for event in page["changes"]] == ["forget"]


def test_an_outside_node_relates_to_the_pool_as_to_one_node(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        await operators.enrol_node(world.machines["acme-1"], world.add("acme-4"))
        await world.settle()
        assert (await world.call(follower, "claim", name="task"))["fence"]
        world.set_line(other, delay_ms=200)
        cursor = (await world.call(follower, "changes"))["cursor"]
        stored = await world.call("acme-4", "remember", text="From outside", namespace="acme")
        assert (await world.call(follower, "changes", cursor=cursor, wait_s=9))["changes"]
        await world.call(other, "get", id=stored["id"])


def test_a_lone_nodes_claims_and_cursors_continue_in_its_pool(in_world):
    async def scenario(world):
        await world.call("acme-1", "claim", name="task")
        cursor = (await world.call("acme-1", "changes"))["cursor"]
        await reconfigure(world, "acme-1", http_pool="web")
        await world.call("acme-1", "remember", text="Pump seven leaks")
        with pytest.raises(Conflict):
            await world.call("acme-1", "claim", name="task")
        assert len((await world.call("acme-1", "changes", cursor=cursor))["changes"]) == 1

    in_world(scenario, names=("acme-1",))


def test_a_new_primary_waits_until_the_old_ones_lease_has_ended(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        await world.call(primary, "remember", text="old", key="k")
        world.partition(primary)
        pool = world.node(follower).pool
        pool.voting._step(pool.membership.leader, TimeoutNow(*pool.primary.term))
        await world.call(follower, "remember", text="new", key="k")
        assert not world.node(primary).pool.is_current()


def test_a_node_that_cannot_store_is_left_out_until_it_has_caught_up(in_pool, monkeypatch):
    @in_pool
    async def _(world, primary, follower, other):
        monkeypatch.setattr(source, "BATCH_COUNT", 2)
        stop_gossip(world)
        driver = world.node(follower).driver
        ask = driver.ask
        driver.ask = lambda command: ask(Import(()) if isinstance(command, Import) else command)
        items = [{"text": f"Note {at}"} for at in range(12)]
        ids = (await world.call(primary, "remember_many", items=items))["ids"]
        assert not world.node(follower).pool.is_current()
        driver.ask = ask
        await world.call(follower, "get", id=ids[-1])


def test_an_import_history_cursor_skips_nothing_after_a_handover(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        ImportLog(world.node(primary).home.path).append([Block("commons", "only here")])
        await world.call(follower, "import_history_add", blocks=["first"])
        page = await world.call(follower, "import_history")
        await world.stop(primary)
        await world.call(follower, "import_history_add", blocks=["second"])
        page = await world.call(follower, "import_history", cursor=page["cursor"])
        assert page["blocks"] == ["first", "second"]


def test_an_import_links_cursor_continues_after_a_handover(in_pool, monkeypatch):
    @in_pool
    async def _(world, primary, follower, other):
        monkeypatch.setattr("hive.api.memories.import_history.LINK_PAGE_COUNT", 2)
        for subject in "abc":
            await world.call(follower, "link", subject=subject, relation="feeds", object="pump")
        first = await world.call(follower, "import_links")
        await world.stop(primary)
        rest = await world.call(follower, "import_links", cursor=first["cursor"])
        assert [link["subject"] for link in first["links"] + rest["links"]] == list("abc")
        assert not rest["cursor"]


def test_a_long_write_continues_after_a_late_renewal_of_the_lease(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        node = world.node(primary)
        signed = node.peer.authoring.signed

        def lose_lease(*arguments):
            node.pool.membership.election._stamps_us.clear()
            return signed(*arguments)

        node.peer.authoring.signed = lose_lease
        items = [{"text": f"Note {at}", "indexed": False} for at in range(130)]
        node.pool.primary._regains_lease = waits = Mock(wraps=node.pool.primary._regains_lease)
        ids = (await world.call(follower, "remember_many", items=items))["ids"]
        assert waits.call_count >= 1
        assert len(ids) == world.node(other).store.last_row() == 130


def test_concurrent_puts_share_round_trips_and_each_key_has_one_winner(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        won = []

        async def put(name, key):
            with suppress(Conflict):
                await world.call(name, "remember", text=name, key=str(key), if_absent=True)
                won.append(key)

        world.set_line(primary, delay_ms=50)
        with trio.fail_after(2):  # 30 round trips would take 3 s
            async with trio.open_nursery() as nursery:
                for key in range(30):
                    nursery.start_soon(put, follower, key)
                    nursery.start_soon(put, other, key)
        assert sorted(won) == list(range(30))


def test_a_primary_with_a_fast_clock_fails_no_fetch_and_prolongs_no_claim(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        world.machines[primary].clock.error_us = 900_000
        await world.call(follower, "remember", text="Early")
        assert "pool_fetch_failed" not in str(world.log(follower))
        fence = (await world.call(follower, "claim", name="task"))["fence"]
        await world.call(follower, "claim_release", name="task", fence=fence)
        await world.stop(primary)
        assert (await world.call(follower, "claim", name="task"))["fence"] > fence
