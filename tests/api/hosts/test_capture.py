"""Captured conversations stay in their organisation."""

import pytest

from hive.errors import NotPermitted
from tests.api.hosts.helpers import NAMES, capture


def sharing(namespace, role="holders"):
    return f'namespace = "{namespace}"\n{role} = ["bell"]\n'


@pytest.mark.parametrize("role", ["holders", "readers"])
def test_a_policy_warns_of_conversations_and_then_ends_capture(in_world, role):
    async def scenario(world):
        async def warned(namespace):
            found = await world.call("acme-1", "policy_diff", source=sharing(namespace, role))
            return " ".join(each for each in found["warnings"] if "conversations" in each)

        assert "any conversations" in await warned("acme")  # a laptop may have some
        await capture(world, "Draft my resignation")
        assert "acme/conversations/shop" in await warned("acme")
        assert not await warned("acme/shop")
        action = await world.call("acme-1", "policy_propose", source=sharing("acme", role))
        approved = await world.call("acme-1", "policy_approve", id=action["id"])
        assert "bell will get the captured conversations" in approved["warnings"][0]
        with pytest.raises(NotPermitted, match="other organisations"):
            await capture(world, "And a second letter")

    in_world(scenario, names=NAMES)


def test_an_offline_capture_is_queued_and_sent_only_while_it_is_private(in_world):
    async def scenario(world):
        await world.stop("acme-2")
        world.partition("acme-2")
        await world.restart("acme-2")
        for name in ("shop", "diary"):
            assert (await capture(world, f"zq{name}", node="acme-2", project=name))["queued"]
        assert not (await capture(world, "zqshop", node="acme-2"))["ids"]
        source = sharing("acme/conversations/diary")
        await world.call("acme-1", "policy_propose", source=source, approve=True)
        await world.settle()
        await world.advance(20)
        stored = (await world.call("acme-1", "list", prefix="acme"))["memories"]
        assert [each["text"] for each in stored] == ["zqshop"]
        assert (await world.call("acme-2", "outbox_list"))["counts"] == {"refused": 1}
        assert not world.files_containing("bell-1", "zqdiary")
        assert not (await capture(world, "zqshop", node="acme-2"))["ids"]

    in_world(scenario, names=NAMES)
