"""Helpers that several test files of this package use."""

FIRST = "acme-1"
STANDBY = "acme-2"


async def meet(world):
    await world.settle()
    await world.advance(1)
    for name in world.names * 2:
        assert await world.node(name).standbys.catch_up() == []


async def newcomer(world):
    machine = world.add(f"new-{len(world.machines)}")
    await world.remove(machine.name)
    return machine


async def erase(world, node, term="Bruno"):
    return (await world.call(node, "subject_erase", term=term, allow_broad=True))["case"]


async def certify(world, node, case):
    return await world.call(node, "subject_certificate", case=case)


async def destroy_first(world):
    await world.crash(FIRST)
    await world.remove(FIRST)
    await world.call(STANDBY, "revoke", name=FIRST, reason="retired", wait_s=1)
