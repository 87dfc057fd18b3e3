"""Every operation takes a coordinated key's value from its orderer. Whole nodes, virtual time."""

import json
from contextlib import contextmanager
from functools import partial
from unittest.mock import AsyncMock

import pytest
import trio

from hive.api.coordination.ordered_keys import OrderedKeys
from hive.client.client import Client
from hive.errors import (
    DeltaTooLarge,
    HiveError,
    NotFound,
    NotPermitted,
    QuorumNotMet,
    Refused,
    StoreError,
)
from hive.importers.exporting import export_lines
from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.bodies import ForgetBody
from hive.memory.deltas.delta import SALT_BYTES, Kind
from hive.node.coordination.key_order import KeyOrder
from hive.node.runtime.queries.aggregator import has_opendp
from hive.protocol.commands import Author
from hive.protocol.erasure.deadlines import Deadlines
from simulations.nodes import homes
from simulations.nodes.coordination.templates import NAMESPACE, coordinate
from tests.node.test_own_authority import configure
from tests.support.privacy.privacy_world import grant

JOBS = "acme/jobs"
ALL = ["remember", "recall", "supersede", "forget_own", "forget_any"]


async def set_policy(world, namespace, lines="coordinated = true"):
    source = f'namespace = "{namespace}"\n{lines}'
    action = await world.call("acme-1", "policy_propose", source=source, approve=True)
    for node in ("bell-1", "cora-1") if namespace.startswith("commons") else ():
        if action["state"] == "pending":
            action = await world.call(node, "policy_approve", id=action["id"])
    await world.settle()


async def coordinate_both(world):
    await coordinate(world)
    await set_policy(world, JOBS, "coordinated = true\nrefuse_credentials = true")


@pytest.fixture
def run(in_world):
    return partial(in_world, setup=coordinate_both)


@pytest.fixture
def never_committed(monkeypatch):
    """In this block, a keyed write fails between storing and committing."""

    async def fail(self, ids):
        raise QuorumNotMet("too few holders stored the new version", hint="try again")

    @contextmanager
    def block():
        with monkeypatch.context() as patch:
            patch.setattr(OrderedKeys, "_await_second_copy", fail)
            with pytest.raises(QuorumNotMet):
                yield

    return block


async def value(world, node, namespace, key="k", **more):
    try:
        return (await world.call(node, "get", key=key, namespace=namespace, **more))["text"]
    except NotFound:
        return None


async def states(world, node, namespace, **filters):
    listed = await world.call(node, "list", prefix=namespace, **filters)
    return {each["text"]: each["state"] for each in listed["memories"]}


async def exported(world, node, namespace):
    class Link:
        def call(self, verb, arguments, *_, **__):
            return trio.from_thread.run(partial(world.call, node, verb, **arguments))

    export = await trio.to_thread.run_sync(export_lines, Client(Link()), (), namespace)
    return [json.loads(line)["text"] for line in export.lines], export.warnings


async def issue(world, node, name, prefix, actions):
    capabilities = [{"prefix": prefix, "actions": actions}]
    await world.call(node, "agent_issue", name=name, capabilities=capabilities)


@pytest.mark.parametrize("namespace", [JOBS, NAMESPACE])
def test_an_uncommitted_version_changes_no_read_even_when_it_expires(
    run, never_committed, namespace
):
    @run
    async def _(world):
        put = partial(world.call, "acme-1", "remember_many", namespace=namespace)
        (first,) = (await put(items=[{"text": "old valve", "key": "a/k", "tags": ["t"]}]))["ids"]

        async def reads(node):
            call, place = partial(world.call, node), {"namespace": namespace}
            history = await call("history", key="a/k", **place)
            return [
                await states(world, node, namespace),
                await states(world, node, namespace, tags=["t"], org="acme"),
                [
                    (hit["text"], hit["state"])
                    for reach in ("local", "federation")
                    for hit in (await call("recall", text="valve", reach=reach))["hits"]
                ],
                [(await call("get", id=first, reach=x))["text"] for x in ("local", "federation")],
                [await value(world, node, namespace, key) for key in ("a/k", "b/k")],
                [await value(world, node, namespace, key, org="acme") for key in ("a/k", "b/k")],
                [each["text"] for each in history["memories"]],
                (await call("key_prefixes", **place))["prefixes"],
                (await call("taxonomy", prefix=namespace))["total"],
                await exported(world, node, namespace),
                len((await call("authored", **place))["versions"]) if node == "acme-1" else 1,
            ]

        await world.settle()
        before = await reads("acme-2")
        assert before[0] == before[1] == {"old valve": "current"}
        with never_committed():
            await put(items=[{"text": "new valve", "key": x, "ttl_s": 20} for x in ("a/k", "b/k")])
        assert await reads("acme-1") == before
        await world.settle()
        assert await reads("acme-2") == before
        everything = await states(world, "acme-2", namespace, include_superseded=True)
        assert everything == {"old valve": "current", "new valve": "superseded"}
        await world.crash("acme-2")
        await world.advance(25)
        await world.settle()
        await world.advance(10)
        assert [await reads(node) for node in ("acme-1", "acme-2")] == [before] * 2


@pytest.mark.parametrize("namespace", [JOBS, NAMESPACE])
def test_a_read_that_is_first_to_check_an_expired_uncommitted_version_finds_the_value(
    run, never_committed, monkeypatch, namespace
):
    @run
    async def _(world):
        put = partial(world.call, "acme-1", "remember", namespace=namespace, key="k")
        await put(text="old")
        await world.settle()
        with monkeypatch.context() as patch:
            patch.setattr(KeyOrder, "_background_pass", AsyncMock())
            patch.setattr(Deadlines, "_expired_among", lambda *_: [])  # nor is it erased yet
            with never_committed():
                await put(text="failed", ttl_s=20)
            await world.advance(25)
            assert await value(world, "acme-2", namespace) == "old"


def test_a_write_builds_on_the_committed_version_and_a_forget_erases_both(run, never_committed):
    @run
    async def _(world):
        call = partial(world.call, "acme-1", namespace=JOBS)
        first = await call("remember", text="one", key="k")
        for text in ("failed", "failed again"):
            with never_committed():
                await call("remember", text=text, key="k")
        feed = (await call("changes", from_start=True))["changes"]
        assert [each["state"] for each in feed] == ["live", "uncommitted", "uncommitted"]
        assert (await call("update", id=first["id"], tags=["t"]))["supersedes"] == first["id"]
        assert [x["text"] for x in (await call("history", key="k"))["memories"]] == ["one"] * 2
        assert len((await call("forget", ids=[first["id"]]))["targets"]) == 4
        assert not await states(world, "acme-1", JOBS, include_superseded=True)


def test_a_committed_expiry_erases_the_earlier_versions_on_every_holder(run):
    @run
    async def _(world):
        put = partial(world.call, "acme-1", "remember", namespace=NAMESPACE, key="k")
        await put(text="lasting secret")
        await put(text="brief secret", ttl_s=5)
        await world.advance(3)
        world.partition("cora-1")
        await world.advance(8)
        for node in world.names:
            assert not (await world.call(node, "subject_find", term="secret"))["entries"]


def test_a_namespace_that_returns_to_the_outer_orderer_is_checked_too(run, never_committed):
    @run
    async def _(world):
        for lines in ("coordinated = true", ""):
            await set_policy(world, f"{JOBS}/inner", lines)
        for name in (JOBS, f"{JOBS}/inner"):
            put = partial(world.call, "acme-1", "remember", namespace=name, key="k")
            await put(text="lasting secret")
            with never_committed():
                await put(text="failed")
            assert await states(world, "acme-1", name) == {"lasting secret": "current"}
            await put(text="brief secret", ttl_s=2)
            await world.advance(6)
            assert not (await world.call("acme-2", "subject_find", term="secret"))["entries"]


@pytest.mark.parametrize("change", ["ends", "moves"])
def test_every_key_keeps_its_value_when_its_coordination(run, never_committed, change):
    @run
    async def _(world):
        name, nodes = f"{NAMESPACE}/inner", ("acme-1", "acme-2")
        call, keys = partial(world.call, namespace=name), ("kept", "popped", "replaced", "failed")
        await call("acme-1", "remember", text="first", key="popped")
        await call("acme-1", "remember_many", items=[{"text": x, "key": x} for x in keys[:3]])
        with never_committed():
            items = [{"text": "lost", "key": "kept", "ttl_s": 40}, {"text": "no", "key": "failed"}]
            await call("acme-1", "remember_many", items=items)
        await world.settle()
        await world.stop("acme-2")  # it misses both the removal and the change
        await call("bell-1", "forget", key="popped")
        await call("bell-1", "remember", text="bell's", key="replaced")

        async def assert_values(replaced):
            for node in nodes:
                found = [await value(world, node, name, key) for key in keys]
                assert found == ["kept", None, replaced, None]
                assert await states(world, node, name) == {"kept": "current", "bell's": "current"}

        await set_policy(world, *((NAMESPACE, "") if change == "ends" else (name,)))
        await world.advance(70)
        await world.settle()
        await assert_values(None if change == "ends" else "bell's")
        assert await value(world, "bell-1", name, "replaced") == "bell's"
        await set_policy(world, *((NAMESPACE,) if change == "ends" else (name, "")))
        await world.crash("acme-1")
        await world.settle()
        await assert_values("bell's")
        await call("acme-2", "remember", text="again", key="popped", if_absent=True)
        assert await value(world, "cora-1", name, "popped") == "again"
        assert len((await call("acme-1", "forget", key="replaced"))["targets"]) == 1


def test_writes_after_the_end_of_coordination_count_and_need_no_replica(run):
    @run
    async def _(world):
        call = partial(world.call, "acme-1", namespace=JOBS, key="k")
        await call("remember", text="one")
        await set_policy(world, JOBS, "")
        await world.advance(5)
        await world.crash("acme-2")
        began_ms = world.now_ms
        await call("remember", text="two")
        assert [x["text"] for x in (await call("history"))["memories"]] == ["two", "one"]
        assert world.now_ms - began_ms < 1_000
        await call("remember", text="three", ttl_s=2)
        await world.advance(10)
        assert not await states(world, "acme-1", JOBS, include_superseded=True)


def test_a_move_leaves_displaced_and_uncommitted_versions_behind(run, never_committed):
    @run
    async def _(world):
        call = partial(world.call, namespace=NAMESPACE)
        await call("bell-1", "remember_many", items=[{"text": x, "key": x} for x in "ab"])
        await call("acme-1", "remember", text="acme's", key="b")
        with never_committed():
            await call("bell-1", "remember", text="failed", key="a")
        await world.settle()
        await world.advance(3)
        assert (await world.call("bell-1", "move_survey"))["namespaces"][NAMESPACE] == 1
        await homes.found_and_move(world.machines["bell-1"])
        assert await states(world, "bell-1", "", include_superseded=True) == {"a": "current"}


@pytest.mark.skipif(not has_opendp(), reason="needs the extra `privacy`")
def test_an_aggregate_counts_the_committed_version(run, never_committed):
    @run
    async def _(world):
        await set_policy(world, JOBS, "coordinated = true\n" + grant(1000))  # too little for noise
        put = partial(world.call, "acme-1", "remember", namespace=JOBS, key="k")
        await put(text="otter")
        with never_committed():
            await put(text="heron")
        await world.settle()
        for text, count in (("otter", 1), ("heron", 0)):
            answer = await world.call("bell-1", "aggregate", namespace=JOBS, text=text)
            assert [each["count"] for each in answer["figures"]] == [count]


def test_retirement_deletes_the_tables_under_its_prefix(run):
    @run
    async def _(world):
        def has_table(node):
            found = world.node(node).store.meta_after("coordination/")
            return bool(found and found[0].startswith("coordination/"))

        await set_policy(world, f"{JOBS}/inner")
        for name in (JOBS, f"{JOBS}/inner"):
            await world.call("acme-1", "remember", text="job", key="k", namespace=name)
        assert all(map(has_table, ("acme-1", "acme-2")))
        await set_policy(world, JOBS, "retired = true")
        await world.advance(10)
        assert not any(map(has_table, world.names))


def test_an_export_has_a_keyed_memory_whose_text_is_the_removal_mark(run):
    @run
    async def _(world):
        for place in ({"key": "k"}, {}):
            first = await world.call("acme-1", "remember", text="x", namespace="acme/x", **place)
            await world.call("acme-1", "update", id=first["id"], text="[removed]")
        assert await exported(world, "acme-1", "acme/x") == (["[removed]"], [])


def test_a_writer_that_is_cut_off_before_its_commit_shows_the_old_value(run, monkeypatch):
    @run
    async def _(world):
        put = partial(world.call, "acme-2", "remember", namespace=JOBS, key="k")
        await put(text="old")
        await_copy = OrderedKeys._await_second_copy

        async def cut_off(self, ids):
            world.partition("acme-2")
            await await_copy(self, ids)

        monkeypatch.setattr(OrderedKeys, "_await_second_copy", cut_off)
        with pytest.raises(QuorumNotMet):
            await put(text="new")
        await world.advance(6)
        await world.crash("acme-2")
        await world.restart("acme-2")
        texts, warnings = await exported(world, "acme-2", JOBS)
        assert texts == ["old"]
        assert any("may have been replaced" in warning for warning in warnings)


def test_a_refused_or_failed_forget_leaves_the_key(run, monkeypatch):
    @run
    async def _(world):
        call = partial(world.call, "acme-1", namespace=JOBS, key="k")
        await call("remember", text="job")
        for reason, error in (("ghp_" + "a1B2c3" * 6, NotPermitted), ("x" * 2000, DeltaTooLarge)):
            with pytest.raises(error):
                await call("forget", reason=reason)
            assert await value(world, "acme-2", JOBS) == "job"

        async def fail(*_):
            raise StoreError("the disk failed", hint="replace it")

        monkeypatch.setattr("hive.api.erasure.steps.writing._write_forgets", fail)
        with pytest.raises(StoreError):
            await call("forget")
        assert await value(world, "acme-2", JOBS) == "job"


def test_replacing_a_foreign_key_needs_the_rights_that_it_needs_elsewhere(run):
    @run
    async def _(world):
        put = partial(world.call, "bell-1", "remember", text="bell's", namespace=NAMESPACE, key="k")
        await world.call("acme-1", "remember", text="acme's", namespace=NAMESPACE, key="k")
        await issue(world, "bell-1", "weak", "commons", ALL[:2])
        await issue(world, "bell-1", "editor", "commons", ALL[:4])
        with pytest.raises(Refused):
            await put(agent="weak")
        with pytest.raises(NotPermitted, match="expiry"):
            await put(agent="editor", ttl_s=1)
        with pytest.raises(NotPermitted):
            await world.call("bell-1", "forget", agent="editor", namespace=NAMESPACE, key="k")
        rule = '@id("once") forbid(principal, action == Hive::Action::"supersede", resource);'
        await set_policy(world, NAMESPACE, f"coordinated = true\nrules = '''{rule}'''")
        with pytest.raises(Refused):
            await put()
        assert await value(world, "cora-1", NAMESPACE) == "acme's"
        await put(agent="weak", key="free")


def test_a_displaced_version_is_found_only_by_id_or_among_the_superseded(run):
    @run
    async def _(world):
        call = partial(world.call, namespace=NAMESPACE)
        items = [{"text": f"{key} valve", "key": key} for key in ("popped", "replaced", "ended")]
        ids = (await call("acme-1", "remember_many", items=items))["ids"]
        await world.call("acme-1", "kg_invalidate", id=ids[2])
        for key in ("popped", "ended"):
            await call("bell-1", "forget", key=key)
        await call("bell-1", "remember", text="current valve", key="replaced")
        await world.settle()
        for _ in range(2):
            assert await exported(world, "acme-1", NAMESPACE) == (["current valve"], [])
            assert not await states(world, "acme-1", NAMESPACE, org="acme")
            own = await states(world, "acme-1", NAMESPACE, org="acme", include_superseded=True)
            assert list(own.values()) == ["superseded"] * 3
            for reach in ("local", "federation"):
                assert (await world.call("acme-2", "get", id=ids[0], reach=reach))["displaced"]
                hits = (await world.call("acme-2", "recall", text="valve", reach=reach))["hits"]
                assert [x["text"] for x in hits] == ["current valve"]
            await world.advance(65)  # the table drops the entries of removed keys


def test_a_folded_hit_is_the_value_and_not_its_displaced_copy(run):
    @run
    async def _(world):
        for node in ("acme-1", "bell-1", "acme-1"):
            done = await world.call(node, "remember", text="valve", key="k", namespace=NAMESPACE)
            await world.settle()
            (hit,) = (await world.call("cora-1", "recall", text="valve"))["hits"]
            assert (hit["id"], hit["state"]) == (done["id"], "current")


@pytest.mark.parametrize("ending", ["forget", "expiry", "subject"])
def test_an_older_version_does_not_revive_when_an_inherited_value_ends(run, ending):
    @run
    async def _(world):
        place = {"namespace": "commons/x", "key": "k"}
        await world.call("acme-1", "remember", text="older", **place)
        await world.settle()
        ttl = {"ttl_s": 30} if ending == "expiry" else {}
        latest = await world.call("bell-1", "remember", text="latest", **place, **ttl)
        await set_policy(world, "commons/x")
        if ending == "forget":
            await world.call("bell-1", "forget", ids=[latest["id"]])
        elif ending == "subject":
            await world.call("bell-1", "subject_erase", term="latest", allow_broad=True)
        await world.advance(35 if ttl else 2)
        assert [await value(world, node, "commons/x") for node in world.names] == [None] * 4
        assert await states(world, "acme-1", "commons/x") == {}


def test_a_restore_gives_a_free_key_its_value_and_displaces_none(run):
    @run
    async def _(world):
        call = partial(world.call, "acme-2", namespace="acme/x")
        await issue(world, "acme-2", "scribe", "acme", ALL)
        await world.call("acme-2", "remember", text="first", namespace="acme/y", agent="scribe")
        await world.settle()
        world.partition("acme-2")
        items = [{"text": "restored", "key": "one"}, {"text": "old", "key": "two"}]
        await call("remember_many", items=items, agent="scribe")
        await world.revoke_agent("acme-2", "scribe")
        await world.settle()
        await set_policy(world, "acme/x")
        await call("remember", text="new", key="two", ttl_s=20)
        assert (await world.call("acme-2", "cut_off_restore", all=True))["restored_count"] == 2
        assert await value(world, "acme-1", "acme/x", "one") == "restored"
        await world.settle()
        for node in ("acme-1", "acme-2"):
            assert await states(world, node, "acme/x") == {"restored": "current", "new": "current"}
        assert [x["text"] for x in (await call("history", key="two"))["memories"]] == ["new", "old"]
        await world.advance(90)
        assert await value(world, "acme-1", "acme/x", "two") is None
        assert await states(world, "acme-1", "acme/x") == {"restored": "current"}


@pytest.mark.parametrize("ending", ["restore", "forget"])
def test_a_value_that_is_cut_off_can_be_restored_or_forgotten(run, ending, monkeypatch):
    monkeypatch.setattr("hive.protocol.coordination.replica.REPLICA_COUNT", 1)

    @run
    async def _(world):
        call = partial(world.call, "acme-2", namespace=JOBS, key="k")
        await issue(world, "acme-2", "scribe", "acme", ALL)
        await call("remember", text="before", agent="scribe")
        await world.settle()
        world.partition("acme-2")
        await call("remember", text="cut off", agent="scribe")
        await world.revoke_agent("acme-2", "scribe")
        await world.settle()
        assert (await exported(world, "acme-2", JOBS))[0] == ["before"]
        if ending == "restore":
            await world.call("acme-2", "cut_off_restore", all=True)
        else:
            assert len((await call("forget"))["targets"]) == 2
        await world.settle()
        text = "cut off" if ending == "restore" else None
        assert await value(world, "acme-1", JOBS) == text
        assert await states(world, "acme-1", JOBS) == ({text: "current"} if text else {})


def test_each_organisation_has_its_own_keys_in_an_adapters_namespace(run):
    @run
    async def _(world):
        name, nodes = f"{NAMESPACE}/langgraph.store", ("acme-2", "bell-1", "cora-1")
        call = partial(world.call, namespace=name, key="k")

        async def values():
            await world.settle()
            found = [await value(world, node, name) for node in nodes]
            for node, text in zip(nodes, found, strict=True):
                listed = await states(world, node, name, org=world.org_of(node))
                assert listed == ({text: "current"} if text else {})
            return found

        first = await call("acme-1", "remember", text="acme's", if_absent=True)
        await call("bell-1", "remember", text="bell's", if_absent=True)
        assert await values() == ["acme's", "bell's", None]
        await call("acme-2", "remember", text="acme's next", if_version=first["id"])
        await call("cora-1", "forget")
        assert await values() == ["acme's next", "bell's", None]
        await call("acme-1", "forget")
        await call("cora-1", "remember", text="cora's", if_absent=True)
        assert await values() == [None, "bell's", "cora's"]


@pytest.mark.parametrize("rule", ["", "retention_days = 1"])
def test_key_prefixes_omits_keys_that_have_ended_and_are_not_removed_yet(in_world, rule):
    async def scenario(world):
        call = partial(world.call, "acme-1", namespace="acme/x")
        await set_policy(world, "acme/x", rule)
        ttl = {} if rule else {"ttl_s": 86_400}
        items = [{"text": "x", "key": f"{name}/k", **ttl} for name in "abc"]
        first, *_ = (await call("remember_many", items=items))["ids"]
        await world.machines["acme-1"].set_clock(0.5, restart=True)
        await world.advance(5)
        await call("remember", text="x", key="c/later")
        await world.machines["acme-1"].set_clock(1.1, restart=True)
        await world.advance(5)
        assert world.node("acme-1").store.delta(bytes.fromhex(first)).delta.body
        assert (await call("key_prefixes", count=1))["prefixes"] == ["c/"]
        assert (await call("key_prefixes", key_prefix="c/k"))["prefixes"] == []

    in_world(scenario, names=("acme-1",))


async def narrow(world, node, interest):
    await world.stop(node)
    configure(world, node, interest=[interest], strict_interest=True)
    await world.restart(node)
    await world.advance(8)


@pytest.mark.parametrize("is_replica_already", [False, True])
def test_only_a_node_that_stores_the_namespace_is_its_replica(run, is_replica_already):
    @run
    async def _(world):
        call = partial(world.call, namespace=JOBS)
        if is_replica_already:
            await call("acme-1", "claim", name="early", ttl_s=600)
        await narrow(world, "acme-2", "acme/elsewhere")
        await call("acme-2", "claim", name="asked by the narrow node")
        for text in ("one", "two"):
            await call("acme-1", "remember", text=text, key="k")
        assert await value(world, "acme-1", JOBS) == "two"
        assert (await world.call("acme-1", "governance_status"))["orderers"][JOBS] == ["acme-1"]
        if is_replica_already:
            with pytest.raises(HiveError, match="claimed"):
                await call("acme-1", "claim", name="early")


def test_a_claims_name_leaves_the_files_after_its_end_or_a_retirement(run):
    @run
    async def _(world):
        call = partial(world.call, "acme-1", namespace=JOBS)
        await call("claim", name="zq live", ttl_s=3_600)
        await call("claim", name="zq expired", ttl_s=1)
        fence = (await call("claim", name="zq released"))["fence"]
        await call("claim_release", name="zq released", fence=fence)
        await call("claim", name="zq retired", ttl_s=3_600, namespace=f"{JOBS}/inner")
        await call("remember", text="job", key="zq retired", namespace=f"{JOBS}/inner")
        await set_policy(world, f"{JOBS}/inner", "retired = true")
        await world.advance(5)
        await world.call("acme-1", "compact")
        for name in ("zq expired", "zq released", "zq retired"):
            assert not world.files_containing("acme-1", name)
        await world.crash("acme-1")
        await world.settle()
        listed = await world.call("acme-1", "claim_list")
        assert [each["name"] for each in listed["claims"]] == ["zq live"]


def test_a_batch_that_is_not_committed_stores_no_item_without_a_key(run, never_committed):
    @run
    async def _(world):
        items = [{"text": "plain"}, {"text": "keyed", "key": "k"}, {"text": "plain"}]
        put = partial(world.call, "acme-1", "remember_many", namespace=JOBS, items=items, once=True)
        with never_committed():
            await put()
        assert not await states(world, "acme-1", JOBS)
        ids = (await put())["ids"]
        texts = [(await world.call("acme-1", "get", id=id))["text"] for id in ids]
        assert (texts, ids[0]) == (["plain", "keyed", "plain"], ids[2])
        assert (await put())["ids"] == ids


def test_an_uncommitted_version_cites_nothing(run, never_committed):
    @run
    async def _(world):
        call, put = partial(world.call, "acme-1"), {"namespace": JOBS, "key": "k"}
        source = (await call("remember", text="source", namespace=JOBS))["id"]
        await call("dispute", id=source, because="wrong")
        await call("remember", text="one", **put)
        with never_committed():
            await call("remember", text="failed", parents=[source], **put)
        await call("remember", text="two", **put)
        assert not (await call("get", id=source)).get("cited_by")
        assert source not in str(await call("get", **put))


def test_an_edit_of_a_forgotten_text_is_absent_on_a_node_that_gets_it_after_its_erasure(run):
    @run
    async def _(world):
        first = await world.call("acme-1", "remember", text="old", key="k", namespace=NAMESPACE)
        await world.settle()
        await world.stop("cora-1")
        await world.advance(10)
        edit = await world.call("acme-1", "update", id=first["id"], tags=["red"])
        await world.call("acme-1", "update", id=edit["id"], tags=["blue"])
        await forget_only(world, "acme-1", first["id"])
        await world.advance(3)
        await world.settle()
        assert [await value(world, node, NAMESPACE) for node in world.names] == [None] * 4
        assert not world.node("cora-1").store.missing_bodies(1)
        put = {"text": "new", "key": "k", "namespace": NAMESPACE, "if_absent": True}
        await world.call("cora-1", "remember", **put)


async def forget_only(world, name, id):
    """Writes the forget of a node that knows no later version."""
    node = world.node(name)
    body = ForgetBody(bytes(SALT_BYTES), (bytes.fromhex(id),), "")
    agent = node.agents.find(node.settings.agent)
    await node.driver.ask(Author(agent, NAMESPACE, (Draft(Kind.FORGET, body),)))
