"""The remedies for nodes that were restored, copied or reverted."""

from hive.node.reporting.findings import Code
from simulations.nodes import homes
from tests.support.node.remedies import Remedy, remedy_of

ACME = "acme-1"


async def replace_the_voter(world):
    """A restored node has a new identity, which does not vote."""
    remedy = await Remedy.of(world, ACME, Code.NO_LEASE)
    await remedy.run("hive governance reset", "--yes")
    await remedy.clears()


@remedy_of(Code.FIRST_CATCH_UP, names=(ACME, "acme-2"))
async def test_a_restored_node_stops_waiting_for_a_retired_one(world):
    await world.remove("acme-2")
    await homes.back_up(world.machines[ACME])
    await homes.restore_original(world.machines[ACME])
    await world.restart(ACME)
    await world.advance(40)
    remedy = await Remedy.of(world, ACME, Code.FIRST_CATCH_UP)
    await remedy.run("hive retire", "--yes", NAME="acme-2")
    await replace_the_voter(world)
    await remedy.clears()


@remedy_of(Code.FIRST_CATCH_UP, names=(ACME, "bell-1"))
async def test_a_restored_node_stops_waiting_for_an_absent_partner(world):
    await world.remove("bell-1")
    await homes.back_up(world.machines[ACME])
    await homes.restore_original(world.machines[ACME])
    await world.restart(ACME)
    await world.advance(40)
    remedy = await Remedy.of(world, ACME, Code.FIRST_CATCH_UP)
    await remedy.run("hive confirm-revocations", "--yes")
    await replace_the_voter(world)
    await remedy.clears()


@remedy_of(Code.ENROLLED_FROM_COPY, names=(ACME, "acme-2"))
async def test_the_original_of_a_restored_node_is_retired(world):
    await homes.back_up(world.machines["acme-2"])
    await homes.lose_disk(world.machines["acme-2"])
    await world.restart("acme-2")
    await world.advance(40)
    remedy = await Remedy.of(world, ACME, Code.ENROLLED_FROM_COPY)
    await remedy.run("hive retire", "--yes")
    await remedy.clears()
    await remedy.clears(on="acme-2")


@remedy_of(Code.GOVERNANCE_FORKED, names=(ACME, "acme-2"))
async def test_a_reset_ends_the_fork_of_a_reverted_voter(world):
    async def propose(namespace):
        source = f'namespace = "{namespace}"\nretention_days = 365'
        await world.call(ACME, "policy_propose", source=source, approve=True)
        await world.advance(10)

    await world.snapshot(ACME)
    await propose("acme/deals")
    await world.crash(ACME)
    world.partition(ACME)
    await world.revert(ACME)
    await propose("acme/plans")
    await propose("acme/notes")
    world.heal()
    remedy = await Remedy.of(world, "acme-2", Code.GOVERNANCE_FORKED)
    await remedy.run("hive governance reset", "--yes", on=ACME)
    await propose("acme/deals")
    await remedy.clears(namespace="acme/deals")
