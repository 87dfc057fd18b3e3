"""An expiry erases the earlier versions of a key, also on a holder whose disk was full."""

import pytest

from hive.api.coordination.ordered_keys import OrderedKeys
from hive.errors import QuorumNotMet
from simulations.nodes.coordination.templates import NAMESPACE, coordinate

pytestmark = pytest.mark.integration

WRITER = "acme-1"
HOLDER = "acme-2"
EARLIER = "The door code is 4711"


@pytest.mark.parametrize("is_forgotten", [False, True])
def test_earlier_versions_leave_the_files_soon_after_the_disk_recovers(in_world, is_forgotten):
    async def scenario(world):
        place = {"namespace": NAMESPACE, "key": "door"}
        await world.call(WRITER, "remember", text=EARLIER, **place)
        await world.advance(3)
        id = (await world.call(WRITER, "remember", text="Open", ttl_s=2, **place))["id"]
        await world.advance(0.1)
        assert world.node(HOLDER).store.has(bytes.fromhex(id))
        world.fill_disk(HOLDER)  # before it has saved that the new version is committed
        await world.advance(4)
        if is_forgotten:
            forgotten = await world.call(WRITER, "forget", ids=[id])
            assert [target["id"] for target in forgotten["targets"]] == [id]
        await world.settle()
        await world.advance(15)
        await world.call(HOLDER, "compact")
        assert not world.files_containing(HOLDER, EARLIER)

    in_world(scenario, setup=coordinate)


async def wait_for_expiry(world, *arguments):
    await world.advance(1.5)


async def forget_stored(world, ids):
    await world.call(WRITER, "forget", ids=[id.hex() for id in ids])


@pytest.mark.parametrize(
    ("step_name", "before"), [("await_values", wait_for_expiry), ("commit_writes", forget_stored)]
)
def test_a_put_that_ends_before_its_commit_is_refused(in_world, monkeypatch, step_name, before):
    async def scenario(world):
        step = getattr(OrderedKeys, step_name)

        async def delayed(ordered, *arguments, **options):
            monkeypatch.setattr(OrderedKeys, step_name, step)
            await before(world, *arguments)
            await step(ordered, *arguments, **options)

        monkeypatch.setattr(OrderedKeys, step_name, delayed)
        items = [{"text": "Open", "key": "door", "ttl_s": 1}]
        with pytest.raises(QuorumNotMet, match="before it could be committed"):
            await world.call(WRITER, "remember_many", items=items, namespace=NAMESPACE)

    in_world(scenario, setup=coordinate)
