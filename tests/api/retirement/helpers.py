"""Shared by the tests of retirements."""


async def texts(world, node, prefix="acme"):
    page = await world.call(node, "list", prefix=prefix, count=1000)
    return sorted(memory["text"] for memory in page["memories"])
