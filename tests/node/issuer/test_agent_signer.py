"""A node keeps renewing its agents when its role changes."""

import base64

import pytest

from hive.protocol.refusals import REVOKED


@pytest.mark.integration
def test_a_writer_that_becomes_a_standby_renews_its_earlier_agents(in_world):
    async def scenario(world):
        key = world.node("acme-1").keyring.material("issuer")[0]
        assert (await world.call("acme-2", "issuer_standby", key=base64.b64encode(key).decode()))[
            "issues"
        ]
        for _ in range(2):
            await world.jump(0.6)
            await world.advance(70)
        written = await world.call("acme-2", "remember", text="The next day", namespace="commons")
        await world.settle()
        assert (await world.call("bell-1", "get", id=written["id"]))["text"] == "The next day"

    in_world(scenario)


@pytest.mark.integration
def test_doctor_does_not_take_a_revoked_agent_for_rotated_after_its_node_rotates(in_world):
    async def scenario(world):
        await world.call("acme-2", "agent_issue", name="clerk")
        await world.call("acme-2", "revoke", name="clerk")
        await world.call("acme-2", "rotate", name="node")
        await world.advance(5)
        findings = (await world.call("acme-2", "doctor"))["findings"]
        (finding,) = [finding for finding in findings if finding["detail"] == "the agent clerk"]
        assert finding["remedy"] == REVOKED.remedy

    in_world(scenario)
