"""Both sides of each time window that the security page lists as a cost."""

from functools import partial

import pytest

from hive.errors import HiveError, NotFound
from hive.node.identity.last_contact import CONTACT_META
from hive.protocol.ports import PutMeta
from simulations.nodes import homes

NAMES = ("acme-1", "bell-1", "bell-2")


@pytest.fixture
def run(in_world):
    return partial(in_world, names=NAMES, is_governed=False)


async def share_notes(world):
    """Returns the id of each organisation's shared note. acme disputes bell's."""
    ids = {}
    for org in ("acme", "bell"):
        ids[org] = (await world.call(f"{org}-1", "remember", text=org, namespace="commons"))["id"]
        await world.call(f"{org}-1", "remember", text="private")
    await world.settle()
    await world.call("acme-1", "dispute", id=ids["bell"], because="objection", namespace="commons")
    await world.settle()
    return ids


async def readable(world, node):
    found = await world.call(node, "list", agent="", count=50)
    return {each["text"] for each in found["memories"]}


def test_others_data_is_read_for_91_days_after_the_last_contact_on_every_node(run):
    @run
    async def scenario(world):
        ids = await share_notes(world)
        await world.jump(10)
        await world.settle()
        await world.advance(61)
        world.partition("acme-1")
        await world.jump(90.9)
        await world.advance(10)  # bell's nodes renew their records
        for node in NAMES:
            assert await readable(world, node) == {"acme", "bell", "private"}
        await world.jump(0.2)
        assert await readable(world, "acme-1") == {"acme", "private"}
        for node in NAMES[1:]:
            await world.stop(node)
            await world.restart(node)
            assert await readable(world, node) == {"bell", "private"}

        call = partial(world.call, "bell-1", agent="")
        for found in (await call("get", id=ids["bell"]), await call("recall", text="bell acme")):
            assert ids["bell"] in str(found)
            assert ids["acme"] not in str(found)
            assert "objection" not in str(found)
        for operation in ("get", "history", "show"):
            with pytest.raises(NotFound):
                await call(operation, id=ids["acme"])
        for options in ({"org": "acme"}, {"reach": "federation"}):
            assert ids["acme"] not in str(await call("recall", text="acme", **options))
        await world.settle()
        for node in NAMES:
            assert await readable(world, node) == {"acme", "bell", "private"}


def test_a_store_of_an_earlier_release_counts_from_the_newest_foreign_record(run):
    @run
    async def scenario(world):
        await share_notes(world)
        for name in NAMES:
            await world.stop(name)
        home = world.machines["bell-1"].home
        with home.open_store(home.settings()) as store:
            store.apply([PutMeta(CONTACT_META, b"")])
        for days, is_read in ((90.9, True), (0.2, False)):
            await world.jump(days)
            await world.restart("bell-1")
            assert ("acme" in await readable(world, "bell-1")) == is_read
            await world.stop("bell-1")


def test_the_data_of_a_former_member_stays_readable_when_no_partner_is_left(run):
    @run
    async def scenario(world):
        await share_notes(world)
        await world.call("acme-1", "org_expel", name="bell", wait_s=1)
        for name in NAMES[1:]:
            await world.remove(name)
        await world.jump(200)
        assert "bell" in await readable(world, "acme-1")


def test_a_revoked_laptop_that_stays_offline_recalls_for_90_days_and_one(run):
    @run
    async def scenario(world):
        await share_notes(world)
        world.partition("bell-2")
        await world.revoke_node("bell-2")
        await world.jump(90.9)
        assert "private" in await readable(world, "bell-2")
        await world.jump(0.2)
        with pytest.raises(HiveError, match="leaf_not_valid"):
            await readable(world, "bell-2")


def test_an_organisation_writes_to_shared_namespaces_until_its_record_expires(in_world):
    @partial(in_world, names=NAMES[:2], is_governed=False)
    async def scenario(world):
        world.node("acme-1").identity.org_renewal.signer.holder = str  # as with an offline root key
        await world.jump(89.9)
        await world.settle()
        assert await world.call("bell-1", "remember", text="in time", namespace="commons")
        await world.jump(0.2)
        await world.advance(15)
        with pytest.raises(HiveError):
            await world.call("bell-1", "remember", text="late", namespace="commons")
        assert await world.call("bell-1", "remember", text="private authority does not expire")


def test_a_member_whose_expulsion_was_lost_replicates_until_its_record_expires(in_world):
    @partial(in_world, names=NAMES[:2], is_governed=False)
    async def scenario(world):
        await homes.back_up(world.machines["acme-1"])
        await world.stop("bell-1")
        await world.call("acme-1", "org_expel", name="bell", wait_s=1)
        await homes.lose_disk(world.machines["acme-1"])
        began_ms = world.now_ms
        for day, is_replicated in ((89.9, True), (90.1, False)):
            await world.jump(day - (world.now_ms - began_ms) / 86_400_000)
            for name in NAMES[:2]:
                await world.restart(name)
            await world.advance(70)
            id = (await world.call("acme-1", "remember", text="new", namespace="commons"))["id"]
            await world.advance(30)
            assert world.node("bell-1").store.has(bytes.fromhex(id)) == is_replicated
            for name in NAMES[:2]:
                await world.stop(name)
