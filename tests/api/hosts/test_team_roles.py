"""The members of a new team sign freshness statements for each other."""

from hive.trust.records import FreshnessRecord
from hive.trust.roles import FRESHNESS_SIGNER
from hive.trust.verification.state import TrustState
from simulations.nodes import operators
from tests.support.hosts.team import Clone

STALE_S = 45


def is_fresh(person):
    return person.world.node(person.node).network.is_fresh()


def statement_of(person):
    node = person.world.node(person.node)
    return next(
        signed.to_bytes()
        for signed in node.trust.records_of(FreshnessRecord)
        if node.trust.org_of(signed.record.issuer_record) == node.own.org
    )


def test_colleagues_exchange_without_the_founder_until_one_is_expelled(in_world):
    async def scenario(world):
        ann = Clone(world, "acme-1")
        bob = await ann.add_colleague("bob")
        cy = await bob.add_colleague("cy")
        await world.settle()
        await world.stop(ann.node)
        await world.stop(cy.node)
        await world.jump(7)
        await world.advance(12)
        assert not is_fresh(bob)  # its own statement does not count
        await bob.store("Written alone")
        await bob.call("remember", text="Personal")
        assert len(world.node(bob.node).outbox.entries) == 1
        await world.restart(cy.node)
        await cy.gets("Written alone")
        await cy.store("An answer")
        await bob.gets("An answer")
        assert not world.node(bob.node).governance.is_enabled

        await world.settle()
        world.partition(ann.node)
        await ann.call("org_expel", name="cy", wait_s=1)
        await world.advance(STALE_S)
        assert is_fresh(bob)  # the cost that the preview states
        trust = world.node(ann.node).trust
        revocations = [trust.signed(record).to_bytes() for record in trust.revocation_ids()]
        await world.node(bob.node).admit(revocations)
        assert not is_fresh(bob)
        await world.advance(12)
        (outcome,) = await world.node(bob.node).admit([statement_of(cy)])
        assert outcome.startswith("signer_revoked")

    in_world(scenario, names=("acme-1",), is_governed=False)


def test_an_existing_federation_gets_member_signers_only_on_request(in_world, monkeypatch):
    async def scenario(world):
        ann, bob, cy = (Clone(world, name) for name in ("acme-1", "bell-1", "cora-1"))

        async def invites_a_signer():
            return (await ann.call("project_invite", name="dee", dry_run=True))["signs_freshness"]

        assert not await invites_a_signer()
        (outcome,) = await world.node(cy.node).admit([statement_of(bob)])
        assert outcome.startswith("freshness_not_named")

        await ann.call("org_grant", name="bell", assertions=[FRESHNESS_SIGNER])
        assert await invites_a_signer()
        await world.advance(2)
        await world.stop(ann.node)
        await world.advance(STALE_S)
        assert (is_fresh(cy), is_fresh(bob)) == (True, False)

        with monkeypatch.context() as patch:
            patch.setattr(TrustState, "freshness_threshold", 2)
            await world.advance(12)
            (outcome,) = await world.node(cy.node).admit([statement_of(bob)])
            assert outcome.startswith("freshness_not_named")

        await world.settle()
        draft = await ann.call("governance_draft", action="enable", issuers=["acme"])
        await ann.call("governance_apply", charter=draft["charter"])
        await world.settle()
        assert not await invites_a_signer()
        await world.stop(ann.node)
        await world.advance(STALE_S)
        assert not is_fresh(cy)

    in_world(scenario, names=("acme-1", "bell-1", "cora-1"), is_governed=False)


def test_private_writes_need_neither_the_founder_nor_a_colleagues_clock(in_world):
    async def scenario(world):
        ann = Clone(world, "acme-1")
        bob = await ann.add_colleague("bob")
        await operators.enrol_node(world.machines[bob.node], world.add("bob-2"))
        cy = await ann.add_colleague("cy")
        await world.jump(0.1)
        await world.settle()
        await world.stop(ann.node)
        await world.machines[cy.node].set_clock(-0.01)
        await world.advance(STALE_S)
        await bob.call("remember", text="On the first machine")
        assert not world.node(bob.node).outbox.entries
        await world.call("bob-2", "remember", text="Personal", namespace="bob")
        await bob.gets("Personal")

    in_world(scenario, names=("acme-1",), is_governed=False)
