"""An organisation's only node is restored twice from one backup."""

import pytest

from hive.errors import StateError
from hive.node.reporting.findings import Code
from simulations.nodes import homes, operators
from tests.support.node.remedies import Remedy, remedy_of

BELL = "bell-1"


async def restore(world):
    await homes.lose_disk(world.machines[BELL])
    await world.settle()


async def write(world, text):
    await world.call(BELL, "remember", text=text, namespace="commons")
    await world.settle()


@remedy_of(Code.ENROLLED_FROM_COPY, names=("acme-1", BELL))
async def test_an_issuer_restored_from_a_retired_identity_can_get_a_standby(world):
    original = world.node(BELL).own.inception.hex()
    await homes.back_up(world.machines[BELL])
    await write(world, "By the original")
    await restore(world)
    await world.call(BELL, "revoke", name=original, reason="retired", wait_s=1)
    await write(world, "By the first clone")
    await restore(world)
    with pytest.raises(StateError, match="restored from a retired identity") as refusal:
        await world.call(BELL, "invite", name="bell-2", standby=True)

    remedy = await Remedy.of(world, BELL, Code.ENROLLED_FROM_COPY)
    assert refusal.value.hint == remedy.text
    await remedy.run("hive revoke", "--yes")
    await remedy.clears()

    await operators.enrol_standby(world.machines[BELL], world.add("bell-2"))
    await world.advance(20)  # time for the standby to revoke a clone
    await world.settle()
    assert world.members == ("acme-1", BELL, "bell-2")
    for node in world.members:
        listed = (await world.call(node, "list", prefix="commons"))["memories"]
        assert {memory["text"] for memory in listed} == {"By the original", "By the first clone"}
