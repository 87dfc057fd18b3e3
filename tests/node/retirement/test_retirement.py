"""Histories that are bound to a region move within it, or stop the retirement."""

import pytest

from hive.errors import StateError
from hive.node.retirement.contents import HISTORY_KINDS
from hive.node.standbys.kind import Kind
from hive.store.import_log import Block, ImportLog
from simulations.nodes import operators
from simulations.nodes.retirements.templates import set_policy

pytestmark = pytest.mark.integration

FIRST = "acme-1"
OLD = "acme-2"
NEW = "acme-3"
BLOCK = Block("acme/eu", "imported")


@pytest.mark.parametrize("old", ["standby", "writer", "lost"])
def test_a_regions_cases_and_import_history_reach_its_new_node(in_world, old):
    async def scenario(world):
        first = world.machines[FIRST]
        enrol = operators.enrol_node if old == "writer" else operators.enrol_standby
        await enrol(first, world.add(OLD), "", "eu-west")
        await operators.enrol_node(first, world.add(NEW), "", "eu-west")
        await world.settle()
        await set_policy(world, "acme/eu", 'regions = ["eu-*"]')
        await world.call(OLD, "remember", text="Fritz Kern lives in Wels", namespace="acme/eu")
        case = (await world.call(OLD, "subject_erase", term="Fritz Kern", allow_broad=True))["case"]
        ImportLog(world.machines[OLD].home.path).append([BLOCK])
        await world.settle()
        terms = {}
        if old == "lost":
            await set_policy(world, "acme/anywhere", "retention_days = 365")
            await world.remove(OLD)
            await world.advance(20)
            plan = await world.call(FIRST, "retire", name=OLD, plan_only=True)
            assert "import history about acme/eu that" in str(plan["losses"])
            terms = {"sources": [str(world.machines[OLD].home.store)], "accept_losses": True}
        with pytest.raises(StateError, match="may hold"):
            await world.call(FIRST, "retire", name=OLD, **terms)

        await operators.promote(first, world.machines[NEW])
        await world.call(NEW, "retire", name=OLD, **terms)
        await world.advance(5)
        for name, may_hold in ((NEW, True), (FIRST, False)):
            blocks = [block for block, _ in ImportLog(world.machines[name].home.path).read()]
            assert (BLOCK in blocks) == may_hold
            assert (case in str(await world.call(name, "subject_cases"))) == may_hold
        kinds = world.node(NEW).standbys.kinds
        assert Kind.saved_rows not in [type(kinds[name]).saved_rows for name in HISTORY_KINDS]

    in_world(scenario, names=(FIRST,))
