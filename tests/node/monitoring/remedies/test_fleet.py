"""The remedies that add a node or an agent, or make room for one."""

from hive.node.reporting.findings import Code
from simulations.nodes import operators
from tests.node.monitoring.federation.test_copies import add_eu_node, set_policy
from tests.support.node.remedies import Remedy, remedy_of

ACME = "acme-1"
SECOND = "acme-2"
TEXT = "Pump seven leaks"


@remedy_of(Code.NO_AGENT, names=(ACME,))
async def test_a_node_without_an_agent_gets_one_by_invite(world):
    invited = await world.call(ACME, "invite", name=SECOND)
    await operators.join_node(world.add(SECOND), invited["invite"])
    await world.advance(10)
    remedy = await Remedy.of(world, SECOND, Code.NO_AGENT)
    rights = {"PREFIX=remember,recall": "acme=remember,recall"}
    await remedy.run("hive invite", on=ACME, NAME="bot", FILE="bot.invite", **rights)
    await remedy.run("hive agent join", FILE="bot.invite")
    await remedy.clears()


@remedy_of(Code.NODE_QUOTA_FILLING, names=(ACME,))
async def test_the_root_holder_raises_a_full_quota(world):
    await operators.enrol_org(world.machines[ACME], world.add("bell-1"), "bell", nodes=1)
    await world.settle()
    remedy = await Remedy.of(world, "bell-1", Code.NODE_QUOTA_FILLING)
    await remedy.run("hive org grant", on=ACME)
    await remedy.clears()


@remedy_of(Code.SINGLE_COPY, names=(ACME,))
async def test_a_standby_in_the_region_keeps_the_second_copy(world):
    await add_eu_node(world, SECOND)
    await set_policy(world)
    await world.call(SECOND, "remember", text=TEXT, namespace="acme/eu")
    remedy = await Remedy.of(world, ACME, Code.SINGLE_COPY)
    invite = await remedy.run("hive invite", NAME="acme-3", REGION="eu-west")
    await operators.join_node(world.add("acme-3"), invite)
    await remedy.clears()
    await world.advance(10)
    assert world.files_containing("acme-3", TEXT)
