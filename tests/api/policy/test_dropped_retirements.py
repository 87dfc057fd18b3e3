"""A retirement outlives a reset of the governance log."""

from dataclasses import replace
from functools import partial

import pytest

from hive.node.standbys.kind import Row
from hive.node.standbys.kinds.retirements import PREFIX
from hive.wire.codec import encode
from simulations.nodes import homes
from tests.api.cut_off.helpers import PAIR, TRADES, reset_alone

pytestmark = pytest.mark.integration


def test_the_issuer_repeats_a_retirement_that_only_a_writer_had_applied(in_world):
    @partial(in_world, names=PAIR)
    async def _(world):
        for name in ("acme/trades", "acme/notes"):
            await world.call(
                "acme-2", "remember", text="Sold", durability="quorum:2", namespace=name
            )
        await homes.back_up(world.machines["acme-1"])
        await world.call("acme-1", "policy_retire", dry_run=False, **TRADES)
        await world.advance(15)
        await reset_alone(world)
        assert world.node("acme-1").store.namespaces("acme/trades")
        await world.restart("acme-2")
        await world.advance(60)
        for node in PAIR:
            assert world.node(node).store.namespaces("acme") == ("acme/notes",)
            assert "retirement_dropped" not in str(await world.call(node, "doctor"))


def test_a_writer_cannot_have_a_namespace_retired_that_the_issuer_did_not(in_world):
    @partial(in_world, names=PAIR)
    async def _(world):
        await world.call("acme-1", "policy_retire", dry_run=False, **TRADES)
        source = 'namespace = "acme/notes"\naudit_reads = true'
        await world.call("acme-1", "policy_propose", source=source, approve=True)
        issuer, writer = map(world.node, PAIR)
        peer = issuer.trust.node_chain(writer.own.inception)
        retirement, other = issuer.approvals.actions()

        async def is_taken(proposal, vote, name="acme/notes"):
            row = Row((PREFIX + name).encode(), encode((proposal.to_body(), vote.to_body())))
            return bool(await issuer.kinds.retirement_votes.admitted(peer, [row]))

        (vote,) = retirement.votes
        assert await is_taken(retirement.proposal, vote, "acme/trades")
        assert not await is_taken(retirement.proposal, vote)
        assert not await is_taken(other.proposal, other.votes[0])
        wanted = writer.approvals.draft_policy('namespace = "acme/notes"\nretired = true')
        assert not await is_taken(wanted, vote)
        assert not await is_taken(wanted, replace(vote, action=wanted.id))
