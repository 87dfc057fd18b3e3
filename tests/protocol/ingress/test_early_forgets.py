"""A forget ahead of its log hides its target, erases nothing, and can be undone."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hive.memory.deltas.log import State
from hive.memory.proofs.fork import fork_proof
from hive.protocol import events as ev
from hive.protocol.erasure.forget_exchange import Forgets, LogRange, WantForgets
from hive.protocol.ingress import early_forgets, overflows
from hive.protocol.ingress.saved_forgets import saved_forgets
from hive.protocol.messages import Deltas, Forks, Records, WantDeltas
from tests.protocol.peer_history import AT_MS, HOUR_MS, PEERS, log, observer, pen, revoked, tell
from tests.support.protocol.peer_federation import EU, found

COMMONS = "commons/notes"


class Scene:
    """A node that stores the first of ann's three memories. cora is of another organisation."""

    def __init__(self) -> None:
        self.federation = found("acme", "bell", "corp", threshold=1)
        self.world, self.node = observer(self.federation)
        self.agent, self.ann = self._writer("acme", "ann")
        _, self.cora = self._writer("corp", "cora")
        self.log = log(self.ann, "Dora lives in Linz", "two", "three", namespace=COMMONS)
        self.target = self.log[0]
        self.store(self.target)

    def _writer(self, org_name, name):
        org = self.federation.orgs[org_name]
        agent = org.agent(name, not_before_ms=AT_MS - HOUR_MS)
        writer = org.node(f"{org_name}-1", EU, AT_MS - HOUR_MS)
        self.tell(Records((agent.to_bytes(), writer.to_bytes())))
        return agent, pen(self.federation, agent, writer)

    def restart(self):
        self.world, self.node = observer(self.federation, store=self.node.store)

    def tell(self, *messages):
        tell(self.world, self.node, messages)

    def store(self, *deltas):
        self.tell(*(Deltas((delta.to_bytes(),)) for delta in deltas))

    def offer(self, *forgets):
        self.tell(Forgets((), tuple(forget.to_bytes() for forget in forgets)))

    def forget(self, *targets, author=None, after=None, **changes):
        ids = (target.id for target in targets)
        return (author or self.ann).forget(
            *ids, after=after or self.log[-1], admitted_at_ms=AT_MS, namespace=COMMONS, **changes
        )

    def is_hidden(self, delta):
        return delta.id in self.node.peer.core.hidden

    def is_readable(self, delta):
        core = self.node.peer.core
        return bool(
            core.hidden.as_read(self.node.store.delta(delta.id), core.trust.org_of).delta.body
        )

    def has_body(self, delta):
        return bool(self.node.store.delta(delta.id).delta.body)


@pytest.mark.parametrize("way", ["offer", "store"])
def test_it_hides_until_its_log_arrives_and_then_erases(way):
    scene = Scene()
    forget = scene.forget(scene.target)
    getattr(scene, way)(forget)
    assert scene.is_hidden(scene.target)
    assert scene.has_body(scene.target)
    assert scene.node.store.forgets_of(scene.target.id) == ()

    scene.store(*scene.log[1:], forget)
    scene.world.run(1)
    assert scene.node.store.delta(scene.target.id).state is State.FORGOTTEN
    assert not scene.node.peer.core.hidden
    assert scene.node.peer.early_forgets.deadline is None


def test_it_hides_a_target_that_arrives_later():
    scene = Scene()
    scene.offer(scene.forget(scene.log[1]))
    scene.store(scene.log[1])
    assert scene.is_hidden(scene.log[1])
    assert not scene.is_hidden(scene.target)


def test_it_hides_although_a_partners_residency_rule_keeps_its_log_out():
    scene = Scene()
    scene.store(*scene.log[1:])
    forget = scene.forget(scene.target, residency=(scene.node.peer.core.own.region,))
    scene.store(forget)
    assert not scene.node.store.has(forget.id)

    scene.offer(forget)
    scene.world.run(1)
    assert scene.is_hidden(scene.target)
    assert scene.has_body(scene.target)
    assert scene.node.peer.core.access.rules.regions(COMMONS) == ()


def test_a_hidden_body_is_not_served_to_peers():
    scene = Scene()

    def served():
        request = ev.FrameReceived(PEERS[1], WantDeltas((scene.target.id,)).to_body())
        effects = scene.node.peer.handle(request, scene.world.now(scene.node))
        return b"".join(effect.payload for effect in effects if isinstance(effect, ev.SendFrame))

    assert b"Linz" in served()
    scene.offer(scene.forget(scene.target))
    assert scene.target.header.commitment in served()
    assert b"Linz" not in served()


@pytest.mark.parametrize("is_restricted", [False, True])
def test_it_is_passed_on_only_to_a_peer_that_may_hold_it(is_restricted):
    """The node lacks the target, so it cannot know that the peer might have a copy."""
    scene = Scene()
    target = scene.log[1]
    regions = (scene.node.peer.core.own.region,) if is_restricted else ()
    forget = scene.forget(target, residency=regions)
    scene.offer(forget)

    want = WantForgets((LogRange(COMMONS, forget.header.chain, 1, forget.header.sequence),))
    request = ev.FrameReceived(PEERS[1], want.to_body())
    effects = scene.node.peer.handle(request, scene.world.now(scene.node))
    sent = b"".join(effect.payload for effect in effects if isinstance(effect, ev.SendFrame))
    assert (target.id in sent) != is_restricted
    scene.store(target)
    assert not scene.is_readable(target)


@pytest.mark.parametrize("fault", ["signature", "body", "epochs", "sealed", "organisation"])
def test_an_invalid_one_hides_nothing(fault):
    scene = Scene()
    forget = scene.forget(scene.target)
    if fault == "signature":
        forget = replace(forget, proof=replace(forget.proof, signature=bytes(64)))
    elif fault == "body":
        forget = replace(scene.forget(scene.log[1]), body=forget.body)
    elif fault == "epochs":
        forget = scene.forget(scene.target, receipt_changes={"epochs": (1, 2)})
    elif fault == "sealed":
        seal = revoked(scene.federation.orgs["acme"], scene.agent, scene.target)
        scene.tell(Records((seal.to_bytes(),)))
    else:
        (own,) = log(scene.cora, "one", namespace=COMMONS)
        forget = scene.forget(scene.target, author=scene.cora, after=own)
    scene.offer(forget)
    assert not scene.is_hidden(scene.target)
    assert scene.has_body(scene.target)


@pytest.mark.parametrize("cause", ["seal", "fork", "other branch"])
def test_what_it_hid_is_readable_again_once_it_is_cut_off(cause):
    """Threat (key thief): Sending a forget ahead of its log.
    Defence: It only hides its targets, and a seal or a fork undoes that.
    """
    scene = Scene()
    forget = scene.forget(scene.target)
    scene.offer(forget)
    assert scene.is_hidden(scene.target)
    (twin,) = log(scene.ann, "four", after=scene.log[-1], namespace=COMMONS)
    if cause == "seal":
        seal = revoked(scene.federation.orgs["acme"], scene.agent, scene.target)
        scene.tell(Records((seal.to_bytes(),)))
    elif cause == "fork":
        scene.tell(Forks((fork_proof(forget, twin).to_bytes(),)))
    else:
        scene.store(*scene.log[1:], twin)
    scene.world.run(1)
    assert not scene.is_hidden(scene.target)
    assert scene.has_body(scene.target)


def test_a_flood_evicts_only_its_own_forgets_and_is_reported(monkeypatch):
    """Threat (hostile organisation): Flooding a node with forgets ahead of their log.
    Defence: The table is bounded. The largest share loses its oldest, and is withheld from reads.
    """
    monkeypatch.setattr(early_forgets, "COUNT_MAX", 4)
    scene = Scene()
    early = scene.node.peer.early_forgets
    scene.offer(scene.forget(scene.target))
    coras = log(scene.cora, *"abcdefghi", namespace=COMMONS)
    scene.store(*coras[:-1])
    flood = [coras[-1]]
    for target in coras[:-1]:
        flood.append(scene.forget(target, author=scene.cora, after=flood[-1]))
    scene.offer(*flood[1:])
    assert len(early.deltas()) == 4
    assert scene.is_hidden(scene.target)
    assert early.overflowed_namespaces() == [COMMONS]
    scene.store(scene.log[1])
    assert not any(map(scene.is_readable, coras[:-1]))
    assert scene.is_readable(scene.log[1])
    assert all(map(scene.has_body, coras[:-1]))

    scene.store(*flood)
    scene.world.run(1)
    assert early.overflowed_namespaces() == []
    assert scene.is_readable(coras[-1])
    assert saved_envelopes(scene) == [delta.to_bytes() for delta in early.deltas()]


def saved_envelopes(scene):
    return [saved.envelope for saved in saved_forgets(scene.node.store)]


@pytest.mark.parametrize("is_target_stored", [True, False])
def test_it_survives_a_restart_and_is_deleted_when_its_log_arrives(is_target_stored):
    scene = Scene()
    target = scene.log[0 if is_target_stored else 1]
    forget = scene.forget(target)
    scene.offer(forget)
    scene.restart()
    assert scene.is_hidden(target) == is_target_stored
    scene.store(scene.log[1])
    scene.world.run(2)
    assert scene.is_hidden(target)

    scene.store(scene.log[2], forget)
    scene.world.run(1)
    assert not scene.has_body(target)
    assert not saved_envelopes(scene)


def test_it_survives_a_restart_after_which_its_signers_record_is_unknown():
    scene = Scene()
    _, other = scene._writer("acme", "otto")
    (before,) = log(other, "one", namespace=COMMONS)
    scene.offer(scene.forget(scene.target, author=other, after=before))
    scene.restart()
    scene.world.run(2)
    assert scene.node.peer.core.trust.chain_of(before.header.leaf) is None
    assert scene.is_hidden(scene.target)


def test_a_seal_undoes_it_after_a_restart_and_for_good():
    scene = Scene()
    scene.offer(scene.forget(scene.target))
    scene.restart()
    seal = revoked(scene.federation.orgs["acme"], scene.agent, scene.target)
    scene.tell(Records((seal.to_bytes(),)))
    scene.world.run(1)
    assert not scene.is_hidden(scene.target)
    scene.restart()
    assert not scene.is_hidden(scene.target)


def test_a_clock_that_is_set_back_does_not_undo_it():
    scene = Scene()
    scene.offer(scene.forget(scene.target))
    scene.node.skew_us = (AT_MS - HOUR_MS // 2) * 1_000 - scene.world.now_us
    scene.node.peer.core.trust.invalidate(())  # any change of the trust state causes a review
    scene.world.run(2)
    assert scene.is_hidden(scene.target)


def test_an_overflow_survives_a_restart(monkeypatch):
    monkeypatch.setattr(early_forgets, "COUNT_MAX", 1)
    scene = Scene()
    scene.store(scene.log[1])
    first = scene.forget(scene.target)
    scene.offer(first, scene.forget(scene.log[1], after=first))
    scene.restart()
    assert scene.node.peer.early_forgets.overflowed_namespaces() == [COMMONS]
    assert scene.is_hidden(scene.log[1])
    assert not scene.is_readable(scene.target)


def test_withheld_entries_still_replicate(monkeypatch):
    """Otherwise two nodes that each wait for the other's log would never catch up."""
    monkeypatch.setattr(early_forgets, "COUNT_MAX", 1)
    scene = Scene()
    first = scene.forget(scene.log[1])
    scene.offer(first, scene.forget(scene.log[2], after=first))
    assert not scene.is_readable(scene.target)
    request = ev.FrameReceived(PEERS[1], WantDeltas((scene.target.id,)).to_body())
    effects = scene.node.peer.handle(request, scene.world.now(scene.node))
    assert any(b"Linz" in effect.payload for effect in effects if isinstance(effect, ev.SendFrame))


def test_too_many_overflowed_logs_withhold_their_organisation_everywhere(monkeypatch):
    monkeypatch.setattr(early_forgets, "COUNT_MAX", 1)
    monkeypatch.setattr(overflows, "COUNT_MAX", 1)
    scene = Scene()
    logs = {name: log(scene.cora, "a", "b", namespace=f"commons/{name}") for name in "xyz"}
    forgets = {}
    for name, (first, second) in logs.items():
        scene.store(first)
        forgets[name] = scene.cora.forget(
            first.id, after=second, admitted_at_ms=AT_MS, namespace=f"commons/{name}"
        )
        scene.offer(forgets[name])
    scene.restart()
    assert not any(scene.is_readable(first) for first, _ in logs.values())
    assert scene.is_readable(scene.target)

    for name, (_, second) in logs.items():
        scene.store(second, forgets[name])
    scene.world.run(2)
    assert all(scene.is_readable(second) for _, second in logs.values())


def test_an_idle_node_does_not_check_it_again(monkeypatch):
    scene = Scene()
    scene.offer(scene.forget(scene.target))
    scene.world.run(2)
    judged = []
    monkeypatch.setattr(scene.node.peer.early_forgets, "_judge", lambda *x: judged.append(x))
    scene.world.run(120)
    assert not judged
    assert scene.node.peer.early_forgets.deadline is None
    assert scene.is_hidden(scene.target)


ELSEWHERE = ("ap-south",)


def test_outside_its_regions_a_forget_erases_its_target_and_is_then_dropped():
    scene = Scene()
    scene.offer(scene.forget(scene.target, residency=ELSEWHERE))
    scene.world.run(8)
    assert not scene.has_body(scene.target)
    assert not scene.node.peer.early_forgets.deltas()
    assert not list(saved_forgets(scene.node.store))


def test_outside_its_regions_a_forget_without_a_stored_target_is_not_kept():
    scene = Scene()
    scene.offer(scene.forget(scene.log[1], residency=ELSEWHERE))
    assert not scene.node.peer.early_forgets.deltas()


@pytest.mark.parametrize("flaw", ["signer", "policy"])
def test_outside_its_regions_a_forget_without_authority_erases_nothing(flaw):
    scene = Scene()
    changes = {"author": scene.cora} if flaw == "signer" else {"epochs": (7,), "lease": 3}
    scene.offer(scene.forget(scene.target, residency=ELSEWHERE, **changes))
    scene.world.run(8)
    assert scene.has_body(scene.target)
    assert not scene.is_hidden(scene.target)


def test_outside_its_regions_a_forget_only_hides_while_the_node_may_lack_a_policy():
    scene = Scene()
    scene.node.peer.core.access.gate.is_behind = lambda now: True
    scene.offer(scene.forget(scene.target, residency=ELSEWHERE))
    scene.world.run(8)
    assert scene.is_hidden(scene.target)
    assert scene.has_body(scene.target)
