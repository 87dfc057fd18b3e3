"""After a revert, a cursor of the change feed repeats or fails. It never skips."""

import pytest

from hive.api.watches.feed import Position
from hive.errors import ConfigError

NODE = "acme-1"


async def write(world, *texts):
    for text in texts:
        await world.call(NODE, "remember", text=text)


async def read(world, cursor=""):
    page = await world.call(NODE, "changes", cursor=cursor)
    return [each["text"] for each in page["changes"]], page["cursor"]


def test_a_cursor_resumes_at_the_snapshot_or_is_rejected(in_world):
    async def scenario(world):
        await write(world, "kept")
        _, early = await read(world)
        await world.snapshot(NODE)
        await write(world, "lost")
        _, same_run = await read(world)
        await world.crash(NODE)
        await world.settle()
        await write(world, "lost too")
        texts, later_run = await read(world, same_run)
        assert texts == ["lost too"]

        await world.revert(NODE)
        await write(world, "a", "b", "c")
        await world.crash(NODE)
        await world.settle()
        for cursor in (early, same_run):
            texts, following = await read(world, cursor)
            assert texts == ["a", "b", "c"]
            assert (await read(world, following))[0] == []
        with pytest.raises(ConfigError, match="reverted"):
            await read(world, later_run)

    in_world(scenario, names=(NODE,), is_governed=False)


@pytest.mark.parametrize("remote", [b"", bytes(16)])
def test_a_cursor_in_the_released_layout_keeps_working(in_world, monkeypatch, remote):
    monkeypatch.setattr(Position, "to_bytes", lambda at, **_: at.row.to_bytes(8) + remote)

    async def scenario(world):
        await write(world, "a")
        _, cursor = await read(world)
        await write(world, "b")
        assert (await read(world, cursor))[0] == ["b"]
        await world.snapshot(NODE)
        await write(world, "lost")
        _, ahead = await read(world)
        await world.revert(NODE)
        with pytest.raises(ConfigError, match="reverted"):
            await read(world, ahead)

    in_world(scenario, names=(NODE,), is_governed=False)
