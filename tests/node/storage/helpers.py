"""Helpers that several test files of this package use."""

from simulations.nodes.floods.loads import flood_calls

ACME = "acme-1"
BELL = "bell-1"
CORA = "cora-1"
PRIVATE = "acme/notes"


async def flood(world, load, size_kib, node=BELL):
    ids = []
    for operation, arguments in flood_calls(load, size_kib, seed=1):
        ids += (await world.call(node, operation, **arguments))["ids"]
    await world.advance(3)
    return ids


async def until(world, condition, seconds=30):
    for _ in range(seconds):
        if condition():
            return
        await world.advance(1)
    assert condition()


def has_text(world, id, node=ACME):
    held = world.node(node).store.delta(bytes.fromhex(id))
    return bool(held and held.delta.body)


async def held_back(world, node=ACME):
    store = (await world.call(node, "status"))["store"]
    return [(held["org_name"], held["resource"]) for held in store["held_back"]]


async def findings(world):
    return {found["code"]: found for found in (await world.call(ACME, "doctor"))["findings"]}


async def use_private_memory(world, node=ACME):
    note = await world.call(node, "remember", text="Valve nine sticks", namespace=PRIVATE)
    for scope in ({"prefix": "acme"}, {}):
        hits = (await world.call(node, "recall", text="valve nine", **scope))["hits"]
        assert hits[0]["id"] == note["id"]
    await world.call(node, "forget", ids=[note["id"]])
    await world.call(node, "compact")
    assert world.files_containing(node, "Valve nine") == []
