"""Displaced versions, damaged tables and the claims of departed members. Whole nodes."""

from functools import partial

import pytest

from hive.errors import Conflict, NotFound, QuorumNotMet
from hive.node.config import NodeConfig
from hive.node.coordination.displaced import DisplacedVersions
from hive.node.coordination.table import KeyTable
from hive.protocol.ports import PutMeta
from hive.protocol.state.table_storage import table_name
from simulations.nodes.coordination.templates import NAMESPACE
from tests.node.coordination.test_coordination import JOBS, coordinate_both, states, value

OPEN = "job: repair the pump in hall two"
KEYS = [f"done/{number}" for number in range(12)]


@pytest.fixture
def run(in_world):
    return partial(in_world, setup=coordinate_both)


async def post_jobs(world):
    call = partial(world.call, "acme-1", namespace=NAMESPACE)
    await call("remember", text=OPEN, key="open/1")
    items = [{"text": f"job {key}", "key": key, "priority": 1} for key in KEYS]
    await call("remember_many", items=items)
    await world.settle()
    await world.advance(3)


async def pop_jobs(world):
    for key in KEYS:
        await world.call("bell-1", "forget", key=key, namespace=NAMESPACE)


async def assert_one_counted(world, node):
    assert (await world.call(node, "taxonomy", prefix=NAMESPACE))["total"] == 1
    assert (await world.call(node, "key_prefixes", namespace=NAMESPACE))["prefixes"] == ["open/"]


async def assert_one_shown(world, node):
    call = partial(world.call, node, prefix=NAMESPACE, count=1)
    pages = [
        (await call("list"))["memories"],
        (await call("recall", text="job done"))["hits"],
        (await call("search", text="job"))["hits"],
        (await call("context"))["memories"],
    ]
    assert [[each["text"] for each in page] for page in pages] == [[OPEN]] * len(pages)


def test_popped_keys_take_no_place_in_any_read_even_after_a_restart_offline(run):
    @run
    async def _(world):
        await post_jobs(world)
        before_ms = world.now_ms
        await pop_jobs(world)
        await world.settle()
        await assert_one_counted(world, "acme-1")
        await assert_one_shown(world, "acme-1")
        found = await world.call("cora-1", "recall", text="job done", count=1, reach="federation")
        assert [each["text"] for each in found["hits"]] == [OPEN]
        past = await states(world, "acme-1", NAMESPACE, as_of=before_ms)
        assert list(past.values()) == ["current"] * (len(KEYS) + 1)

        await world.advance(3)
        world.partition("acme-2")
        await world.crash("acme-2")
        await world.restart("acme-2")
        await assert_one_shown(world, "acme-2")
        await world.call("acme-1", "forget_matching", contains="job done")
        assert [*await states(world, "acme-1", NAMESPACE, include_superseded=True)] == [OPEN]


def test_a_read_asks_the_orderer_only_about_the_keys_that_it_returns(run, monkeypatch):
    @run
    async def _(world):
        await post_jobs(world)
        await pop_jobs(world)
        await world.advance(3)
        asked, ask = [], KeyTable.ask
        monkeypatch.setattr(KeyTable, "ask", lambda *x: asked.extend(x[2]) or ask(*x))
        await world.call("acme-2", "list", prefix=NAMESPACE)
        assert asked == ["open/1"]


def test_a_page_is_right_before_the_removal_records_arrive(run, monkeypatch):
    monkeypatch.setattr(DisplacedVersions, "_scan", lambda *_: ([], False))

    @run
    async def _(world):
        await post_jobs(world)
        await pop_jobs(world)
        await assert_one_shown(world, "acme-2")


def test_a_node_that_never_saw_the_replacing_values_omits_the_replaced_ones(run):
    @run
    async def _(world):
        await post_jobs(world)
        await world.stop("acme-2")
        items = [{"text": "taken", "key": key, "ttl_s": 20} for key in KEYS]
        await world.call("bell-1", "remember_many", items=items, namespace=NAMESPACE)
        await world.advance(25)
        await world.settle()
        await world.advance(10)
        await assert_one_counted(world, "acme-2")


async def damage_table(world, node, prefix):
    await world.crash(node)
    with world.machines[node].home.open_store(NodeConfig()) as store:
        head = store.meta(name := f"{table_name(prefix)}head")
        store.apply([PutMeta(name, head[:-1] + bytes([head[-1] ^ 1]))])


async def findings(world, node):
    return {each["code"] for each in (await world.call(node, "doctor"))["findings"]}


def test_keys_keep_their_values_if_every_table_is_damaged_and_the_loss_is_reported(run):
    @run
    async def _(world):
        call = partial(world.call, "acme-1", namespace=JOBS)
        await call("claim", name="task", ttl_s=600)
        await call("remember", text="kept", key="k")
        await world.advance(6)
        for node in ("acme-1", "acme-2"):
            await damage_table(world, node, JOBS)
        await world.settle()
        assert "coordination_table_damaged" in await findings(world, "acme-2")
        assert [await value(world, node, JOBS) for node in ("acme-1", "acme-2")] == ["kept"] * 2
        assert await states(world, "acme-2", JOBS) == {"kept": "current"}
        assert "was lost" in (await world.call("acme-1", "claim_list"))["warnings"][0]
        await call("remember", text="new", key="other")
        found = await findings(world, "acme-2")
        assert {x for x in found if x.startswith("coordination")} == {"coordination_table_lost"}


def test_two_damaged_replicas_wait_for_the_intact_one(run):
    @run
    async def _(world):
        claim = partial(world.call, "acme-1", "claim", name="task", namespace=NAMESPACE, ttl_s=600)
        await claim()
        await world.advance(3)
        replicas = (await world.call("acme-1", "governance_status"))["orderers"][NAMESPACE]
        *damaged, intact = sorted(replicas)
        await world.crash(intact)
        for node in damaged:
            await damage_table(world, node, NAMESPACE)
        for node in damaged:
            await world.restart(node)
        await world.advance(10)
        with pytest.raises(QuorumNotMet):
            await claim()
        await world.settle()
        await world.advance(10)
        with pytest.raises(Conflict):
            await claim()


@pytest.mark.parametrize("has_written", [False, True])
def test_an_operator_ends_the_claim_of_an_expelled_member_but_not_a_partners(run, has_written):
    @run
    async def _(world):
        call = partial(world.call, namespace=NAMESPACE)
        for node in ("acme-1", "cora-1", "bell-1")[: 2 + has_written]:
            await call(node, "remember", text="hello", key=node)
        for node in ("bell-1", "cora-1"):
            await call(node, "claim", name=node, ttl_s=86_400)
        with pytest.raises(Conflict):
            await call("acme-1", "claim_end", name="bell-1")
        await world.call("acme-1", "org_expel", name="bell", wait_s=1)
        await world.advance(20)
        await call("acme-1", "claim_end", name="bell-1")
        assert (await call("acme-1", "claim", name="bell-1"))["fence"]
        with pytest.raises(Conflict):
            await call("acme-1", "claim_end", name="cora-1")


@pytest.mark.parametrize(
    ("change", "given"), [("forget", {}), ("remember", {"text": "theirs", "ttl_s": 1})]
)
def test_a_version_stays_displaced_after_its_authors_next_value_expires(run, change, given):
    @run
    async def _(world):
        place = {"key": "job", "namespace": NAMESPACE}
        first = await world.call("acme-1", "remember", text="first", **place)
        await world.settle()
        await world.call("bell-1", change, **given, **place)
        await world.advance(3)  # the key is now absent, so the next put replaces nothing
        await world.call("acme-1", "remember", text="second", ttl_s=2, **place)
        await world.advance(6)
        for node in ("acme-1", "bell-1"):
            with pytest.raises(NotFound):
                await world.call(node, "get", **place)
            assert (await world.call(node, "get", id=first["id"]))["state"] == "superseded"
            assert not (await world.call(node, "list", prefix=NAMESPACE))["memories"]


@pytest.mark.parametrize("changer", ["acme-1", "bell-1"])
def test_reads_show_the_same_whichever_organisation_changed_a_key(run, changer):
    @run
    async def scenario(world):
        acme = partial(world.call, "acme-1")
        put = partial(acme, "remember", namespace=NAMESPACE)
        change = partial(world.call, changer, namespace=NAMESPACE)

        price = await put(text="price 5", key="price")
        decision = await put(text="buy", parents=[price["id"]])
        await change("remember", text="price 9", key="price")
        assert (await acme("lineage", id=decision["id"]))["ancestors"][0]["state"] == "superseded"

        await acme("kg_invalidate", id=(await put(text="open", key="door"))["id"])
        await change("remember", text="closed", key="door")
        await put(text="open", key="door")
        assert (await acme("get", key="door", namespace=NAMESPACE))["state"] == "current"

        job = await put(text=OPEN, key="job")
        feeds = [{}, {"key_prefix": "job"}, {"query": OPEN}]
        for feed in feeds:
            feed["cursor"] = (await acme("changes", **feed))["cursor"]
        await change("forget", key="job")
        for feed in feeds:
            (removal,) = (await acme("changes", wait_s=5, **feed))["changes"]
            assert removal["targets"] == [job["id"]]
