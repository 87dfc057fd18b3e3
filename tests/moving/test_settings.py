import pytest

from hive.errors import NotPermitted
from hive.node import config
from tests.moving.helpers import follow, move_first_node


async def configure(world, node, **settings):
    await world.stop(node)
    config.amend(world.machines[node].home.config_file, **settings)
    await world.restart(node)


def test_a_following_node_keeps_its_interest_residency_and_screening(run):
    @run
    async def scenario(world):
        rules = {"residency": ("bell/open=local",), "refuse_credentials": ("commons",)}
        await configure(world, "bell-1", **rules)
        await configure(world, "bell-2", interest=("bell/open",), strict_interest=True, **rules)
        await world.call("bell-1", "remember", text="payroll figures", namespace="bell/hr")
        await world.call("bell-1", "remember", text="hello", namespace="commons")
        note = {"text": "menu", "namespace": "bell/open", "durability": "quorum:2"}
        id = (await world.call("bell-1", "remember", **note))["id"]
        await move_first_node(world)
        await follow(world)
        await world.advance(15)
        assert (await world.call("bell-2", "show", id=id))["residency"] == ["local"]
        assert world.files_containing("bell-2", "payroll figures") == []
        token = (await world.call("bell-1", "token_create"))["token"]
        with pytest.raises(NotPermitted):
            await world.call("bell-1", "remember", text=token, namespace="commons")
