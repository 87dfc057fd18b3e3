"""Enrols the nodes of a deployment, for a template or as replacements."""

from __future__ import annotations

from typing import Final

from hive.node import config

from .. import operators
from ..deployment_shapes import Deployment
from ..pools.templates import await_ready, reconfigure
from ..retirements.templates import share_root_and_votes
from ..script import BACKED_UP, FOUNDER
from ..world import World

APP_AGENT: Final = "app"
"""It has all of acme's rights, and works at the first node and every standby."""
POOL_NAME: Final = "web"


def first_nodes(deployment: Deployment) -> tuple[str, ...]:
    """The `names` for `run_world`. `add_nodes` enrols the others."""
    later = () if deployment.shape == "lone" else deployment.own_nodes[1:]
    return tuple(node for node in deployment.nodes if node not in later)


async def add_nodes(world: World, deployment: Deployment) -> None:
    """Enrols the nodes that the world lacks, and forms the pool."""
    grants = (await world.call(FOUNDER, "capabilities", agent=""))["grants"]
    await world.call(FOUNDER, "agent_issue", name=APP_AGENT, capabilities=grants)
    for node in deployment.nodes:
        if node not in world.names:
            world.add(node)
            await enrol(world, deployment, node, node)
    await world.settle()
    for node in deployment.pool:
        await reconfigure(world, node, http_pool=POOL_NAME)
    await await_ready(world, deployment.pool)
    if deployment.partners == "share":
        await share_root_and_votes(world)
    elif deployment.partners == "vote":
        voters = ["bell/bell-1"]
        drafted = await world.call(FOUNDER, "governance_draft", action="voters", voters=voters)
        await world.call(FOUNDER, "governance_apply", charter=drafted["charter"])


async def enrol(world: World, deployment: Deployment, node: str, post: str, name: str = "") -> None:
    """Enrols the machine `node` in the role and region of `post`. A pool's node must restart."""
    machine = world.machines[node]
    is_issuer = post in deployment.nodes and post not in deployment.writers
    join = operators.enrol_standby if is_issuer else operators.enrol_node
    with machine.command():
        await join(world.machines[world.issuer_of(node)], machine, name, deployment.region_of(post))
    if post in deployment.pool:
        config.amend(machine.home.config_file, http_pool=POOL_NAME)


async def add_standby(world: World) -> None:
    """Promotes the writer of the default world."""
    await operators.promote(world.machines[FOUNDER], world.machines[BACKED_UP])
    await world.settle()
    await world.node(FOUNDER).standbys.catch_up()
