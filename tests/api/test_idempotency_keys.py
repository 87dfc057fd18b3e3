"""A repeat with an `Idempotency-Key` succeeds after any failure, and its write is stored once."""

import json
from contextlib import closing, contextmanager
from functools import partial
from unittest.mock import AsyncMock, patch

import pytest
import trio

from hive.api.coordination.ordered_keys import OrderedKeys
from hive.api.idempotency_keys import Attempt, IdempotentCalls, LoneKeyTable
from hive.api.registry import find_operation, operations
from hive.errors import Conflict, HiveError, QuorumNotMet, Refused, StateError
from hive.node import clocks
from hive.node.concurrency.sqlite_file import SqliteFile
from hive.node.concurrency.turns import UNLIMITED
from hive.node.facades.writes import Writes
from hive.node.migrations import step4_idempotency_keys as old_keys
from hive.node.pool.primary import Primary
from hive.server.http import idempotency
from hive.server.http.problems import Rejected
from simulations.nodes.pools.templates import POOL, await_ready, primary_of

pytestmark = pytest.mark.integration
LONE = "acme-1"


async def post(world, node, key, operation, /, **arguments):
    """What the HTTP endpoint does with a key. Returns the body."""
    api = world.machines[node].api
    request = find_operation(operation), arguments, api.as_agent("me" if api.router else "")
    if api.router:
        response = await api.router.at_primary(*request, UNLIMITED, key)
    else:
        with closing(LoneKeyTable(api.node.home.path, confirmed_ms=clocks.now_ms)) as table:
            run = partial(api.call, operation, arguments)
            response = await IdempotentCalls(api).respond(table, key, *request, run)
    return json.loads((await idempotency.to_response(response)).body)


def losing_responses():
    """As if the node crashed just before it stored each response."""
    return patch.object(IdempotentCalls, "_finish", AsyncMock())


@contextmanager
def pausing(owner, method, count, *, is_after):
    """Yields an event. The method's call with this number sets it, and never returns."""
    original = getattr(owner, method)
    paused = trio.Event()

    async def wrapper(*arguments):
        nonlocal count
        count -= 1
        is_due = count == 0
        result = await original(*arguments) if is_after or not is_due else None
        if is_due:
            paused.set()
            await trio.sleep_forever()
        return result

    with patch.object(owner, method, wrapper):
        yield paused


async def crash_during(world, node, pause, *requests):
    with pause as paused, trio.fail_after(60):
        async with trio.open_nursery() as nursery:
            for request in requests:
                nursery.start_soon(request)
            await paused.wait()
            await world.advance(0.1)  # for the commits that have begun
            nursery.cancel_scope.cancel()
    await world.crash(node)


async def texts(world, node):
    listed = await world.call(node, "list", count=500)
    return sorted(memory["text"] for memory in listed["memories"])


async def write_everything(world, node):
    """Calls every write operation. Later calls change what earlier ones have read."""
    done = []

    async def send(operation, **arguments):
        result = await post(world, node, str(len(done)), operation, **arguments)
        done.append((operation, arguments, result))
        return result

    first = await send("remember", text="one", key="k", if_absent=True)
    second = await send("remember", text="two", key="k", if_version=first["id"])
    third = await send("update", id=second["id"], text="three", if_current=True)
    await send("confirm", id=third["id"])
    await send("dispute", id=third["id"], because="late")
    await send("forget", key="k", if_version=third["id"])
    await send("remember", text="four", key="k")
    drafts = await send("remember_many", items=[{"text": "draft"}, {"text": "draft"}])
    await send("import_updates", items=[{"id": id, "text": "new draft"} for id in drafts["ids"]])
    await send("forget_matching", contains="draft")
    await send("remember", text="later draft", ttl_s=3_600)
    await send("forget", ids=[(await send("remember", text="brief", once=True))["id"]])
    link = {"subject": "Ann", "relation": "knows", "object": "Bob"}
    await send("link_many", links=[link, link])
    links = await send("link_many", links=[link, link], once=False)
    await send("import_invalidations", items=[{"id": id} for id in links["ids"]])
    await send("kg_invalidate", id=(await send("link", **link))["id"])
    await send("entity_register", name="Ann", aliases=["Annie"])
    await send("entity_register_many", entities=[{"name": "Bob"}, {"name": "Rob"}])
    await send("entity_merge", name="Rob", into="Bob")
    await send("entity_split", name="Rob")
    await send("claim", name="held", ttl_s=3_600)
    for operation in ("claim_renew", "claim_release", "claim_end"):
        fence = (await world.call(node, "claim", "me", name=operation))["fence"]
        await send(operation, name=operation, **({} if "end" in operation else {"fence": fence}))
    writes = {name for name, found in operations().items() if found.agents and found.is_write}
    assert writes <= {operation for operation, _, _ in done}
    return done


async def assert_repeats_change_nothing(world, node, done):
    rows = world.node(node).store.last_row()
    for key, (operation, arguments, first) in enumerate(done):
        again = await post(world, node, str(key), operation, **arguments)
        if "forgets" in first:
            assert again["forgets"] == first["forgets"]
            assert len(again["targets"]) == len(first["targets"])
        else:
            assert again == {name: x for name, x in first.items() if name != "key"}, operation
    assert world.node(node).store.last_row() == rows
    assert await texts(world, node) == ["four", "later draft"]


def test_every_write_is_recognised_after_a_lone_nodes_crash(in_world):
    async def scenario(world):
        with losing_responses():
            done = await write_everything(world, LONE)
        await world.crash(LONE)
        await world.restart(LONE)
        with pytest.raises(Rejected, match="422"):
            await post(world, LONE, "0", "remember", text="another request")
        await assert_repeats_change_nothing(world, LONE, done)

    in_world(scenario, names=(LONE,))


def test_every_write_is_recognised_by_the_next_primary(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        with losing_responses():
            done = await write_everything(world, follower)
        await world.crash(primary)
        await assert_repeats_change_nothing(world, other, done)


@pytest.mark.parametrize("is_after", [False, True])
def test_writes_that_a_primarys_crash_interrupts_are_stored_once(in_pool, is_after):
    @in_pool
    async def _(world, primary, follower, other):
        notes = [f"note {number:03}" for number in range(150)]

        def requests(node):
            items = [{"text": note} for note in notes[16:]]
            yield partial(post, world, node, "batch", "remember_many", items=items)
            for note in notes[:16]:
                yield partial(post, world, node, note, "remember", text=note)

        staging = world.node(primary).pool.primary.staging
        pause = pausing(staging, "_replicate", 2, is_after=is_after)
        await crash_during(world, primary, pause, *requests(primary))
        results = [await request() for request in requests(follower)]
        await world.restart(primary)
        await await_ready(world)
        assert [await request() for request in requests(primary)] == results
        assert [await texts(world, name) for name in POOL] == [notes] * 3


def test_a_lone_node_completes_a_partly_stored_batch(in_world):
    async def scenario(world):
        notes = [f"note {number:03}" for number in range(140)]
        items = [{"text": note, "key": note, "if_absent": True} for note in notes]
        request = partial(post, world, LONE, "batch", "remember_many", items=items)
        pause = pausing(LoneKeyTable, "commit", 3, is_after=True)
        await crash_during(world, LONE, pause, request)
        await world.restart(LONE)
        assert 0 < len(await texts(world, LONE)) < len(notes)
        ids = (await request())["ids"]
        assert [(await world.call(LONE, "get", id=id))["text"] for id in ids] == notes
        assert await texts(world, LONE) == notes

    in_world(scenario, names=(LONE,))


def test_a_stored_conditional_write_is_not_refused_for_a_node_that_joined_since(in_world):
    @in_world
    async def _(world):
        put = {"text": "mine", "key": "k", "if_absent": True}
        with losing_responses(), patch.object(Writes, "other_writers", return_value={}):
            first = await post(world, "acme-1", "a", "remember", **put)
        assert (await post(world, "acme-1", "a", "remember", **put))["id"] == first["id"]
        with pytest.raises(StateError, match="could succeed both here"):
            await post(world, "acme-1", "b", "remember", **put)


def test_a_repeat_succeeds_after_a_lost_majority_or_a_cancelled_call(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        world.partition(primary)
        with pytest.raises(QuorumNotMet):
            await post(world, primary, "a", "remember", text="cut off")
        world.heal()
        await await_ready(world)
        await post(world, primary, "a", "remember", text="cut off")
        with trio.move_on_after(0.0001) as scope:
            await post(world, primary_of(world), "b", "remember", text="cancelled")
        assert scope.cancelled_caught
        await post(world, other, "b", "remember", text="cancelled")
        assert await texts(world, follower) == ["cancelled", "cut off"]


def test_a_key_adds_no_round_of_replication(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        with patch.object(
            Primary, "replicate", autospec=True, side_effect=Primary.replicate
        ) as rounds:
            await world.call(primary, "remember", text="without a key")
            plain_count = rounds.call_count
            await post(world, primary, "a", "remember", text="with a key")
        assert rounds.call_count == 2 * plain_count > 0


def test_a_repeat_succeeds_after_a_full_disk_or_a_conflict(in_world):
    async def scenario(world):
        await world.call(LONE, "claim", name="task", ttl_s=5)
        with pytest.raises(Conflict):
            await post(world, LONE, "claim", "claim", name="task")
        for files in ("pool.sqlite", "store"):
            world.fill_disk(LONE, files)
            with pytest.raises(HiveError):
                await post(world, LONE, files, "remember", text=files)
            world.repair_disk(LONE)
            await world.advance(10)
            await post(world, LONE, files, "remember", text=files)
        assert await texts(world, LONE) == ["pool.sqlite", "store"]
        assert (await post(world, LONE, "claim", "claim", name="task"))["fence"]

    in_world(scenario, names=(LONE,))


@pytest.mark.parametrize("is_after", [False, True])
def test_a_coordinated_put_is_repeated_only_if_it_was_not_committed(in_world, is_after):
    async def scenario(world):
        source = 'namespace = "acme/jobs"\ncoordinated = true'
        await world.call(LONE, "policy_propose", source=source, approve=True)
        place = {"namespace": "acme/jobs", "key": "k"}
        old = await world.call(LONE, "remember", text="old", **place)
        put = {"text": "new", "if_version": old["id"], **place}
        request = partial(post, world, LONE, "a", "remember", **put)
        pause = pausing(OrderedKeys, "commit_writes", 1, is_after=is_after)
        await crash_during(world, LONE, pause, request)
        await world.restart(LONE)
        await world.advance(30)
        assert (await request())["id"] == (await world.call(LONE, "get", **place))["id"]
        assert await texts(world, LONE) == ["new"]

    in_world(scenario, names=(LONE,))


def test_a_repeat_requests_no_second_approval(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        await world.call(LONE, "agent_issue", name="legal")
        approval = 'approvers = ["acme/legal"]\nthreshold = 1\nactions = ["remember"]'
        source = f'namespace = "acme/app"\n[approval]\n{approval}'
        await world.call(LONE, "policy_propose", source=source, approve=True)
        await world.advance(10)
        write = {"text": "Reviewed", "namespace": "acme/app"}
        with losing_responses(), pytest.raises(Refused, match="pending action") as first:
            await post(world, follower, "a", "remember", **write)
        await world.stop(primary)
        await world.restart(primary)
        await world.advance(15)
        assert primary_of(world) != primary
        with pytest.raises(Refused) as again:
            await post(world, follower, "a", "remember", **write)
        assert str(again.value) == str(first.value)


def test_a_queued_write_is_recognised_before_and_after_it_is_sent(in_world):
    async def scenario(world):
        await world.call(LONE, "policy_propose", source='namespace = "acme/app"', approve=True)
        await world.settle()
        world.partition("acme-2")
        await world.advance(60)
        write = {"text": "Offline", "namespace": "acme/app", "queue": True}
        request = partial(post, world, "acme-2", "a", "remember", **write)
        with losing_responses():
            first = await request()
            assert first["queued"]
            assert await request() == first
        await world.settle()
        await world.advance(30)
        assert "queued" not in await request()
        await world.advance(5)
        assert await texts(world, LONE) == ["Offline"]

    in_world(scenario, names=(LONE, "acme-2"))


def test_a_followers_keys_from_an_earlier_release_work_at_every_node(in_pool):
    @in_pool
    async def _(world, primary, follower, other):
        path = world.node(follower).home.path / old_keys.FILE
        agent = world.node(follower).agents.find("me")
        with closing(SqliteFile(path, old_keys.SCHEMA, "")) as file:
            for key, status, body in [("saved", 503, b'{"a":1}'), ("interrupted", 0, "")]:
                attempt = Attempt.of(agent, key, ["remember", {"text": "x"}])
                row = attempt.id, agent, clocks.read().wall_us, attempt.digest, status, body
                file.write_now(("INSERT INTO keys VALUES (?, ?, ?, ?, ?, ?)", [row]))
        await world.stop(follower)
        await world.restart(follower)
        await await_ready(world)
        await world.advance(2)
        assert await post(world, follower, "saved", "remember", text="x") == {"a": 1}
        with pytest.raises(StateError, match="interrupted"):
            await post(world, follower, "interrupted", "remember", text="x")
        assert not path.exists()


def test_a_saved_forget_keeps_no_text_of_the_copies_that_it_lists(in_world):
    async def scenario(world):
        text = "Greta Holm has shingles and stays at home."
        await world.call(LONE, "remember", text=f"{text} Cover is arranged.")
        await world.call(LONE, "remember", text=text, key="absence")
        (copy,) = (await post(world, LONE, "first", "forget", key="absence"))["copies"]
        assert "shingles" in copy["text"]
        await world.call(LONE, "subject_erase", term="Greta Holm", allow_broad=True)
        await world.call(LONE, "compact")
        again = await post(world, LONE, "first", "forget", key="absence")
        assert again["copies"] == [copy | {"text": ""}]
        assert "shingles" not in json.dumps(again)
        files = (path for path in world.node(LONE).home.path.rglob("*") if path.is_file())
        assert [path.name for path in files if b"shingles" in path.read_bytes()] == []

    in_world(scenario, names=(LONE,))
