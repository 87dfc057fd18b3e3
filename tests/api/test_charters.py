import pytest

from hive.api.charters import find_voter
from simulations.nodes import homes

pytestmark = pytest.mark.integration


def test_a_voters_name_means_its_replacement_once_it_is_retired(in_world):
    @in_world
    async def scenario(world):
        former = world.node("acme-1").own.inception.hex()
        await homes.back_up(world.machines["acme-1"])
        await homes.lose_disk(world.machines["acme-1"])
        await world.restart("acme-1")
        await world.call("acme-1", "revoke", name=former, reason="retired", wait_s=1)
        node = world.node("acme-1")
        voter = find_voter(node, "acme/acme-1", node.governance.status().voters)
        assert voter.node == node.own.inception
