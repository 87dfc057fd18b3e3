"""Fork proofs from peers. A proof with unknown signers waits in a queue for its sender."""

from __future__ import annotations

from typing import Any

import pytest

from hive.memory.deltas.delta import Delta
from hive.memory.proofs.fork import ForkProof, fork_proof
from hive.protocol.attestation.fork_proofs import GREETING_MAX, WAITING_OF_PEER_MAX
from hive.protocol.commands import AdmitRecords, Import
from hive.protocol.events import FrameReceived, Store
from hive.protocol.machine import Verified, Verify
from hive.protocol.messages import Deltas, Forks, Records
from hive.trust.envelope import Signed
from hive.trust.records import AgentRecord
from simulations.peers.world.federation import FOUNDED_MS, Federation
from tests.protocol.peer_history import AT_MS, HOUR_MS, PEERS, log, observer, pen, tell
from tests.support.protocol.ingress_gate import Pen
from tests.support.protocol.peer_federation import EU, found, key
from tests.support.protocol.peer_world import three
from tests.support.trust.rotations import rotate_agent


def forked(count: int) -> tuple[Federation, Signed[AgentRecord], list[ForkProof]]:
    """An agent that forked `count` of its logs at their first delta."""
    federation = found("acme", "bell", threshold=1)
    acme = federation.orgs["acme"]
    agent = acme.agent("erin", not_before_ms=AT_MS - HOUR_MS)
    hostile = pen(federation, agent, acme.node("acme-1", EU, AT_MS - HOUR_MS))
    proofs = []
    for number in range(count):
        space = f"acme/notes-{number}"
        one, other = (log(hostile, text, namespace=space)[0] for text in ("yes", "no"))
        proofs.append(fork_proof(one, other))
    return federation, agent, proofs


def told(*proofs: ForkProof) -> list[Forks]:
    return [
        Forks(tuple(proof.to_bytes() for proof in proofs[first : first + GREETING_MAX]))
        for first in range(0, len(proofs), GREETING_MAX)
    ]


def test_a_proof_that_arrives_before_its_signers_record_waits_for_it() -> None:
    federation, agent, proofs = forked(1)
    world, node = observer(federation)
    tell(world, node, told(*proofs))
    assert not node.store.forks()
    tell(world, node, [Records((agent.to_bytes(),))], sender=PEERS[1])
    assert [kept.id for kept in node.store.forks()] == [proofs[0].id]


def test_a_flood_of_proofs_with_unknown_signers_evicts_only_that_senders_proofs() -> None:
    federation, agent, proofs = forked(2 + WAITING_OF_PEER_MAX)
    world, node = observer(federation)
    tell(world, node, told(proofs[0]), sender=PEERS[1])
    tell(world, node, told(*proofs[1:]), sender=PEERS[0])
    tell(world, node, [Records((agent.to_bytes(),))])
    kept = {fork.id for fork in node.store.forks()}
    assert kept == {proof.id for proof in (proofs[0], *proofs[2:])}


def test_a_fork_of_an_absent_log_does_not_invalidate_other_namespaces() -> None:
    """Otherwise thousands of cheap proofs would make a peer reread its whole store."""
    federation, agent, proofs = forked(1)
    world, node = observer(federation)
    writer = federation.orgs["acme"].node("acme-1", EU, AT_MS - HOUR_MS)
    held = log(pen(federation, agent, writer), "held", namespace="acme/other")
    records = [Records((signed.to_bytes(),)) for signed in (agent, writer)]
    tell(world, node, [*records, Deltas((held[0].to_bytes(),))])
    assert node.store.namespaces() == ("acme/other",)
    peer, now = node.peer, world.now(node)
    (verify,) = peer.handle(FrameReceived(PEERS[0], told(*proofs)[0].to_body()), now)
    assert isinstance(verify, Verify)
    (store, *_) = peer.handle(Verified(verify.token, (True, True)), now)
    assert isinstance(store, Store)
    changed = [change for _, changes in peer.write_queue.settled(store.token) for change in changes]
    assert changed == [(proofs[0].first.header.namespace, None)]


@pytest.mark.parametrize(
    ("length", "common", "new_length"), [(1, 0, 1), (3, 0, 1), (3, 1, 2), (3, 1, 4), (2, 0, 3)]
)
def test_at_one_log_position_the_newer_keys_delta_wins_even_without_a_seal(
    length: int, common: int, new_length: int
) -> None:
    """Otherwise a withheld seal or a stolen old key would keep replicas different for ever."""
    world, federation, nodes, _ = three()
    bell = federation.orgs["bell"]
    former, writer = bell.agent("mallory"), bell.node("bell-9", EU)
    now_ms = FOUNDED_MS + 21_000
    later = rotate_agent(
        bell.issuer,
        bell.issuer_key,
        former,
        revealed=key("mallory-next"),
        next_digest=key("mallory-third").public.digest,
        seal=(),
        now_ms=now_ms,
    ).record
    old_pen = Pen(federation, former, writer, key("mallory"), key("bell-9"))
    new_pen = Pen(federation, later, writer, key("mallory-next"), key("bell-9"))
    place: dict[str, Any] = {"namespace": "commons/notes", "admitted_at_ms": now_ms + 100}
    agreed: list[Delta] = []
    for number in range(length):
        after = agreed[-1] if agreed else None
        agreed.append(old_pen.write(f"I agreed {number}", after=after, **place))
    refused = agreed[:common]
    for number in range(new_length):
        after = refused[-1] if refused else None
        refused.append(new_pen.write(f"I refused {number}", after=after, **place))
    records = AdmitRecords(tuple(signed.to_bytes() for signed in (former, writer, later)))
    for node in nodes:
        world.ask(node, records)
    world.run(1)
    world.ask(nodes[0], Import(tuple(delta.to_bytes() for delta in agreed)))
    world.ask(nodes[2], Import(tuple(delta.to_bytes() for delta in refused)))
    world.run(60)
    for node in nodes:
        assert all(node.store.delta(delta.id) for delta in refused)
        assert not any(node.store.delta(delta.id) for delta in agreed[common:])
        assert not node.store.forks()
    assert len(dict.fromkeys(world.digests())) == 1
