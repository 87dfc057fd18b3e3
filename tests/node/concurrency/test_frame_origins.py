"""Frames are attributed to the organisation that wrote their first delta."""

import pytest

from hive.node.concurrency.origins import DIRECT, has_deltas, origin_of
from hive.node.network.links import Links


@pytest.mark.parametrize("count", [1, 5], ids=["one delta", "a joined run"])
def test_a_relayed_frame_has_the_origin_of_its_author(in_world, monkeypatch, count):
    frames, send = [], Links.send

    def record(self, receiver, payload, *rest):
        frames.append(payload)
        send(self, receiver, payload, *rest)

    async def scenario(world):
        monkeypatch.setattr(Links, "send", record)
        items = [{"text": f"a note {number}"} for number in range(count)]
        await world.call("acme-1", "remember_many", items=items, namespace="acme/notes")
        await world.settle()
        core = world.node("acme-2").driver.peer.core
        frame = next(each for each in frames if has_deltas(each) and b"a note" in each)
        assert origin_of(core, frame, b"another organisation") == core.own.org
        assert origin_of(core, frame, core.own.org) == DIRECT

    in_world(scenario, names=("acme-1", "acme-2"))
