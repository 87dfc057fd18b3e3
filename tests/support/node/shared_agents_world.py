"""A first node with a full standby, an ordinary node and a partner."""

from hive.errors import HiveError
from simulations.nodes import operators
from simulations.nodes.world import run_world

FIRST = "acme-1"
STANDBY = "acme-2"
ORDINARY = "acme-3"
PARTNER = "bell-1"
RIGHTS = [{"prefix": "acme", "actions": ["remember", "recall", "supersede", "forget_own"]}]


async def promote_second(world):
    await operators.promote(world.machines[FIRST], world.machines[STANDBY])
    await world.advance(5)


def with_standby(scenario):
    run_world(0, scenario, setup=promote_second, names=(FIRST, STANDBY), is_governed=False)


def with_outsiders(scenario):
    names = FIRST, STANDBY, ORDINARY, PARTNER
    run_world(0, scenario, setup=promote_second, names=names, is_governed=False)


async def issue(world, node, name, custody="keyring"):
    """The token of a new agent."""
    if custody == "derived":
        await world.call(node, "agent_issue_many", items=[{"name": name, "capabilities": RIGHTS}])
    else:
        assert (await world.call(node, "agent_issue", name=name, capabilities=RIGHTS))[
            "key"
        ] == custody
    return await token_of(world, node, name)


async def token_of(world, node, name):
    return (await world.machines[node].call("token_create", None, {"agent": name}))["token"]


async def works(world, node, token):
    try:
        await world.call(node, "list", bearer=token)
    except HiveError:
        return False
    return True


async def write(world, node, token):
    return (await world.call(node, "remember", bearer=token, text="Ilse has asthma"))["id"]


async def agents(world, node, key="agents"):
    return {agent["name"]: agent for agent in (await world.call(node, "agents"))[key]}
