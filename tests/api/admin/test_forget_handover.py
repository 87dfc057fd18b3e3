import pytest

from hive.errors import StateError
from tests.node.orgs.helpers import OPTIONS


async def forget_while_the_partner_is_down(world, node):
    made = await world.call(node, "remember", text="price list", namespace="commons")
    await world.settle()
    assert (await world.call("acme-1", "list"))["memories"]
    await world.crash("acme-1")
    await world.call(node, "forget", ids=[made["id"]])
    await world.advance(0.5)  # a copy within the organisation must not count


@pytest.mark.parametrize("node", ["bell-1", "bell-2"])
def test_leaving_is_refused_until_another_organisation_has_the_forget(in_world, node):
    async def scenario(world):
        await forget_while_the_partner_is_down(world, node)
        with pytest.raises(StateError, match="forgets in commons"):
            await world.call("bell-1", "org_leave", wait_s=2)
        await world.settle()
        assert (await world.call("bell-1", "org_leave"))["state"] == "left"
        await world.advance(5)
        assert not (await world.call("acme-1", "list"))["memories"]

    in_world(scenario, **OPTIONS)


def test_an_absent_holder_cannot_prevent_the_exit(in_world):
    async def scenario(world):
        await forget_while_the_partner_is_down(world, "bell-1")
        return await world.call("bell-1", "org_leave", wait_s=1, abandon_forgets=True)

    done = in_world(scenario, **OPTIONS)
    assert done["state"] == "left"
    assert "forgets in commons" in str(done["warnings"])
