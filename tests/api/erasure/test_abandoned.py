"""Whoever holds text can erase their own copy, also where no log accepts a forget."""

from functools import partial
from types import SimpleNamespace

import pytest

from hive.errors import HiveError
from hive.node.standbys.kind import Row

pytestmark = pytest.mark.integration
NAMES = ("acme-1", "acme-2", "bell-1", "bell-2")
FIRST = "Dora Vogel lives in Linz"
SECOND = "Dora Vogel lives in Graz"
KEPT = "The shop closes at nine"


async def write(world, namespace):
    """The id of a memory's first version."""
    first = await world.call("bell-1", "remember", text=FIRST, namespace=namespace)
    await world.call("bell-1", "update", id=first["id"], text=SECOND)
    await world.call("bell-1", "remember", text=KEPT, namespace=namespace)
    await world.advance(5)
    return first["id"]


async def leave(world):
    await world.call("bell-1", "org_leave")
    await world.advance(15)


async def on_disk(world, node):
    await world.call(node, "compact")
    return [text for text in (FIRST, SECOND, KEPT) if world.files_containing(node, text)]


def test_a_holder_erases_its_copies_after_the_last_owner_has_left(in_world):
    @partial(in_world, names=NAMES)
    async def _(world):
        source = 'namespace = "bell/customers"\nholders = ["acme"]'
        await world.call("bell-1", "policy_propose", source=source, approve=True)
        await world.advance(15)
        id = await write(world, "bell/customers")
        with pytest.raises(HiveError):
            await world.call("acme-1", "forget", ids=[id])
        await leave(world)
        with pytest.raises(HiveError):
            await world.call("acme-1", "forget", ids=[id], agent="me")
        await world.call("acme-1", "forget", ids=[id], dry_run=True)
        assert await on_disk(world, "acme-1") == [FIRST, SECOND, KEPT]

        await world.stop("acme-2")
        done = await world.call("acme-1", "forget", ids=[id[:12]])
        assert (len(done["own_copies"]), done["forgets"]) == (2, [])
        assert await on_disk(world, "acme-1") == [KEPT]
        await world.restart("acme-2")
        await world.advance(40)
        assert await on_disk(world, "acme-1") == await on_disk(world, "acme-2") == [KEPT]
        assert await on_disk(world, "bell-1") == [FIRST, SECOND, KEPT]
        await world.call("acme-1", "forget", ids=[id])


@pytest.mark.parametrize("is_by_id", [True, False])
def test_a_former_member_erases_its_copies_of_what_it_shared(in_world, is_by_id):
    @partial(in_world, names=NAMES)
    async def _(world):
        id = await write(world, "commons")
        await leave(world)
        with pytest.raises(HiveError, match="another organisation wrote it"):
            await world.call("acme-1", "forget", ids=[id])
        if is_by_id:
            await world.call("bell-1", "forget", ids=[id])
        else:
            await world.call("bell-1", "forget_matching", contains="Dora")
        await world.advance(10)
        for node in ("bell-1", "bell-2"):
            listed = await world.call(node, "list", prefix="commons")
            assert [memory["text"] for memory in listed["memories"]] == [KEPT]
            assert await on_disk(world, node) == [KEPT]
        assert await on_disk(world, "acme-1") == [FIRST, SECOND, KEPT]


def test_another_node_cannot_erase_this_way_what_a_forget_could_reach(in_world):
    @partial(in_world, names=NAMES)
    async def _(world):
        row = Row(bytes.fromhex(await write(world, "commons")), b"")
        node = world.node("bell-1")
        peer = node.trust.node_chain(world.node("bell-2").own.inception)
        assert not node.kinds.abandoned.admits(peer, row)
        await leave(world)
        assert node.kinds.abandoned.admits(peer, row)
        without_rights = SimpleNamespace(identity=peer.identity, capabilities=())
        assert not node.kinds.abandoned.admits(without_rights, row)
