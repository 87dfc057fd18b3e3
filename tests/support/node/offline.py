"""Two whole nodes, of which one is a laptop with an outbox and a second agent, `other`."""

from functools import partial

from hive.node import config
from simulations.nodes.world import run_world

LAPTOP, OFFICE = "acme-2", "acme-1"


async def with_outbox(world):
    path = world.node(LAPTOP).home.config_file
    grants = (await world.call(LAPTOP, "capabilities"))["grants"]
    await world.call(LAPTOP, "agent_issue", name="other", capabilities=grants)
    await world.stop(LAPTOP)
    config.amend(path, outbox=True)


def run(scenario):
    """Runs `async def scenario(world, laptop, office)`. The last two call operations."""
    run_world(
        0,
        lambda world: scenario(world, partial(world.call, LAPTOP), partial(world.call, OFFICE)),
        setup=with_outbox,
        names=(OFFICE, LAPTOP),
    )


async def disconnect(world, days=0):
    await world.settle()
    world.partition(LAPTOP)
    await (world.jump(days) if days else world.advance(60))


async def reconnect(world):
    await world.settle()
    await world.advance(20)
    await world.settle()


async def texts(call, **filters):
    return [each["text"] for each in (await call("list", **filters))["memories"]]


async def states(laptop):
    return (await laptop("outbox_list"))["counts"]


async def set_policy(world, text, namespace="acme"):
    source = f'namespace = "{namespace}"\n{text}'
    await world.call(OFFICE, "policy_propose", source=source, approve=True)
    await world.advance(60)
