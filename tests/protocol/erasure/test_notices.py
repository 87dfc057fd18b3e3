"""An organisation forgets only its own memories. Erasures under protocol version 4 remain."""

from __future__ import annotations

from itertools import permutations

import pytest

from hive.memory.deltas.authority import has_authority
from hive.memory.deltas.log import State
from hive.memory.proofs.evidence import judge_deltas
from hive.protocol import events as ev
from hive.protocol.erasure.notices import AlreadyErased
from hive.protocol.ingress import batches
from hive.protocol.messages import Deltas, Records
from hive.store.lmdb.consistency import check
from hive.store.lmdb.store import LmdbStore, LmdbStoreConfig
from tests.protocol.erasure.helpers import SPACE, contested, erase_as_protocol_4
from tests.protocol.peer_history import AT_MS, HOUR_MS, log, observer, pen, tell
from tests.support.protocol.peer_federation import EU, found


@pytest.mark.parametrize("order", list(permutations(range(3))))
def test_only_a_forget_from_the_same_organisation_erases_in_any_order(order, tmp_path):
    """Threat (malicious author): Forgetting others' memories.
    Defence: Needs `forget_any` in the same namespace and organisation.
    """
    federation, since_ms = found("acme", "bell", threshold=1), AT_MS - HOUR_MS
    ann, carl, eve = pens = [
        pen(federation, org.agent(name, since_ms), org.node(f"{name}-node", EU, since_ms))
        for name, org in zip(
            ("ann", "carl", "eve"), map(federation.orgs.get, ("acme", "acme", "bell")), strict=True
        )
    ]
    gone, kept = log(ann, "one", "two", namespace=SPACE)
    colleagues = carl.forget(gone.id, namespace=SPACE, admitted_at_ms=AT_MS)
    foreign = eve.forget(kept.id, namespace=SPACE, admitted_at_ms=AT_MS)
    parts = [(gone, kept), (colleagues,), (foreign,)]
    with LmdbStore(tmp_path, LmdbStoreConfig()) as store:
        world, node = observer(federation, store=store)
        records = tuple(each.to_bytes() for one in pens for each in (one.agent, one.node))
        tell(world, node, [Records(records)])
        for at in order:
            tell(world, node, [Deltas(tuple(delta.to_bytes() for delta in parts[at]))])
        assert store.has(foreign.id)
        assert store.delta(gone.id).state is State.FORGOTTEN
        assert store.delta(kept.id).delta == kept
        assert not check(store)
        trust = node.peer.core.trust
        reports = judge_deltas(trust, [gone, kept, colleagues, foreign], {}, AT_MS)
        assert [each.verdict for each in reports[:2]] == ["forgotten", "valid"]
        assert has_authority(trust, carl.agent.id, SPACE, kept.header)
        assert not has_authority(trust, eve.agent.id, SPACE, kept.header)
        assert not has_authority(trust, carl.agent.id, "commons/other", kept.header)
        assert not has_authority(trust, carl.agent.id, SPACE, colleagues.header)


def test_an_erasure_by_the_owner_under_protocol_4_reaches_other_replicas_and_late_joiners():
    world, nodes, _, target = contested()
    for node in nodes[:2]:
        erase_as_protocol_4(world, node, target)
    world.run_until(lambda: nodes[2].store.delta(target).state is State.FORGOTTEN, 90)
    world.stop(nodes[0])
    late = world.add("corp", "corp-2")
    world.join_all(nodes[1], late)
    world.run(30)
    assert late.store.delta(target).state is State.FORGOTTEN
    assert len(set(world.digests())) == 1


def test_another_organisations_claim_that_a_memory_was_erased_erases_nothing():
    world, (acme, bell, corp), agents, target = contested()
    erase_as_protocol_4(world, bell, target)
    claim = ev.FrameReceived(bell.peer.core.own.peer, AlreadyErased((target,)).to_body())
    for node in (acme, corp):
        world._put(0, node.peer.core.own.peer, claim)
    world.run(40)
    assert [bool(each.store.delta(target).delta.body) for each in (acme, bell, corp)] == [
        True,
        False,
        True,
    ]
    world.forget(acme, agents[0], target)
    world.run(1)
    assert len(set(world.digests())) == 1


def test_a_forget_that_an_older_node_could_not_parse_is_applied_later(monkeypatch):
    world, (acme, bell, corp), agents, target = contested()
    world.forget(acme, agents[0], target)
    world.run(0.001)
    with monkeypatch.context() as older:
        older.setattr(batches, "forgets_in", lambda *arguments: [])
        world.run(0.1)
    assert bell.store.delta(target).state is State.LIVE
    world.run(60)
    assert {each.store.delta(target).state for each in (acme, bell, corp)} == {State.FORGOTTEN}
