"""A node stops serving a forgotten memory, whatever keeps the author's log out."""

import base64
import json
from contextlib import suppress

import pytest
import trio

from hive.errors import NOT_CURRENT, NotFound, StoreError
from hive.node.monitoring.currency import OVERFLOW, is_ready_for_reads
from hive.node.monitoring.resources import erasure
from hive.node.monitoring.resources.disk import retry_disk
from hive.node.runtime.driver import UNSTORED_DELTAS_MAX
from hive.protocol.ingress import early_forgets
from hive.protocol.pool.messages import WantDeltas
from simulations.nodes.floods.loads import restart_with
from simulations.nodes.retirements.templates import set_policy
from tests.node.storage.helpers import ACME, BELL, CORA, flood, has_text, until
from tests.support.node import offline

pytestmark = pytest.mark.integration

SHARED = "commons/flood"
SECRET = "Linz"
THIEF = "acme-2"
DORA = "Dora Vogel"
SEARCHES = [
    ("recall", {"text": "Where does Dora Vogel live?"}),
    ("recall", {"text": DORA, "reach": "federation"}),
    ("search", {"text": DORA}),
    ("context", {"topic": DORA}),
    ("list", {"count": 1_000, "include_superseded": True}),
    ("list", {"count": 1_000, "brief": True}),
    ("changes", {"from_start": True, "count": 1_000}),
    ("changes", {"from_start": True, "query": DORA}),
    ("kg_query", {"entity": DORA}),
    ("kg_query", {"entity": DORA, "reach": "federation"}),
    ("kg_timeline", {"entity": DORA}),
    ("kg_links", {}),
    ("kg_match", {"match": ["?who in ?town"], "proof": True}),
    ("dashboard_search", {"text": DORA}),
    ("subject_export", {"term": DORA}),
]
LISTINGS = [
    ("log", {"count": 1_000}),
    ("bundle", {}),
    ("get", {"key": f"{SECRET}/home", "org": "bell"}),
]
LOOKUPS = ["get", "history", "show", "lineage", "lineage_bundle", "dependents"]


async def write(world, operation, **arguments):
    return (await world.call(BELL, operation, **arguments))["id"]


async def remember(world, text, **arguments):
    return await write(world, "remember", text=text, namespace=SHARED, **arguments)


async def write_secrets(world):
    """Returns a memory without the secret, and the ids of every kind of entry that has it."""
    plain = await remember(world, f"{DORA} lives in {SECRET}")
    kept = await remember(world, f"{DORA} keeps bees", parents=[plain])
    keyed = await remember(world, f"{DORA} left {SECRET}", key=f"{SECRET}/home")
    edit = await write(world, "update", id=keyed, tags=["moved"])
    link = await write(world, "link", subject=DORA, relation="in", object=SECRET, namespace=SHARED)
    dispute = await write(world, "dispute", id=kept, because=f"No bees in {SECRET}")
    await until(world, lambda: has_text(world, dispute))
    return kept, [plain, keyed, edit, link, dispute]


async def write_readings(world, count):
    items = [{"text": f"Reading {number}", "title": "-" * 500} for number in range(count)]
    return (await world.call(BELL, "remember_many", namespace=SHARED, items=items))["ids"][-1]


async def leaks(world, ids):
    """The reads whose answers have the secret."""
    reads = [
        *((name, {"prefix": SHARED, **arguments}) for name, arguments in SEARCHES),
        *((name, {"namespace": SHARED, **arguments}) for name, arguments in LISTINGS),
        *((name, {"id": id}) for name in LOOKUPS for id in ids),
        *(("get", {"id": id, "reach": "federation"}) for id in ids),
    ]
    found = set()
    for name, arguments in reads:
        with suppress(NotFound):
            answer = await world.call(ACME, name, **arguments)
            bundle = base64.b64decode(answer.pop("bundle", ""))
            if SECRET in json.dumps(answer) or SECRET.encode() in bundle:
                found.add(name)
    return found


async def is_served(world, id, node=ACME):
    with suppress(NotFound):
        return bool(await world.call(node, "get", id=id))
    return False


async def hang_store(world):
    world.hang_disk(ACME, "store")
    await write_readings(world, UNSTORED_DELTAS_MAX + 64)
    await world.advance(6)


async def lower_quota(world):
    await restart_with(world, ACME, quota_namespace_mib_max=1)
    await flood(world, "metadata", 1_100)


async def narrow_interest(world):
    await restart_with(world, ACME, interest=("acme",), strict_interest=True)
    await world.advance(5)


def test_no_read_shows_a_forgotten_text_on_a_full_disk(in_world):
    @in_world
    async def _(world):
        kept, ids = await write_secrets(world)
        names = {*LOOKUPS, *(name for name, _ in SEARCHES + LISTINGS)}
        assert await leaks(world, [kept, *ids]) == names
        world.fill_disk(ACME)
        await write_readings(world, 1)
        await world.call(BELL, "forget", ids=ids)
        await world.advance(2)

        assert await leaks(world, [kept, *ids]) == set()
        assert await is_served(world, kept)
        assert all(has_text(world, id) for id in ids)
        status = await world.call(BELL, "forget_status", id=ids[0], wait_s=1)
        states = {holder["name"]: holder["state"] for holder in status["unconfirmed"]}
        assert states[ACME] == "not_forgotten"


def test_other_reads_go_on_if_the_disk_fills_before_the_graph_is_indexed(in_world):
    @in_world
    async def _(world):
        world.fill_disk(ACME, "graph")
        kept, ids = await write_secrets(world)
        world.fill_disk(ACME)
        await world.call(BELL, "forget", ids=ids)
        await world.advance(2)
        assert await leaks(world, [kept, *ids]) == set()
        assert await is_served(world, kept)
        with pytest.raises(StoreError, match="disk is full"):
            await world.call(ACME, "revoke", name=THIEF, wait_s=1)


def test_a_pool_member_does_not_send_a_hidden_body_to_another(in_pool):
    @in_pool
    async def _(world, primary, full, other):
        id = (await world.call(primary, "remember", text=SECRET))["id"]
        await until(world, lambda: has_text(world, id, full))

        async def sent():
            request = WantDeltas((bytes.fromhex(id),))
            reply = await world.node(full).pool.source.deltas(world.node(other).own.peer, request)
            return b"".join(reply.envelopes)

        assert SECRET.encode() in await sent()
        world.fill_disk(full, "store")
        await world.call(primary, "forget", ids=[id])
        await world.advance(2)
        assert has_text(world, id, full)
        assert SECRET.encode() not in await sent()


def test_a_forget_overtakes_a_backlog(in_world):
    @in_world
    async def _(world):
        id = await remember(world, f"{DORA} lives in {SECRET}")
        await until(world, lambda: has_text(world, id))
        await world.stop(ACME)
        last = await write_readings(world, 300)
        await world.call(BELL, "forget", ids=[id])
        world.set_line(ACME, kbit_per_s=256)
        await world.restart(ACME)
        await until(world, lambda: world.node(ACME).peer.core.connected)
        await world.advance(2)
        assert not await is_served(world, id)
        assert not has_text(world, last)

        world.set_line(ACME)
        await until(world, lambda: not has_text(world, id), seconds=60)


@pytest.mark.parametrize(
    "fault", [pytest.param(hang_store, marks=pytest.mark.release), lower_quota]
)
def test_a_forget_that_was_missed_hides_its_target_at_the_next_contact(in_world, fault):
    @in_world
    async def _(world):
        id = await remember(world, f"{DORA} lives in {SECRET}")
        await until(world, lambda: has_text(world, id))
        await fault(world)
        world.partition(ACME)
        await write_readings(world, 1)
        await world.call(BELL, "forget", ids=[id])
        await until(world, lambda: not world.node(ACME).peer.core.connected, seconds=120)
        assert await is_served(world, id)

        world.heal()
        await until(world, lambda: world.node(ACME).peer.core.connected, seconds=120)
        await world.advance(2)
        assert not await is_served(world, id)
        assert has_text(world, id)


def test_a_node_passes_an_early_forget_on_and_a_seal_undoes_it(in_world):
    """The thief forgets only the first version. The edit repeats its text, and is hidden too."""

    @in_world
    async def _(world):
        id = (await world.call(ACME, "remember", text=SECRET, namespace=SHARED))["id"]
        await until(world, lambda: has_text(world, id, THIEF))
        world.partition(THIEF)
        edit = (await world.call(ACME, "update", id=id, tags=["moved"]))["id"]
        await until(world, lambda: has_text(world, edit, BELL))
        await restart_with(world, BELL, interest=("bell",), strict_interest=True)
        await world.call(THIEF, "forget", ids=[id])
        world.heal()
        for node in (ACME, CORA):
            world.cut(THIEF, node)

        async def shown(node):
            reads = [("show", {"id": edit}), ("list", {"prefix": SHARED})]
            answers = [await world.call(node, name, **arguments) for name, arguments in reads]
            return [SECRET in json.dumps(answer) for answer in answers]

        await until(world, lambda: world.node(ACME).retention.hidden_ids())
        await world.advance(2)
        assert await shown(BELL) == await shown(ACME) == [False, False]

        await world.crash(THIEF)
        await world.revoke_node(THIEF)
        await world.advance(2)
        assert await shown(ACME) == [True, True]
        assert await is_served(world, id)


def test_a_restore_skips_a_cut_off_memory_that_is_hidden(in_world):
    @in_world
    async def _(world):
        world.partition(THIEF, BELL)
        id = (await world.call(THIEF, "remember", text=SECRET, namespace=SHARED))["id"]
        await until(world, lambda: has_text(world, id, BELL))
        await world.revoke_node(THIEF)
        await world.remove(THIEF)
        world.heal()
        await until(world, lambda: world.node(ACME).store.cut_off(bytes.fromhex(id)), seconds=120)
        world.node(ACME).peer.core.hidden.add(bytes.fromhex(id))

        restored = await world.call(ACME, "cut_off_restore", all=True)
        assert restored["restored_count"] == 0
        assert "was forgotten" in restored["skipped"][0]["reason"]

        world.node(ACME).peer.core.hidden.remove(bytes.fromhex(id))
        assert (await world.call(ACME, "cut_off_restore", all=True))["restored_count"] == 1


def test_an_overflow_withholds_the_forgetting_organisations_entries_and_no_others(
    in_world, monkeypatch
):
    monkeypatch.setattr(early_forgets, "COUNT_MAX", 1)

    @in_world
    async def _(world):
        async def texts(operation, key, **arguments):
            answer = await world.call(ACME, operation, **arguments)
            return sorted(entry["text"] for entry in answer[key])

        kept, ids = await write_secrets(world)
        last = await remember(world, "Forgotten last")
        await world.call(CORA, "remember", text=f"{DORA} by cora", namespace=SHARED)
        await world.call(ACME, "remember", text=f"{DORA} in private", namespace="acme/hr")
        await world.call(BELL, "remember", text=f"{DORA} elsewhere", namespace="commons/other")
        await world.settle()
        await lower_quota(world)
        for forgotten in (ids, [last]):
            await world.call(BELL, "forget", ids=forgotten)
            await world.advance(2)

        others = [f"{DORA} by cora", f"{DORA} elsewhere", f"{DORA} in private"]
        assert is_ready_for_reads(world.node(ACME))
        assert not (await world.call(ACME, "list", prefix="acme")).get("warnings")
        for _ in range(2):
            assert await leaks(world, [kept, *ids]) == set()
            assert await texts("list", "memories", count=3) == others
            assert await texts("recall", "hits", text=DORA, count=3) == others
            assert f"{NOT_CURRENT} {OVERFLOW}" in (await world.call(ACME, "list"))["warnings"]
            await world.stop(ACME)
            world.partition(ACME)
            await world.restart(ACME)
        assert has_text(world, kept)

        world.heal()
        await restart_with(world, ACME, quota_namespace_mib_max=1_024)
        await until(world, lambda: not has_text(world, last), seconds=120)
        await world.advance(1)
        assert await is_served(world, kept)
        assert not any(has_text(world, id) for id in ids)


def test_an_overflow_of_the_own_organisation_spares_later_writes(in_world, monkeypatch):
    monkeypatch.setattr(early_forgets, "COUNT_MAX", 1)

    @in_world
    async def _(world):
        async def write_on(node, text):
            return (await world.call(node, "remember", text=text, namespace="acme/hr"))["id"]

        ids = [await write_on(THIEF, text) for text in ("one", "two")]
        await world.settle()
        world.fill_disk(ACME, "store")
        for id in ids:
            await world.call(THIEF, "forget", ids=[id])
            await world.advance(2)
        await world.stop(THIEF)
        world.repair_disk(ACME)
        await world.advance(2)
        await write_on(ACME, "later")
        listed = await world.call(ACME, "list", prefix="acme/hr")
        assert [memory["text"] for memory in listed["memories"]] == ["later"]
        assert f"{NOT_CURRENT} {OVERFLOW}" in listed["warnings"]


def test_a_node_erases_a_text_outside_its_interest(in_world, monkeypatch):
    monkeypatch.setattr(early_forgets, "COUNT_MAX", 1)

    @in_world
    async def _(world):
        kept, ids = await write_secrets(world)
        await narrow_interest(world)
        never_stored = [await remember(world, text) for text in ("one", "two")]
        for forgotten in (ids, *([id] for id in never_stored)):
            await world.call(BELL, "forget", ids=forgotten)
            await world.advance(2)
        assert not (await world.call(ACME, "compact")).get("warnings")
        assert world.files_containing(ACME, SECRET) == []
        assert await is_served(world, kept)
        status = await world.call(BELL, "forget_status", id=ids[0])
        assert ACME in [holder["name"] for holder in status["confirmed"]]


def test_doctor_reports_a_text_outside_the_interest_that_only_its_log_can_erase(in_world):
    @in_world
    async def _(world):
        def findings():
            return erasure.findings(world.node(ACME))

        id = await remember(world, f"{DORA} lives in {SECRET}")
        await world.settle()
        await narrow_interest(world)
        await world.stop(ACME)
        await world.call(BELL, "forget", ids=[id])
        await world.advance(2)
        await world.revoke_agent(BELL, world.node(BELL).settings.agent)
        await world.restart(ACME)
        await until(world, findings)
        await world.advance(10)
        assert [finding["remedy"] for finding in findings()] == [
            f"Add {SHARED} to `interest`, and restart the node."
        ]
        assert not await is_served(world, id)

        await restart_with(world, ACME, interest=("acme", SHARED))
        await until(world, lambda: not has_text(world, id))
        assert findings() == []


def test_an_answer_warns_if_forgets_may_be_missing(in_world, monkeypatch):
    monkeypatch.setattr(early_forgets, "COUNT_MAX", 1)

    @in_world
    async def _(world):
        async def warnings():
            page = await world.call(ACME, "list", prefix=SHARED)
            return [text for text in page.get("warnings", ()) if text.endswith(OVERFLOW)]

        ids = [await remember(world, text) for text in ("one", "two")]
        await until(world, lambda: has_text(world, ids[-1]))
        world.fill_disk(ACME, "store")
        for id in ids:
            assert await warnings() == []
            await world.call(BELL, "forget", ids=[id])
            await world.advance(2)
        assert await warnings() == [f"{NOT_CURRENT} {OVERFLOW}"]
        world.repair_disk(ACME)
        await until(world, lambda: not any(has_text(world, id) for id in ids), seconds=120)
        await world.advance(1)
        assert await warnings() == []


def test_a_node_that_a_full_disk_has_cut_off_is_not_ready_for_reads(in_world):
    async def scenario(world):
        world.fill_disk(CORA)
        await remember(world, "Pump seven leaks")
        await world.advance(2)
        assert is_ready_for_reads(world.node(CORA))
        await world.jump(2)
        await world.advance(5)
        assert not is_ready_for_reads(world.node(CORA))
        world.repair_disk(CORA)
        await world.settle()
        await retry_disk(world.node(CORA))
        assert is_ready_for_reads(world.node(CORA))

    in_world(scenario)


def test_a_queued_edit_of_a_hidden_memory_is_hidden_until_the_forget_is_stored(in_world):
    async def scenario(world):
        laptop = offline.LAPTOP
        await set_policy(world, "acme/notes", "")
        id = (await world.call(ACME, "remember", text=SECRET, namespace="acme/notes"))["id"]
        await offline.disconnect(world)
        assert (await world.call(laptop, "update", id=id, tags=["town"]))["queued"]
        await world.call(ACME, "forget", ids=[id])
        world.fill_disk(laptop)
        world.heal()
        await until(world, lambda: world.node(laptop).retention.is_hidden(bytes.fromhex(id)), 120)
        (entry,) = (await world.call(laptop, "outbox_list"))["entries"]
        assert entry["content"] == {}
        assert not (await world.call(laptop, "list"))["memories"]
        await offline.reconnect(world)
        assert not (await world.call(laptop, "outbox_list"))["entries"]
        assert not (await world.call(ACME, "list"))["memories"]

    in_world(scenario, names=(ACME, offline.LAPTOP), setup=offline.with_outbox)


def test_a_first_list_does_not_wait_for_a_hung_disk(in_world):
    async def scenario(world):
        await remember(world, "Pump seven leaks")
        await world.advance(2)
        await world.call(ACME, "recall", text="pump")
        world.hang_disk(ACME, "store")
        with trio.fail_after(5):
            assert (await world.call(ACME, "list"))["memories"]
        world.repair_disk(ACME)

    in_world(scenario, names=(ACME, BELL))


def test_compact_waits_for_a_hidden_memorys_forget_and_warns_without_it(in_world):
    async def scenario(world):
        id = await remember(world, f"{DORA} lives in {SECRET}")
        await world.advance(2)
        await lower_quota(world)
        await world.call(BELL, "forget", ids=[id])
        await until(world, lambda: world.node(ACME).retention.is_hidden(bytes.fromhex(id)))
        assert "only hidden" in str((await world.call(ACME, "compact"))["warnings"])

        await restart_with(world, ACME, quota_namespace_mib_max=1_024)
        await until(world, lambda: not has_text(world, id))
        assert "only hidden" not in str(await world.call(ACME, "compact"))

    in_world(scenario, names=(ACME, BELL))
