"""Helpers that several test files of this package use."""

from hive.protocol.ports import PutDelta
from hive.wire.ids import DeltaId

WRITER, READER = NAMES = ("acme-1", "bell-1")


async def write_as_new_agents(world, count):
    names = [f"agent-{number}" for number in range(count)]
    await world.call(WRITER, "agent_issue_many", items=[{"name": name} for name in names])
    ids = []
    for name in names:
        memory = await world.call(WRITER, "remember", name, text=name, namespace="commons")
        ids.append(DeltaId(bytes.fromhex(memory["id"])))
    return ids


def count_stored_deltas(node):
    """A list that gains the number of deltas in each later write to the store."""
    counts = []
    submit = node.driver._commits.submit

    def count_and_submit(writes, *rest):
        counts.append(sum(isinstance(write, PutDelta) for write in writes))
        submit(writes, *rest)

    node.driver._commits.submit = count_and_submit
    return counts
