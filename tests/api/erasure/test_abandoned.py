"""Whoever holds text can erase their own copy, also where no log accepts a forget."""

from dataclasses import replace
from functools import partial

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


async def share_customers(world):
    source = 'namespace = "bell/customers"\nholders = ["acme"]'
    await world.call("bell-1", "policy_propose", source=source, approve=True)
    await world.advance(15)


async def leave(world):
    await world.call("bell-1", "org_leave")
    await world.advance(15)


async def on_disk(world, node):
    await world.call(node, "compact")
    return [text for text in (FIRST, SECOND, KEPT) if world.files_containing(node, text)]


def test_a_holder_erases_its_copies_after_the_last_owner_has_left(in_world):
    @partial(in_world, names=NAMES)
    async def _(world):
        await share_customers(world)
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
        assert not await node.kinds.abandoned.admitted(peer, [row])
        await leave(world)
        assert await node.kinds.abandoned.admitted(peer, [row])


def test_without_a_log_a_node_without_the_right_cannot_erase_on_the_others(in_world):
    @partial(in_world, names=NAMES, is_governed=False)
    async def _(world):
        rows = [Row(bytes.fromhex(await write(world, "commons")), b"")]
        await leave(world)
        issuer, writer = world.node("bell-1"), world.node("bell-2")
        peer = issuer.trust.node_chain(writer.own.inception)
        narrow = tuple(right for right in peer.capabilities if right.prefix != "commons")
        assert not await issuer.kinds.abandoned.admitted(replace(peer, capabilities=narrow), rows)
        peer = writer.trust.node_chain(issuer.own.inception)
        assert not peer.capabilities
        assert await writer.kinds.abandoned.admitted(peer, rows) == rows


def test_a_narrow_writer_cannot_erase_an_ownerless_copy_on_the_others(in_world):
    @partial(in_world, names=NAMES)
    async def _(world):
        await share_customers(world)
        rows = [Row(bytes.fromhex(await write(world, "bell/customers")), b"")]
        await leave(world)
        node = world.node("acme-1")
        peer = node.trust.node_chain(world.node("acme-2").own.inception)
        assert await node.kinds.abandoned.admitted(peer, rows) == rows
        narrow = tuple(right for right in peer.capabilities if right.prefix == "commons")
        assert not await node.kinds.abandoned.admitted(replace(peer, capabilities=narrow), rows)


@pytest.mark.parametrize("org", ["acme", "bell"])
def test_a_subject_request_erases_the_own_copies_and_certifies_no_more(in_world, org):
    @partial(in_world, names=NAMES)
    async def _(world):
        await share_customers(world)
        await write(world, "bell/customers")
        await leave(world)
        planned = await world.call(f"{org}-1", "subject_erase", term="Dora Vogel", dry_run=True)
        erased = await world.call(f"{org}-1", "subject_erase", term="Dora Vogel")
        for done in (planned, erased):
            assert [entry["outcome"] for entry in done["entries"]] == ["forgotten"] * 2
            assert "only your organisation's nodes" in str(done["warnings"])
        certified = await world.call(f"{org}-1", "subject_certificate", case=erased["case"])
        assert certified["outstanding"]
        assert not certified["certificate"]["is_complete"]
        await world.advance(10)
        for node in NAMES:
            kept = [KEPT] if node.startswith(org) else [FIRST, SECOND, KEPT]
            assert await on_disk(world, node) == kept
