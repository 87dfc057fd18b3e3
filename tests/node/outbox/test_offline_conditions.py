"""An offline node's copy may be stale, so a write that seems to change nothing still counts."""

import pytest

from hive.errors import Conflict
from tests.support.node.offline import disconnect, reconnect, run, states


def test_an_offline_write_of_the_stale_value_wins_or_is_reported():
    @run
    async def _(world, laptop, office):
        await office("remember_many", items=[{"text": "open", "key": x} for x in "abc"])
        note = (await office("remember", text="open"))["id"]
        await disconnect(world)
        await office("remember_many", items=[{"text": "closed", "key": x} for x in "abcd"])
        await office("update", id=note, text="closed")
        await world.advance(1)
        for unwritten in (
            await laptop("update", id=note, text="open"),
            await laptop("remember", text="open", key="c", queue=False),
            await laptop("forget", key="d"),
        ):
            assert "may be outdated" in unwritten["warnings"][0]
        for _ in range(2):
            assert (await laptop("remember", text="open", key="a"))["queued"]
            await laptop("remember_many", items=[{"text": "open", "key": "b"}], once=True)
        assert await states(laptop) == {"queued": 2}

        await reconnect(world)
        assert [(await office("get", key=key))["text"] for key in "ab"] == ["open"] * 2
        again = await laptop("remember", text="open", key="a")
        assert (again["changed"], again.get("warnings")) == (False, None)


def test_a_provisional_id_is_a_valid_condition_until_the_key_changes():
    @run
    async def _(world, laptop, office):
        await disconnect(world)
        ids = [(await laptop("remember", text="1", key=key))["id"] for key in "kj"]
        await reconnect(world)
        await laptop("remember", text="2", key="k", if_version=ids[0], check_locally=True)
        assert (await office("forget", key="j", if_version=ids[1], check_locally=True))["targets"]
        with pytest.raises(Conflict):
            await laptop("remember", text="3", key="k", if_version=ids[0], check_locally=True)
