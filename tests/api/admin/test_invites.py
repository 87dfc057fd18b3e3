import pytest

from hive.errors import NotFound, NotPermitted
from tests.node.issuer.helpers import ALONE, invite, join, restart


def test_open_invites_are_listed_and_stay_cancelled(in_world):
    async def scenario(world):
        text = await invite(world, 3)
        await world.call("acme-1", "org_invite", name="bell", hours=1)
        await join(world, text, "first")
        listed = (await world.call("acme-1", "invite_list"))["invites"]
        shown = [(x["name"], x["kind"], x["used"], x["uses"]) for x in listed]
        assert shown == [("bell", "org", 0, 1), ("pod", "node", 1, 3)]
        with pytest.raises(NotFound):
            await world.call("acme-1", "invite_cancel", name="pod", kind="agent")
        for name in ("pod", "bell"):
            await world.call("acme-1", "invite_cancel", name=name)
        await restart(world)
        assert await world.call("acme-1", "invite_list") == {"invites": []}
        with pytest.raises(NotPermitted, match="cancelled"):
            await join(world, text, "second")

    in_world(scenario, **ALONE)
