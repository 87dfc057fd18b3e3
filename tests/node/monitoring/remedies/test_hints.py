"""A message points to `hive doctor` exactly if doctor has a finding for it."""

import pytest

from hive.node.reporting.findings import Code
from tests.support.node.remedies import findings_of, type_command

pytestmark = pytest.mark.integration

ACME = "acme-1"
BELL = "bell-1"


async def output(world, node, line):
    return " ".join((await type_command(world, node, line)).output.split())


async def points_to(world, node, line, code):
    assert "`hive doctor`" in await output(world, node, line)
    assert await findings_of(world, node, code)


def test_a_healthy_lone_node_points_nowhere(in_world):
    async def scenario(world):
        await world.call(ACME, "agent_issue", name="legal")
        source = (
            'namespace = "acme/deals"\n[approval]\napprovers = ["acme/legal"]\nactions = ["write"]'
        )
        await world.call(ACME, "policy_propose", source=source, approve=True)
        await world.settle()
        assert "refused in acme/deals" in await output(world, ACME, "hive status")
        for line in ("hive status", "hive peers"):
            assert "doctor" not in await output(world, ACME, line)

    in_world(scenario, names=(ACME,))


def test_a_confirmation_that_the_disk_refuses(in_world):
    async def scenario(world):
        await world.machines[ACME].set_clock(10, restart=True)
        await world.advance(5)
        world.fill_disk(ACME)
        for line in ("hive confirm-clock --yes", "hive confirm-revocations --yes"):
            await points_to(world, ACME, line, Code.STORE_FAILED)

    in_world(scenario, names=(ACME,))


def test_a_node_that_is_cut_off(in_world):
    async def scenario(world):
        await world.stop(ACME)
        await world.jump(0.1)
        for line in ("hive status", "hive recall pump"):
            await points_to(world, "acme-2", line, Code.NOT_FRESH)

    in_world(scenario, names=(ACME, "acme-2"))


def test_a_former_member(in_world):
    async def scenario(world):
        await world.call(BELL, "org_leave")
        await world.advance(15)
        for line in ("hive org list", "hive org forget acme -n commons --yes"):
            await points_to(world, BELL, line, Code.DEPARTED)

    in_world(scenario, names=(ACME, BELL))


def test_an_expired_issuer(in_world):
    async def scenario(world):
        await world.stop(BELL)
        (world.machines[BELL].home.keys / "org.key").unlink()
        await world.jump(31)
        await world.restart(BELL)
        await points_to(world, BELL, "hive agent issue scribe", Code.ISSUER_ENDING)

    in_world(scenario, names=(ACME, BELL))
