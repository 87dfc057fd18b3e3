"""Approvals after an organisation's exit, and the owners' forget of what it wrote."""

from dataclasses import replace

import pytest

from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.authority import for_departed
from hive.memory.deltas.bodies import ForgetBody
from hive.memory.deltas.delta import Kind
from hive.policy.actions import PROPOSE, RELEASE, Party, Proposal
from hive.protocol.certified_log.upgrades import UPGRADE
from hive.protocol.commands import AdmitRecords, Author
from hive.protocol.persistence.departure import AwaitDepartureErasure
from hive.protocol.policy.held_writes import HeldDraft, HeldWrite
from hive.protocol.policy.proposals import binding, live_orgs
from hive.protocol.seals.head_collection import subject_heads
from hive.trust.envelope import sign_record
from hive.trust.records import SealEntry, chain_digest
from hive.trust.revocation import make_revocation
from hive.wire.version import NEW_FORMATS
from tests.support.policy.policy_world import Governed, holds
from tests.support.protocol.peer_federation import key

APPROVERS = """
[approval]
approvers = [{}]
actions = ["write"]
"""


@pytest.fixture
def world():
    return Governed()


def upgrade(world):
    assert world.submit(world.eu, UPGRADE, bytes([NEW_FORMATS])) == ""


def expel_bell(world):
    org, root = world.bell.peer.core.own.org, world.federation.root
    heads = subject_heads(world.eu.peer.core, org, is_agent=False)
    revocation = make_revocation(
        federation=world.federation.id,
        org=org,
        signer_record=root.id,
        subject=org,
        generation=0,
        reason="retired",
        at_ms=world.now(world.eu).wall_us // 1000,
        seal=[
            SealEntry(chain_digest(h.author, h.writer, h.namespace), h.sequence, h.delta)
            for h in heads
        ],
    )
    envelope = sign_record(revocation, key("acme-root")).to_bytes()
    for node in (world.eu, world.bell):
        assert world.answer(node, world.ask(node, AdmitRecords((envelope,)))).outcomes == (
            "admitted",
        )


def test_pending_actions_stop_waiting_for_a_departed_organisation(old_log, world):
    for name, approvers in (("acme/both", '"acme", "bell"'), ("acme/bells", '"bell"')):
        world.enact(name, APPROVERS.format(approvers))
    shared = world.propose("commons/x")
    both, bells = (world.request_write(world.us, name) for name in ("acme/both", "acme/bells"))
    unvoted = world.propose("commons/y")
    for id in (shared, both):
        assert world.vote(world.eu, id) == ""
    assert world.vote(world.bell, unvoted) == ""
    release = shared + world.bell.peer.core.own.org
    assert "upgraded" in world.submit(world.eu, RELEASE, release)
    upgrade(world)
    assert "still a member" in world.submit(world.eu, RELEASE, release)

    expel_bell(world)
    world.until(
        lambda: [world.state(id) for id in (shared, both, bells)] == ["active", "done", "rejected"]
    )
    world.until(lambda: not world.eu.peer.policy.approvals.actions[unvoted].votes)
    assert world.state(unvoted) == "pending"
    world.enact("acme/bells")  # the owners can replace approvers who are gone
    assert world.write(world.us, "acme/bells").ids


def test_a_first_policy_stops_waiting_for_a_departed_organisations_node(world):
    id = world.propose("commons/x")
    world.vote(world.bell, id)
    world.isolate(world.bell)
    world.vote(world.eu, id)
    world.run(15)
    assert world.state(id) == "prepared"
    expel_bell(world)
    world.until(lambda: world.state(id) == "active")


def test_only_the_owners_approval_empowers_a_forget_of_a_departed_organisation(world):
    """Threat (malicious author): Forgetting others' memories as if they had left.
    Defence: Needs their revocation and the owners' approval in the governance log.
    """
    ids = world.write(world.bell, "commons").ids
    ours = world.write(world.eu, "commons").ids
    world.until(lambda: all(holds(node, ids + ours) for node in world.nodes.values()))
    core, at_ms = world.us.peer.core, world.now(world.us).wall_us // 1000
    agent = core.trust.chain_of(world.agents["acme-us"].id)
    orgs = live_orgs(core.trust, at_ms)
    acme, bell = (binding(orgs[n.peer.core.own.org], "commons") for n in (world.us, world.bell))
    plain = Draft(Kind.FORGET, ForgetBody(bytes(32), ids, ""))
    held = HeldDraft(int(Kind.FORGET), for_departed(plain).body.to_body())
    proposal = Proposal(
        node=core.own.inception,
        proposer=Party(agent.org, agent.org_name, agent.name),
        record=agent.leaf,
        at_ms=at_ms,
        namespace="commons",
        orgs=(acme, replace(bell, is_owner=False)),
        author=agent.identity,
        writes=(held.ref,),
    )
    assert "still a member" in world.submit(world.us, PROPOSE, proposal.to_body())
    world.answer(world.bell, world.ask(world.bell, AwaitDepartureErasure()))
    assert world.bell.store.has(ours[0])
    expel_bell(world)
    world.until(lambda: not world.bell.store.has(ours[0]))
    assert holds(world.bell, ids)
    assert world.bell.store.cut_off(ours[0]) is None

    def author(draft):
        return world.answer(
            world.us, world.ask(world.us, Author(agent.identity, "commons", (draft,)))
        )

    assert author(for_departed(plain)).refusal.reason.code == "approval_required"
    forget = author(plain).ids
    world.until(lambda: holds(world.eu, forget))
    assert holds(world.eu, ids)
    assert holds(world.us, ids)
    ownerless = replace(proposal, orgs=proposal.orgs[1:])
    assert "whether acme owns" in world.submit(world.us, PROPOSE, ownerless.to_body())

    world.answer(world.us, world.ask(world.us, HeldWrite(proposal, 1, (held,))))
    assert world.submit(world.us, PROPOSE, proposal.to_body()) == ""
    assert holds(world.us, ids)
    assert world.vote(world.eu, proposal.id) == ""
    world.until(lambda: not holds(world.eu, ids) and not holds(world.us, ids))
    assert holds(world.eu, ours)
