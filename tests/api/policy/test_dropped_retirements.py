"""A retirement outlives a reset of the governance log."""

from functools import partial

import pytest

from hive.node.standbys.kind import Row
from hive.node.standbys.kinds.retirements import PREFIX
from hive.wire.codec import encode
from simulations.nodes import homes
from tests.api.cut_off.helpers import PAIR, TRADES, reset, reset_alone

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


def test_a_writer_cannot_replay_the_issuers_vote_or_move_a_proof(in_world):
    @partial(in_world, names=PAIR)
    async def _(world):
        await world.call("acme-1", "policy_retire", dry_run=False, **TRADES)
        await world.advance(15)
        issuer, writer = map(world.node, PAIR)
        peer = issuer.trust.node_chain(writer.own.inception)
        (retirement,) = issuer.approvals.actions()
        (proof,) = writer.kinds.retirement_proofs.rows()

        async def is_taken(name, value):
            row = Row((PREFIX + name).encode(), value)
            return bool(await issuer.kinds.retirement_proofs.admitted(peer, [row]))

        assert await is_taken("acme/trades", proof.value)
        assert not await is_taken("acme/notes", proof.value)
        vote = encode((retirement.proposal.to_body(), retirement.votes[0].signature))
        assert not await is_taken("acme/trades", vote)
        wanted = writer.approvals.draft_policy('namespace = "acme/notes"\nretired = true')
        assert not await is_taken("acme/notes", encode((wanted.to_body(), proof.value[-64:])))


def test_a_retirement_that_the_approvers_rejected_is_not_repeated(in_world):
    @partial(in_world, names=(*PAIR, "bell-1"))
    async def _(world):
        await world.call("acme-1", "remember", text="Sold", **TRADES)
        await homes.back_up(world.machines["acme-1"])
        source = 'namespace = "acme/trades"\n[approval]\napprovers = ["bell"]\nthreshold = 1'
        await world.call("acme-1", "policy_propose", source=source, approve=True)
        await world.advance(15)
        proposed = await world.call("acme-1", "policy_retire", dry_run=False, wait_s=0, **TRADES)
        await world.advance(10)
        await world.call("bell-1", "policy_reject", id=proposed["action"]["id"])
        await world.advance(10)
        await world.stop("bell-1")
        await reset_alone(world)
        await world.restart("acme-2")
        await world.advance(30)
        for node in map(world.node, PAIR):
            assert not list(node.kinds.retirement_proofs.rows())
            assert node.store.namespaces("acme/trades")


def test_a_reset_after_the_issuer_key_was_replaced_undoes_a_retirement(in_world):
    @partial(in_world, names=PAIR)
    async def _(world):
        await world.call("acme-1", "remember", text="Sold", **TRADES)
        await homes.back_up(world.machines["acme-1"])
        await world.call("acme-1", "policy_retire", dry_run=False, **TRADES)
        await world.advance(15)
        (proof,) = world.node("acme-2").kinds.retirement_proofs.rows()
        former = world.node("acme-1").own.inception.hex()
        await world.stop("acme-2")
        await homes.lose_disk(world.machines["acme-1"])
        await world.restart("acme-1")
        issuer = world.node("acme-1")
        await issuer.kinds.retirement_proofs.merge([proof])
        assert issuer.kinds.retirement_proofs.dropped()
        await world.call("acme-1", "org_rotate", key="issuer")
        await reset(world)
        await world.call("acme-1", "revoke", name=former, reason="retired", wait_s=1)
        await world.call("acme-1", "confirm_revocations")
        await world.restart("acme-2")
        await world.advance(30)
        assert not issuer.approvals.actions()
        assert issuer.store.namespaces("acme/trades")


def test_a_new_issuer_key_does_not_vouch_for_the_old_ones_vote(in_world):
    @partial(in_world, names=PAIR)
    async def _(world):
        await world.call("acme-1", "policy_retire", dry_run=False, **TRADES)
        await world.advance(15)
        await world.call("acme-1", "org_rotate", key="issuer")
        await world.call("acme-1", "policy_retire", dry_run=False, namespace="acme/notes")
        await world.advance(15)
        for node in map(world.node, PAIR):
            keys = [row.key.decode() for row in node.kinds.retirement_proofs.rows()]
            assert keys == [PREFIX + "acme/notes"]
