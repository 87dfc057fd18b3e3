"""The remedies for refused writes.

`hive doctor` notes a peer's refused write until the node restarts, so those tests stop the node.
A refusal that concerns only one call is no finding, and its remedy is the error's hint.
"""

from unittest.mock import patch

import pytest

from hive.errors import Refused
from hive.node.monitoring.writes import COPIED_STORE
from hive.protocol import refusals
from hive.protocol.policy.watermark_proofs import WatermarkProofs
from hive.protocol.state.watermarks import Coverage
from simulations.nodes import homes
from simulations.nodes.pools.templates import reconfigure
from tests.node.network.test_hostile_peer import Hostile, after
from tests.support.node.remedies import Remedy, remedy_of, type_command

ACME = "acme-1"
WRITER = "acme-2"
NEEDS_APPROVAL = """namespace = "acme/deals"
[approval]
approvers = ["acme/legal"]
actions = ["write"]
"""


@remedy_of(refusals.NOT_COVERED, names=(ACME,))
async def test_an_agent_gets_the_right_that_it_lacks(world):
    await type_command(world, ACME, "hive agent issue scribe --allow commons=remember,recall")
    await reconfigure(world, ACME, agent="scribe")
    remedy = await Remedy.of(world, ACME, refusals.NOT_COVERED)
    await remedy.run("hive agent issue", NAME="clerk", **{"PREFIX=ACTIONS": "acme=remember,recall"})
    await reconfigure(world, ACME, agent="clerk")
    await remedy.clears()


@remedy_of(refusals.LEAF_NOT_VALID, names=(ACME,))
async def test_an_expired_agent_is_renewed(world):
    await world.call(ACME, "agent_issue", name="brief", hours=1)
    world.machines[ACME].clock.error_us = 2 * 3_600 * 1_000_000
    remedy = await Remedy.of(world, ACME, refusals.LEAF_NOT_VALID)
    await remedy.run("hive agent renew", NAME="brief")
    await world.advance(30)
    await world.call(ACME, "remember", "brief", text="Renewed")
    await remedy.clears()


@remedy_of(refusals.LEAF_NOT_VALID, names=(ACME, WRITER))
async def test_an_expired_node_renews_its_agents_when_it_starts(world):
    await world.stop(WRITER)
    await world.jump(2)
    remedy = await Remedy.of(world, WRITER, refusals.LEAF_NOT_VALID)
    await remedy.run("hive up")
    await remedy.clears()


@remedy_of(refusals.REVOKED, names=(ACME,))
async def test_a_revoked_agent_gets_a_new_key(world):
    await world.revoke_agent(ACME, "me")
    remedy = await Remedy.of(world, ACME, refusals.REVOKED)
    await remedy.run("hive keys rotate", NAME="me")
    await remedy.clears()


@remedy_of(COPIED_STORE, names=(ACME, WRITER))
async def test_a_restored_writer_starts_beside_its_issuer(world):
    await homes.back_up(world.machines[WRITER])
    await homes.lose_disk(world.machines[WRITER])
    remedy = await Remedy.of(world, WRITER, COPIED_STORE)
    await remedy.run("hive up")
    await remedy.clears()


@remedy_of(refusals.QUARANTINED, refusals.FORK, names=(ACME, "bell-1"))
async def test_an_agent_that_forked_its_log_gets_a_new_key(world):
    author = Hostile(world.node("bell-1"), world.node(ACME))
    first = author.say("The vote")
    author.send(first, *(author.say(text, head=after(first)) for text in ("Yes", "No")))
    at_author = await Remedy.of(world, "bell-1", refusals.QUARANTINED)
    at_reader = await Remedy.of(world, ACME, refusals.FORK)
    command = "hive keys rotate"
    assert at_reader.printed(command, AGENT="me") == at_author.printed(command, AGENT="me")
    await at_author.run(command, AGENT="me")
    await at_author.clears(namespace="commons/notes")
    await world.stop(ACME)
    await at_reader.clears(namespace="commons/notes")


@remedy_of(refusals.APPROVAL_REQUIRED, names=(ACME,))
async def test_a_held_write_is_approved(world):
    await world.call(ACME, "agent_issue", name="legal")
    await world.call(ACME, "policy_propose", source=NEEDS_APPROVAL, approve=True)
    await world.settle()
    with pytest.raises(Refused, match="approval_required") as refused:
        await world.call(ACME, "remember", text="Sold 40 lots", namespace="acme/deals")
    remedy = Remedy(world, ACME, refusals.APPROVAL_REQUIRED, refused.value.hint)
    (action,) = (await world.call(ACME, "policy_pending"))["actions"]
    assert action["id"][:12] in await remedy.run("hive policy pending")
    await remedy.run("hive policy approve", action["id"], "--agent legal")
    assert (await world.call(ACME, "recall", text="lots"))["hits"]
    await remedy.clears()


@remedy_of(refusals.PARENT_AHEAD, names=(ACME,), is_governed=False)
async def test_a_memory_from_the_future_is_replaced_by_a_copy(world):
    await world.call(ACME, "agent_issue", name="scribe")
    await world.machines[ACME].set_clock(0.4, restart=True)
    original = await world.call(ACME, "remember", "scribe", text="Pump seven leaks")
    await world.machines[ACME].set_clock(0, restart=True)
    with pytest.raises(Refused, match="parent_ahead") as refused:
        await world.call(ACME, "update", id=original["id"], text="Pump seven is repaired")
    remedy = Remedy(world, ACME, refusals.PARENT_AHEAD, refused.value.hint)
    copy = await world.call(ACME, "remember", text="Pump seven leaks")
    await remedy.run("hive forget", "--yes", ID=original["id"])
    await world.call(ACME, "update", id=copy["id"], text="Pump seven is repaired")
    await remedy.clears()


@remedy_of(refusals.BEYOND_POLICY_CUT, names=(ACME, WRITER))
async def test_a_write_that_missed_a_policy_is_submitted_again(world):
    await world.call(ACME, "agent_issue", name="legal")
    world.partition(WRITER)
    held = await world.call(WRITER, "remember", text="Sold 40 lots", namespace="acme/deals")
    await world.call(ACME, "policy_propose", source=NEEDS_APPROVAL, approve=True)
    # A late write counts once its node has proved the date. A backdated one has no such proof.
    with patch.object(WatermarkProofs, "coverage", return_value=Coverage(0, False)):
        await world.advance(200)
        await world.settle()
        await world.advance(20)
    remedy = await Remedy.of(world, ACME, refusals.BEYOND_POLICY_CUT)
    assert held["id"][:12] in await remedy.run("hive cut-off list", on=WRITER)
    await remedy.run("hive cut-off restore", held["id"], on=WRITER)
    await world.advance(5)
    (action,) = (await world.call(ACME, "policy_pending"))["actions"]
    await world.call(ACME, "policy_approve", "legal", id=action["id"])
    await world.advance(20)
    assert (await world.call(ACME, "recall", text="lots"))["hits"]
    await world.stop(ACME)
    await remedy.clears()
