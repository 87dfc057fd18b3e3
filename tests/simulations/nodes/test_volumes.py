"""A full or hung volume affects each way in which a node writes."""

import pytest
import trio

from hive.errors import HiveError
from hive.files import replace_file

pytestmark = pytest.mark.integration
NODE = "acme-1"


def writers(world):
    file = world.machines[NODE].home.path / "note"
    return {
        "store": lambda: world.call(NODE, "remember", text="Pump seven leaks"),
        "tokens.sqlite": lambda: world.call(NODE, "token_create"),
        "note*": lambda: trio.to_thread.run_sync(replace_file, file, b"text"),
    }


def test_a_full_volume_fails_writes_until_it_is_repaired(in_world):
    async def scenario(world):
        for files, write in writers(world).items():
            world.fill_disk(NODE, files)
            with pytest.raises((HiveError, OSError), match=r"full|space"):
                await write()
            await world.settle()
            await write()

    in_world(scenario, names=(NODE,))


def test_a_hung_volume_delays_writes_until_it_is_repaired(in_world):
    async def scenario(world):
        for write in writers(world).values():
            world.hang_disk(NODE)
            async with trio.open_nursery() as nursery:
                nursery.start_soon(write)
                await world.advance(3)
                is_waiting = bool(nursery.child_tasks)
                world.repair_disk(NODE)
            assert is_waiting

    in_world(scenario, names=(NODE,))


def test_a_crash_loses_a_write_that_hung(in_world):
    async def scenario(world):
        async def write():
            with pytest.raises(HiveError):
                await writers(world)["store"]()

        world.hang_disk(NODE)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(write)
            await world.advance(1)
            await world.crash(NODE)
        assert not world.files_containing(NODE, "Pump seven")

    in_world(scenario, names=(NODE,))
