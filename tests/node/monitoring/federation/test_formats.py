"""What a node reports while its governance log has not switched to the current formats."""

import pytest

from hive import StateError
from tests.support.node.remedies import type_command
from tests.support.protocol.old_log import keep_old_formats

VOTERS = ("acme-1", "acme-2", "acme-3")


async def pending(world, name):
    findings = (await world.call(name, "doctor"))["findings"]
    return [finding for finding in findings if finding["code"] == "formats_pending"]


@pytest.mark.integration
def test_doctor_names_the_voters_that_the_switch_waits_for(in_world):
    async def scenario(world):
        with pytest.MonkeyPatch.context() as patch:
            keep_old_formats(patch)
            drafted = await world.call("acme-1", "governance_draft", action="enable", voters=VOTERS)
            await world.call("acme-1", "governance_apply", charter=drafted["charter"])
            await world.advance(10)
            for name in VOTERS:
                await world.stop(name)
        await world.restart("acme-1")

        (finding,) = await pending(world, "acme-1")
        assert "acme-2" in finding["detail"]
        assert "acme-3" in finding["detail"]
        assert (await world.call("acme-1", "status"))["federation"]["needs_upgrade"]
        status = await world.call("acme-1", "upgrade_status", wait_s=1)
        assert not status["upgraded"]
        assert sorted(node["name"] for node in status["nodes"]) == ["acme-2", "acme-3"]
        with pytest.raises(StateError, match="not connected to these voters"):
            await world.call("acme-1", "upgrade", wait_s=1)
        shown = await type_command(world, "acme-1", "hive upgrade --dry-run --wait 1")
        assert (shown.exit_code, "acme-2" in shown.stderr) == (1, True)

        await world.restart("acme-2")
        assert (await world.call("acme-1", "upgrade", wait_s=60))["upgraded"]
        assert not await pending(world, "acme-1")
        assert not (await world.call("acme-1", "status"))["federation"]["needs_upgrade"]

    in_world(scenario, names=VOTERS, is_governed=False)
