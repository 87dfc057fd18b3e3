import pytest

from hive.node.config import MIB
from hive.node.monitoring.prometheus import exposition
from simulations.nodes.floods.loads import FLOODED, resize_volume
from tests.node.storage.helpers import (
    ACME,
    BELL,
    CORA,
    PRIVATE,
    findings,
    flood,
    has_text,
    held_back,
    until,
    use_private_memory,
)

pytestmark = pytest.mark.integration


def test_a_partner_cannot_fill_the_disk_and_resumes_when_it_grows(in_world):
    @in_world
    async def _(world):
        await resize_volume(world, ACME, 8)
        ids = await flood(world, "metadata", 2_000)
        assert await held_back(world) == [("bell", "disk")]
        assert 'hive_quota_held_back{org="bell",resource="disk"} 1' in exposition(world.node(ACME))
        store = (await world.call(ACME, "status"))["store"]
        assert (
            0 < store["guaranteed_bytes"] < store["bytes_used"] < store["capacity_bytes"] < 2 * MIB
        )
        await use_private_memory(world)

        small = await world.call(CORA, "remember", text="Hello", namespace=FLOODED)
        await until(world, lambda: has_text(world, small["id"]))
        await world.call(CORA, "forget", ids=[small["id"]])
        await until(world, lambda: not has_text(world, small["id"]))
        await world.revoke_node("acme-2")

        finding = (await findings(world))["org_held_back"]
        assert "bell" in finding["detail"]
        assert "enlarge" in finding["remedy"]
        assert not has_text(world, ids[-1])
        for prefix, is_complete in ((FLOODED, False), (PRIVATE, True)):
            found = await world.call(ACME, "recall", text="x", prefix=prefix, reach="federation")
            assert found["reach"]["complete"] == is_complete
        # A newer, short log must not end the fetching of the long one.
        await world.call(BELL, "remember", text="Later", namespace="commons/later")
        await world.advance(2)
        await resize_volume(world, ACME, 64)
        await until(world, lambda: has_text(world, ids[-1]))
        await world.advance(2)
        assert "org_held_back" not in await findings(world)
