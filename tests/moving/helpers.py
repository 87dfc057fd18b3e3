"""Helpers that several test files of this package use."""

from simulations.nodes import homes

BELL = ("bell-1", "bell-2")


async def move_first_node(world):
    for name in ("acme-1", "bell-2"):
        await world.stop(name)
    await homes.found_and_move(world.machines["bell-1"])


async def follow(world):
    await homes.follow(*(world.machines[name] for name in BELL))
