"""A node repairs the forks caused by a snapshot revert. Deliberate forks stay in quarantine."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hive.memory.deltas.bodies import (
    Content,
    LinkBody,
    body_for,
)
from hive.memory.deltas.delta import Kind
from hive.memory.proofs.fork import fork_proof
from hive.memory.proofs.withdrawal import SignedWithdrawal, Withdrawal
from hive.protocol import refusals
from hive.protocol.commands import Import
from hive.protocol.events import FrameReceived, SendFrame
from hive.protocol.recovery.branches import Branches, WantBranches
from hive.wire.clock import HLC_MAX
from simulations.peers.world.federation import START_US
from tests.protocol.peer_history import pen
from tests.protocol.recovery.helpers import NOTES, SALT, texts
from tests.support.protocol.peer_federation import EU, key


def test_both_branches_of_forked_logs_are_recovered_with_their_updates_links_and_forgets(cluster):
    _, early, late = cluster.remember("old", "forgotten before", "forgotten after")
    snapshot = cluster.snapshot()
    kept, gone = cluster.remember("trade", "mistake")
    cluster.forget(gone), cluster.forget(early), cluster.update(kept, "trade, amended")
    cluster.update(late, "a version of what is forgotten later")
    cluster.remember("private", agent=cluster.bob, namespace="acme/desk")
    cluster.revert(snapshot)
    new, regretted = cluster.remember("new", "regretted")
    cluster.forget(regretted), cluster.forget(late), cluster.update(new, "new, by bob", cluster.bob)
    cluster.update(new, "new, amended")
    cluster.write(Kind.LINK, LinkBody(SALT, "a", "knows", "b", "", 0, 0), new)
    cluster.remember("private too", agent=cluster.bob, namespace="acme/desk")
    cluster.connect()
    cluster.remember("later")
    cluster.assert_everywhere(
        *("old", "trade", "trade, amended", "private", "private too", "later"),
        *("new", "new, amended", "new, by bob", "a knows b"),
    )
    held = dict(texts(cluster.c))
    assert held["trade"].id == kept
    assert held["new, amended"].header.parents[0] == held["new"].id != new
    assert held["a knows b"].header.parents[0] == held["new"].id


def test_a_key_rewritten_after_a_revert_is_not_erased_by_a_forget_from_before_the_revert(cluster):
    def put(text, key, replaced=None):
        body = body_for(Content(text, key=key, supersedes=replaced), SALT)
        cluster.world.run(0.1)
        if replaced:
            return cluster.write(Kind.SUPERSEDE, body, replaced)
        return cluster.write(Kind.MEMORY, body)

    session, (plain,) = put("old session", "session"), cluster.remember("plain")
    snapshot = cluster.snapshot()
    cluster.forget(session), cluster.forget(plain)
    cluster.revert(snapshot)
    put("new session", "session", session)
    cluster.update(plain, "plain, amended")
    cluster.connect()
    cluster.assert_everywhere("new session")


def test_restarts_during_the_repair_and_further_reverts_duplicate_nothing(cluster):
    snapshot = cluster.snapshot()
    cluster.remember("before")
    cluster.revert(snapshot)
    cluster.remember("after")
    forked = cluster.snapshot()
    for tenths in range(1, 14, 2):
        cluster.connect(tenths / 10)
        cluster.revert(cluster.snapshot())
    cluster.connect()
    cluster.assert_everywhere("before", "after")
    cluster.revert(forked)
    cluster.remember("on the withdrawn branch")
    cluster.connect(30)
    cluster.revert(snapshot)
    cluster.remember("from the start")
    cluster.connect(30)
    cluster.assert_everywhere("before", "after", "on the withdrawn branch", "from the start")


def test_branches_longer_than_a_page_heal_after_each_has_reached_another_peer(cluster):
    world, snapshot = cluster.world, cluster.snapshot()
    older, younger = ([f"{name} {n}" for n in range(140)] for name in ("older", "younger"))
    world.partition([cluster.a, cluster.b], [cluster.c])
    cluster.remember(*older)
    world.run(2)
    cluster.revert(snapshot)
    world.heal()
    world.partition([cluster.a, cluster.c], [cluster.b])
    world.join_all(cluster.a, cluster.c)
    cluster.remember(*younger)
    world.run(5)
    assert len(texts(cluster.b)) == len(texts(cluster.c)) == 140
    cluster.revert(snapshot)  # so that only `c` has the younger branch
    cluster.connect(45)
    cluster.assert_everywhere(*older, *younger)


def rival(cluster, at_ms, **changes):
    """Another first delta of ann's log, made outside the node."""
    writer = cluster.federation.orgs["acme"].node("acme-a", EU)
    writer = replace(writer, id=cluster.a.peer.core.own.record)
    return pen(cluster.federation, cluster.ann, writer).write(
        "rival", namespace=NOTES, admitted_at_ms=at_ms, **changes
    )


def assert_stopped(cluster):
    request = cluster.world.remember(cluster.a, cluster.ann, "more")
    cluster.world.run(15)
    assert cluster.a.answers[request].refusal.reason is refusals.QUARANTINED
    for node in (cluster.a, cluster.b, cluster.c):
        assert len(node.peer.core.quarantine.proofs()) == 1
        assert not texts(node)


def test_a_fork_made_with_a_running_nodes_stolen_keys_is_proven_and_quarantined(cluster):
    """Threat (malicious author): Passing an equivocation off as a revert.
    Defence: A node heals a fork only if both deltas carry its admission receipt, and the one that
    it lacked is older than its process.
    """
    cluster.world.partition([cluster.a], [cluster.b, cluster.c])
    forged = rival(cluster, (START_US + cluster.world.now_us) // 1_000 - 1_000)
    cluster.world.ask(cluster.b, Import((forged.to_bytes(),)))
    cluster.remember("honest")
    cluster.connect()
    assert_stopped(cluster)
    cluster.revert(cluster.snapshot())  # a restart does not make it look like a revert
    cluster.connect()
    assert_stopped(cluster)


def test_a_fork_made_with_the_agents_key_alone_is_not_healed(cluster):
    """Threat (malicious author): Passing an equivocation off as a revert."""
    cluster.revert(cluster.snapshot())
    (id,) = cluster.remember("honest")
    forged = rival(cluster, START_US // 1_000 + 1_000, receipt_key=key("thief"))
    proof = fork_proof(forged, cluster.a.store.delta(id).delta)
    cluster.b.peer.healing.branches._page = lambda *_: Branches((forged.to_bytes(),), 0, b"", True)
    cluster.b.peer.core.quarantine.add(proof, 0, b"")
    cluster.connect()
    assert_stopped(cluster)


@pytest.mark.parametrize("flaw", [None, "signature", "other node", "forged proof"])
def test_only_the_writer_node_can_withdraw_a_branch_and_only_with_a_genuine_proof(cluster, flaw):
    """Threat (malicious author): Withdrawing another node's writes.
    Defence: A withdrawal needs the writer node's signature and a valid fork proof, and removes only
    what that proof excludes.
    """
    (id,) = cluster.remember("honest")
    author_key = key("thief") if flaw == "forged proof" else None
    forged = rival(cluster, START_US // 1_000 + 1_000, author_key=author_key)
    proof = fork_proof(forged, cluster.a.store.delta(id).delta)
    signer = cluster.c if flaw == "other node" else cluster.a
    body = Withdrawal(proof.to_bytes(), HLC_MAX, signer.peer.core.own.record)
    signature = key("thief" if flaw == "signature" else signer.name).sign(body.LABEL, body.id)
    frame = SignedWithdrawal(body.to_body(), signature).to_body()
    cluster.world.partition([cluster.a], [cluster.b, cluster.c])
    cluster.world._deliver(cluster.b, FrameReceived(cluster.c.peer.core.own.peer, frame))
    cluster.world.run(2)
    assert cluster.b.store.has(id) == cluster.c.store.has(id) == bool(flaw)


def test_cut_off_deltas_are_sent_only_to_the_node_that_wrote_them(cluster):
    snapshot = cluster.snapshot()
    cluster.remember("before")
    cluster.revert(snapshot)
    cluster.remember("after")
    cluster.connect()
    assert cluster.a.store.cut_offs(1)
    asked = FrameReceived(cluster.b.peer.core.own.peer, WantBranches(0, b"").to_body())
    effects = cluster.a.peer.handle(asked, cluster.world.now(cluster.a))
    (page,) = (Branches.from_body_untrusted(e.payload) for e in effects if type(e) is SendFrame)
    assert (page.envelopes, page.id) == ((), b"")
