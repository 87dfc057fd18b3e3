"""A delta dated before a policy cannot avoid it, and honest deltas are not lost."""

from dataclasses import replace
from itertools import permutations

import pytest

from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.bodies import ForgetBody
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.log import State, head_after
from hive.protocol.certified_log.upgrades import UPGRADE
from hive.protocol.commands import Author, Import
from hive.protocol.policy.watermark_proofs import watermark_entry
from hive.protocol.state.watermarks import WatermarkCheck
from hive.wire.version import NEW_FORMATS
from simulations.peers.governance.backdating import backdated_forget
from tests.support.policy.policy_world import Governed, holds
from tests.support.protocol.peer_federation import key

GUARDED = 'approval = {approvers = ["acme"], actions = ["forget", "write"]}'


def upgrade(world):
    assert world.submit(world.eu, UPGRADE, bytes([NEW_FORMATS])) == ""
    world.run(0.5)


@pytest.fixture
def world():
    return Governed()


def written(world, node, namespace="acme/x", text="otter"):
    (id,) = world.write(node, namespace, text).ids
    return node.store.delta(id).delta


def forget(world, node, target):
    draft = Draft(Kind.FORGET, ForgetBody(bytes(32), (target.id,), ""))
    author = world.agents[node.name].record.inception
    command = Author(author, target.header.namespace, (draft,))
    return world.answer(node, world.ask(node, command)).ids[0]


def forged(target, like, head):
    """Signed with the keys of `us` and its agent."""
    return backdated_forget(target.id, like, head, key("acme-us-agent"), key("acme-us"))


def deliver(world, node, *deltas):
    world.answer(node, world.ask(node, Import(tuple(each.to_bytes() for each in deltas))))


def state(node, id):
    return (held := node.store.delta(id)) and held.state


def contents(node):
    rows = node.store.rows_after(0, 1_000)
    return {(each.delta.id, each.state, each.delta.body) for each in rows}


def converge(world, nodes):
    world.until(lambda: all(contents(each) == contents(nodes[0]) for each in nodes))


def heal(world):
    world.heal()
    for node in world.nodes.values():
        if node is not world.eu and node.is_up:
            world.join_all(world.eu, node)


def test_a_backdated_forget_erases_nothing_in_any_order_of_arrival(world):
    """Threat (malicious peer): Backdating a write or forget to avoid a policy.
    Defence: It has no effect unless the log heads at the policy's start include it.
    """
    orders = list(permutations(("targets", "forgets", "policy")))
    replicas = [world.start(f"acme-{number}", "eu-west") for number in range(len(orders))]
    world.until(lambda: len(world.eu.peer.governance.log.members.nodes) == 9)
    world.enact("acme/x")
    for replica in replicas:
        world.isolate(replica)
    own, other = written(world, world.us, "acme/x/old"), written(world, world.eu, "acme/x/new")
    world.enact("acme/x", GUARDED)
    # One forget continues the log of its target, and the other starts a new log.
    like = replace(own, header=replace(own.header, namespace="acme/x/new"))
    forgets = forged(own, own, head_after(own)), forged(other, like, None)

    for replica, order in zip(replicas, orders, strict=True):
        for step in order:
            if step == "policy":  # bell has the governance log, but may not hold the data
                ends = world.bell.peer.core.own.peer, replica.peer.core.own.peer
                del world.cut[ends], world.cut[ends[::-1]]
                world.join_all(world.bell, replica)
                world.until(lambda r=replica: r.peer.core.policies.of("acme/x").epochs == (3,))
            else:
                deliver(world, replica, *((own, other) if step == "targets" else forgets))
    heal(world)

    converge(world, [world.eu, world.us, *replicas])
    assert holds(world.eu, [own.id, other.id])
    assert [state(world.eu, each.id) for each in forgets] == [State.VOID] * 2


@pytest.mark.parametrize("has_watermarks", [True, False])
def test_a_forget_dated_before_the_first_policy_succeeds_only_without_watermarks(
    world, has_watermarks, monkeypatch
):
    if not has_watermarks:
        monkeypatch.setattr(WatermarkCheck, "required_watermark", lambda *arguments: None)
    target = written(world, world.us)
    world.enact("acme/x", GUARDED)
    deliver(world, world.eu, forged(target, target, head_after(target)))
    converge(world, [world.eu, world.us])
    assert state(world.eu, target.id) is (State.LIVE if has_watermarks else State.FORGOTTEN)


def test_a_node_cannot_reserve_positions_by_reporting_a_head_that_does_not_exist(world):
    """Threat (malicious peer): Reserving log positions before a policy.
    Defence: A reported head counts only together with the delta itself.
    """
    target = written(world, world.us)
    claimed = [watermark_entry(target.header.chain, 3, bytes(32))]
    world.us.peer.policy.watermarks._entries = lambda prefixes: claimed
    world.enact("acme/x", GUARDED)
    first = forged(target, target, head_after(target))
    second = forged(target, target, head_after(first))
    for delta in (first, second):
        deliver(world, world.eu, delta)
        world.run(2)
        assert state(world.eu, delta.id) is State.VOID
    assert holds(world.eu, [target.id])


def test_a_replica_without_a_lease_applies_no_forget(world):
    late = world.start("acme-late", "eu-west")
    world.enact("acme/x")
    target = written(world, world.us)
    world.until(lambda: holds(late, [target.id]))
    world.partition([world.us, late], [world.eu, world.bell])
    world.enact("acme/x", GUARDED)
    backdated = forged(target, target, head_after(target))
    deliver(world, world.us, backdated)
    world.until(lambda: len(late.peer.ingress.waiting))
    assert holds(late, [target.id])
    assert not late.store.has(backdated.id)


def test_a_partitioned_node_keeps_what_a_new_policy_holds(world):
    world.enact("acme/x")
    target = written(world, world.us)
    world.until(lambda: holds(world.eu, [target.id]))
    world.isolate(world.us)
    apart, forgetting = written(world, world.us, text="heron"), forget(world, world.us, target)
    world.enact("acme/x", GUARDED)
    heal(world)

    world.until(lambda: set(world.us.peer.watermark_review.held) == {apart.id, forgetting})
    converge(world, [world.eu, world.us])
    assert holds(world.us, [target.id])
    assert state(world.eu, apart.id) is state(world.eu, forgetting) is State.VOID
    assert world.us.store.cut_off(apart.id).delta.body == apart.body


def test_what_a_partitioned_node_wrote_stays_if_the_new_policy_allows_it(world):
    world.enact("acme/x")
    world.isolate(world.us)
    apart = written(world, world.us)
    world.enact("acme/x", 'approval = {approvers = ["acme"], actions = ["forget"]}')
    heal(world)
    world.until(lambda: holds(world.eu, [apart.id]))


def test_the_anchors_of_a_silent_node_count(world):
    world.enact("acme/x")
    world.eu.peer.policy.watermarks._entries = lambda prefixes: ()  # as if only `us` held the log
    memory = written(world, world.us)
    world.run(8)
    world.isolate(world.us)
    world.enact("acme/x", GUARDED)
    heal(world)
    late = world.start("acme-late", "eu-west")
    world.run(15)
    (watermark,) = world.eu.peer.core.policies.watermarks.all.values()
    assert not watermark.roots
    world.until(lambda: all(holds(each, [memory.id]) for each in (world.eu, world.us, late)))


def test_policies_from_before_the_upgrade_get_a_watermark_that_keeps_their_history(old_log):
    world = Governed()
    gone, kept = written(world, world.us), written(world, world.us, text="heron")
    forgetting = world.us.store.delta(forget(world, world.us, gone)).delta
    world.enact("acme/x", GUARDED)
    upgrade(world)
    watermarks = world.eu.peer.core.policies.watermarks
    world.until(lambda: watermarks.all and watermarks.of(2).closed_index)

    deliver(world, world.eu, forged(kept, kept, head_after(forgetting)))
    world.eu, world.us = world.restart(world.eu), world.restart(world.us)
    late = world.start("acme-late", "eu-west")
    converge(world, [world.eu, world.us, late])
    assert holds(late, [kept.id, forgetting.id])
    assert state(late, gone.id) is State.FORGOTTEN
    assert len(contents(late)) == 4


def test_a_long_history_that_the_new_policy_refuses_survives_a_handover_and_a_join(world):
    world.enact("acme/x")
    batches = [[f"otter {batch} {each}" for each in range(60)] for batch in range(5)]
    ids = [id for texts in batches for id in world.write(world.us, "acme/x", *texts).ids]
    world.enact("acme/x", f'regions = ["eu-*"]\n{GUARDED}')
    world.until(lambda: not world.us.store.has(ids[0]))
    late = world.start("acme-late", "eu-west")
    world.until(lambda: holds(late, ids) and holds(world.eu, ids))
    assert not late.store.cut_offs(1)
    world.until(lambda: late.peer.watermark_review.is_settled("acme/x"))
