"""A retirement ends the reads of a queued write at once, before the outbox has erased it."""

from unittest.mock import AsyncMock

import pytest

from hive.node.outbox.queue import Outbox
from hive.node.outbox.sender import OutboxSender
from simulations.nodes.retirements.templates import set_policy

pytestmark = pytest.mark.integration

NAMESPACE = "acme/old"


def test_a_queued_write_in_a_retired_namespace_is_not_listed(in_world, monkeypatch):
    monkeypatch.setattr(Outbox, "_retire", AsyncMock())
    monkeypatch.setattr(OutboxSender, "send_due", AsyncMock())  # a refusal would hide it too

    async def scenario(world):
        async def texts():
            listed = await world.call("acme-2", "list", prefix="acme")
            return [memory["text"] for memory in listed["memories"]]

        await set_policy(world, NAMESPACE, "retention_days = 365")
        world.partition("acme-2")
        await world.advance(11)
        await world.call("acme-2", "remember", text="Draft", namespace=NAMESPACE, queue=True)
        assert await texts() == ["Draft"]
        await world.call("acme-1", "policy_retire", namespace=NAMESPACE, dry_run=False, wait_s=0)
        await world.advance(20)
        await world.settle()
        await world.advance(5)
        assert world.node("acme-2").outbox.entries
        assert await texts() == []

    in_world(scenario, names=("acme-1", "acme-2"))
