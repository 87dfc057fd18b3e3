"""A node that is invited in place of a lost one."""

import pytest

from simulations.nodes import operators


@pytest.mark.integration
def test_a_replacement_stays_in_the_region_of_the_lost_node(in_world):
    async def scenario(world):
        issuer = world.machines["acme-1"]
        assert "--region" not in str(await world.call("acme-1", "invite", name="near"))
        await operators.enrol_node(issuer, world.add("acme-3"), "web", "us-east")
        await world.settle()
        await world.remove("acme-3")
        await world.call("acme-1", "revoke", name="web", reason="retired")

        await operators.enrol_node(issuer, world.add("acme-4"), "web")
        await world.settle()
        assert world.node("acme-4").own.region == "us-east"
        unplaced = await world.call("acme-1", "invite", name="other")
        assert "region local, like this node" in str(unplaced["warnings"])
        placed = await world.call("acme-1", "invite", name="third", region="us-east")
        assert "--region" not in str(placed.get("warnings"))

    in_world(scenario)


def test_doctor_reports_an_unknown_policy_only_while_deltas_wait(in_world, monkeypatch):
    async def scenario(world):
        node = world.node("acme-2")
        node.metrics.refused["policy_unknown"] += 3
        assert "policy_unknown" not in str(await world.call("acme-2", "doctor"))
        waiting = node.facades.statistics.queues()._replace(delta_count=1)
        monkeypatch.setattr(node.facades.statistics, "queues", lambda: waiting)
        assert "policy_unknown" in str(await world.call("acme-2", "doctor"))

    in_world(scenario)
