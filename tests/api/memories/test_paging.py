"""A listing has every memory that exists throughout, once, whatever happens between its pages."""

import json
from functools import partial

import pytest

from hive import connect, initialise
from hive.api.memories.paging import Bookmark, Start
from hive.importers.exporting import export_lines
from hive.wire.randomness import Stream
from simulations.nodes.coordination.templates import NAMESPACE
from tests.node.coordination.test_coordination import coordinate_both
from tests.support.hosts.fixtures import team as team
from tests.support.node.offline import LAPTOP, OFFICE, disconnect, reconnect, with_outbox

NAMES = [f"part{number}" for number in range(8)]
TWO_NODES = {"names": (OFFICE, LAPTOP)}


async def store(call, *, keyed=False, **fields):
    items = [{"text": name, **({"key": name} if keyed else {}), **fields} for name in NAMES]
    return (await call("remember_many", items=items))["ids"]


async def read_on(call, page, *, between=None, **arguments):
    """The names on this page and on all later ones. A name is the first word of a text."""
    names = []
    while True:
        names += [memory["text"].split()[0] for memory in page["memories"]]
        if not page["cursor"]:
            return names
        if between:
            await between()
        page = await call("list", count=2, cursor=page["cursor"], **arguments)


@pytest.mark.integration
def test_pages_keep_their_order_under_random_updates_and_a_restart(in_world):
    async def scenario(world):
        office, laptop = partial(world.call, OFFICE), partial(world.call, LAPTOP)
        choose = Stream(bytes(32), "paging")
        for keyed in (False, True):
            place = {"namespace": f"acme/keyed{keyed:d}"}
            ids = await store(partial(office, **place), keyed=keyed, tags=["stock"])
            await world.settle()

            async def update(ids=ids):
                for at in choose.sample(range(len(ids)), 4):
                    call = (office, laptop)[choose.below(2)]
                    await call("update", id=ids[at], text=f"{NAMES[at]} {choose.bits(32)}")
                await world.advance(1)

            for arguments in (place, {**place, "brief": True, "tags": ["stock"]}):
                whole = await read_on(office, await office("list", **arguments))
                first = await office("list", count=2, **arguments)
                assert await read_on(office, first, between=update, **arguments) == whole
        whole = await read_on(office, await office("list", **place))
        first = await office("list", count=2, **place)
        await update()
        await world.stop(OFFICE)
        await world.restart(OFFICE)
        assert await read_on(office, first, **place) == whole
        await office("forget", key=whole[-1], **place)
        assert await read_on(office, first, **place) == whole[:-1]

    in_world(scenario, **TWO_NODES)


@pytest.mark.parametrize("expires", [False, True])
def test_a_peers_earlier_write_arrives_between_two_pages(in_world, expires):
    async def scenario(world):
        office, laptop = partial(world.call, OFFICE), partial(world.call, LAPTOP)
        fields = {"ttl_s": 86_400} if expires else {}
        await world.settle()
        world.partition(LAPTOP)
        await store(office, keyed=True, **fields)
        await world.advance(1)
        await laptop("remember", key=NAMES[0], text=f"{NAMES[0]} again", **fields)
        await world.advance(1)
        for name in ("late1", "late2"):
            await office("remember", text=name)
        # The longer page has already passed the position of the peer's write.
        pages = [await office("list", count=count) for count in (2, 3)]
        await reconnect(world)
        assert (await office("get", key=NAMES[0]))["text"].endswith("again")
        for first in pages:
            assert sorted(await read_on(office, first)) == ["late1", "late2", *NAMES]

    in_world(scenario, **TWO_NODES)


def test_a_memory_outlives_the_version_that_the_first_page_saw(in_world):
    async def scenario(world):
        call = partial(world.call, OFFICE)
        ids = await store(call, ttl_s=30, tags=["stock"])
        first = await call("list", count=2, tags=["stock"])
        for id in ids[1:]:
            await call("update", id=id, ttl_s=86_400)
        await call("update", id=ids[1], tags=["sold"])
        await world.advance(40)
        assert await read_on(call, first, tags=["stock"]) == NAMES[:1:-1]

    in_world(scenario, names=(OFFICE,))


@pytest.mark.integration
def test_another_organisation_replaces_a_coordinated_key(in_world):
    async def scenario(world):
        acme, bell = (partial(world.call, x, namespace=NAMESPACE) for x in ("acme-1", "bell-1"))
        await store(acme, keyed=True)
        await world.settle()
        first = await acme("list", count=2)
        for name in (NAMES[0], NAMES[3], NAMES[-1]):
            await bell("remember", key=name, text=f"{name} taken")
        await world.settle()
        await world.advance(3)
        assert await read_on(acme, first) == NAMES[::-1]

    in_world(scenario, setup=coordinate_both)


@pytest.mark.integration
def test_a_project_is_shared_between_two_pages(team):
    @team
    async def scenario(world, ann, bob):
        await ann.share_with(bob)
        await ann.call("project_unshare")
        await world.settle()
        for name in NAMES:
            await ann.store(name)
        first = await ann.read("list", count=2, prefix=ann.org)
        await ann.share_with(bob)
        assert await bob.texts() == NAMES
        assert await read_on(ann.read, first, prefix=ann.org) == NAMES[::-1]


def test_writes_are_queued_and_sent_between_pages(in_world):
    async def scenario(world):
        call = partial(world.call, LAPTOP)
        ids = await store(call)
        await disconnect(world, days=3)
        for id in ids[:3]:
            assert (await call("update", id=id, priority=1))["queued"]
        await call("remember_many", items=[{"text": f"new{number}"} for number in range(4)])
        whole = await read_on(call, await call("list"))
        pages = [await call("list", count=count) for count in (2, 5, 8)]
        await world.advance(1)
        for id in ids[2:5]:
            assert (await call("update", id=id, priority=2))["queued"]
        assert [await read_on(call, page) for page in pages] == [whole] * 3
        await reconnect(world)
        assert not (await call("outbox_list"))["entries"]
        assert [await read_on(call, page) for page in pages] == [whole] * 3

    in_world(scenario, setup=with_outbox, **TWO_NODES)


@pytest.mark.integration
def test_a_cursor_moves_within_a_pool(in_pool):
    @in_pool
    async def _(world, *nodes):
        choose = Stream(bytes(32), "paging")

        async def call(operation, **arguments):
            return await world.call(nodes[choose.below(3)], operation, **arguments)

        async def update():
            for id in choose.sample(ids, 4):
                await call("update", id=id, priority=1 + choose.below(9))

        ids = await store(call)
        for _ in range(2):
            whole = await read_on(call, await call("list"))
            assert await read_on(call, await call("list", count=2), between=update) == whole


def test_an_export_has_the_memories_that_are_updated_meanwhile(tmp_path, monkeypatch):
    monkeypatch.setattr("hive.importers.exporting.PAGE_COUNT", 3)
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    with connect(tmp_path / "home") as hive:
        ids = hive.call("remember_many", items=[{"text": name} for name in NAMES])["ids"]
        list_page = type(hive).list

        def list_then_update(self, **arguments):
            page = list_page(self, **arguments)
            hive.update(ids.pop(0), priority=1)
            return page

        monkeypatch.setattr(type(hive), "list", list_then_update)
        assert [json.loads(line)["text"] for line in export_lines(hive).lines] == NAMES


def test_cursors_work_across_releases():
    hlc, id = 7, bytes([9] * 32)
    assert Bookmark.from_bytes(hlc.to_bytes(8) + id) == Bookmark((hlc, id))
    bookmark = Bookmark((hlc, id), Start(b"node", 1, 2, 3))
    assert Bookmark.from_bytes(bookmark.to_bytes()) == bookmark
    as_read_by_0_10 = bookmark.to_bytes()[8:]
    assert id[:-1] + bytes([8]) < as_read_by_0_10 <= id
