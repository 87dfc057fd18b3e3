"""A node stops serving a forgotten memory, whatever keeps the author's log out."""

import base64
import json
from contextlib import suppress

import pytest

from hive.errors import NotFound
from simulations.nodes.floods.loads import restart_with
from tests.node.storage.helpers import ACME, BELL, flood, has_text, until

pytestmark = pytest.mark.integration

SHARED = "commons/flood"
SECRET = "Linz"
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
    for first in range(0, count, 1_000):
        items = [{"text": f"Reading {number}"} for number in range(first, count)[:1_000]]
        ids = (await world.call(BELL, "remember_many", namespace=SHARED, items=items))["ids"]
    return ids[-1]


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


async def fill_disk(world):
    world.fill_disk(ACME)


async def hang_store(world):
    world.hang_disk(ACME, "store")


async def lower_quota(world):
    await restart_with(world, ACME, quota_namespace_mib_max=1)
    await flood(world, "metadata", 1_100)


async def narrow_interest(world):
    await restart_with(world, ACME, interest=("acme",), strict_interest=True)
    await world.advance(5)


@pytest.mark.parametrize("fault", [fill_disk, hang_store, lower_quota, narrow_interest])
def test_no_read_shows_a_forgotten_text(in_world, fault):
    @in_world
    async def _(world):
        kept, ids = await write_secrets(world)
        names = {*LOOKUPS, *(name for name, _ in SEARCHES + LISTINGS)}
        assert await leaks(world, [kept, *ids]) == names
        await fault(world)
        await write_readings(world, 200)
        await world.call(BELL, "forget", ids=ids)
        await world.advance(2)

        assert await leaks(world, [kept, *ids]) == set()
        assert await is_served(world, kept)
        assert all(has_text(world, id) for id in ids)
        status = await world.call(BELL, "forget_status", id=ids[0], wait_s=1)
        states = {holder["name"]: holder["state"] for holder in status["unconfirmed"]}
        assert states[ACME] == "not_forgotten"


def test_a_forget_overtakes_a_backlog(in_world):
    @in_world
    async def _(world):
        id = await remember(world, f"{DORA} lives in {SECRET}")
        await until(world, lambda: has_text(world, id))
        await world.stop(ACME)
        last = await write_readings(world, 1_500)
        await world.call(BELL, "forget", ids=[id])
        world.set_line(ACME, kbit_per_s=256)
        await world.restart(ACME)
        await until(world, lambda: world.node(ACME).peer.core.connected)
        await world.advance(2)
        assert not await is_served(world, id)
        assert not has_text(world, last)

        world.set_line(ACME)
        await until(world, lambda: not has_text(world, id), seconds=60)
