"""The remedies for governance voters that are lost."""

from hive.node.reporting.findings import Code
from simulations.nodes import homes
from tests.api.cut_off.helpers import TRADES, reset
from tests.support.node.remedies import Remedy, remedy_of, type_command

ACME = "acme-1"
POLICY = 'namespace = "acme"\nretention_days = 365'


async def choose_voters(world, *names):
    options = " ".join(f"--voter {name}" for name in names)
    result = await type_command(world, ACME, f"hive governance voters {options}")
    assert result.exit_code == 0, result.output
    await world.settle()
    await world.call(ACME, "policy_propose", source=POLICY, approve=True)
    await world.settle()


@remedy_of(Code.VOTER_LOST, names=(ACME, "acme-2", "acme-3", "bell-1"))
async def test_a_lost_voter_hands_its_vote_to_another_node(world):
    await choose_voters(world, ACME, "acme-2", "bell-1")
    await world.remove("acme-2")
    remedy = await Remedy.of(world, ACME, Code.VOTER_LOST)
    await remedy.run("hive retire", "--yes", NAME="acme-2", NODE="acme-3")
    await world.stop("bell-1")
    await world.advance(20)
    await world.call(ACME, "remember", text="The new voter is part of this quorum")
    await world.restart("bell-1")
    await remedy.clears()


@remedy_of(Code.VOTER_LOST, Code.NO_LEASE, names=(ACME, "bell-1"))
async def test_a_lost_quorum_is_reset(world):
    await choose_voters(world, "bell-1")
    await world.remove("bell-1")
    remedies = [await Remedy.of(world, ACME, code) for code in (Code.VOTER_LOST, Code.NO_LEASE)]
    assert len({remedy.printed("hive governance reset") for remedy in remedies}) == 1
    await remedies[0].run("hive governance reset", "--yes")
    for remedy in reversed(remedies):
        await remedy.clears()


@remedy_of(Code.NO_LEASE, names=(ACME,))
async def test_the_restored_only_voter_resets_the_log(world):
    await world.call(ACME, "policy_propose", source=POLICY, approve=True)
    await world.settle()
    await homes.back_up(world.machines[ACME])
    await homes.lose_disk(world.machines[ACME])
    await world.restart(ACME)
    remedy = await Remedy.of(world, ACME, Code.NO_LEASE)
    await remedy.run("hive governance reset", "--yes")
    await remedy.clears()


@remedy_of(Code.RETIREMENT_DROPPED, names=(ACME, "bell-1"))
async def test_the_owner_repeats_a_retirement_that_only_a_partner_remembers(world):
    await world.call(ACME, "remember", text="Sold 40 lots", **TRADES)
    await homes.back_up(world.machines[ACME])
    await world.call(ACME, "policy_retire", dry_run=False, **TRADES)
    await world.advance(15)
    await world.stop("bell-1")
    former = world.node(ACME).own.inception.hex()
    await homes.lose_disk(world.machines[ACME])
    await world.restart(ACME)
    await reset(world)
    await world.call(ACME, "revoke", name=former, reason="retired", wait_s=1)
    await world.restart("bell-1")
    remedy = await Remedy.of(world, "bell-1", Code.RETIREMENT_DROPPED)
    await remedy.run("hive policy retire", "--yes", on=ACME)
    await remedy.clears()
    await world.advance(15)
    assert not world.node(ACME).store.namespaces("acme/trades")
