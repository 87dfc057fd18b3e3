"""Helpers that several test files of this package use."""

NAMES = ("acme-1", "acme-2", "bell-1")


async def capture(world, *texts, node="acme-1", project="shop"):
    items = [{"text": each, "tags": ["user"]} for each in texts]
    return await world.call(node, "capture", items=items, project=project)
