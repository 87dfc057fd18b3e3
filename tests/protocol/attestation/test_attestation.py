"""Threshold revocations on full peers: forwarded, stored, and in force after a restart."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hive.protocol.commands import AdmitRecords, Authored, Declined
from hive.protocol.events import TrustNews
from hive.trust.envelope import Signed, sign_record
from hive.trust.records import IssuerRecord, RevocationRecord
from simulations.peers.world.federation import Federation
from tests.protocol.attestation.helpers import deputy, ended
from tests.support.protocol.peer_federation import EU, found, key
from tests.support.protocol.peer_world import Node, three


def ends(federation: Federation) -> dict[str, Signed[RevocationRecord]]:
    """Revocations that an organisation's offline keys or the root holders may sign, by kind."""
    bell = federation.orgs["bell"]
    org = bell.record.record.inception
    return {
        "org by holders": ended(federation, federation.root.id, org, "acme-root", "corp-root"),
        "org by keepers": ended(federation, bell.record.id, org, "bell-org"),
        "issuer": ended(federation, bell.record.id, bell.issuer.record.inception, "bell-org"),
        "agent": ended(
            federation, bell.record.id, bell.agent("bell-agent").record.inception, "bell-org"
        ),
        "node": ended(
            federation, bell.record.id, bell.node("bell-1", EU).record.inception, "bell-org"
        ),
    }


@pytest.mark.parametrize("what", ends(found("acme", "bell", "corp")))
def test_a_threshold_revocation_holds_on_every_peer_and_after_a_restart(what: str) -> None:
    world, federation, nodes, agents = three()
    request = world.remember(nodes[1], agents[1], "before")
    world.run(1)
    assert isinstance(nodes[1].answers[request], Authored)
    revocation = ends(federation)[what]
    world.ask(nodes[0], AdmitRecords((revocation.to_bytes(),)))
    world.run(60)
    request = world.remember(nodes[1], agents[1], "after")
    world.run(1)
    assert isinstance(nodes[1].answers[request], Declined)
    restarted = world.add("corp", "corp-1", store=nodes[2].store, boot=2, is_issuer=True)
    for node in (*nodes, restarted):
        assert node.peer.core.trust.signed(revocation.id) is not None
        # An expulsion takes nothing from the expelled organisation's own node.
        is_kept = what == "org by holders" and node is nodes[1]
        assert any(head.author == agents[1].record.inception for head in _heads(node)) == is_kept
    request = world.remember(nodes[0], agents[0], "the others go on")
    world.run(1)
    assert isinstance(nodes[0].answers[request], Authored)


def test_forwarding_the_last_statement_of_a_revoked_issuer_is_not_blamed() -> None:
    """A restarted node has the revocation but not the statement, which the others still have."""
    world, federation, nodes, _ = three()
    world.ask(nodes[0], AdmitRecords((ends(federation)["issuer"].to_bytes(),)))
    world.run(30)
    world.stop(nodes[2])
    restarted = world.add("corp", "corp-1", store=nodes[2].store, boot=2, is_issuer=True)
    world.join_all(nodes[0], restarted)
    world.run(2)
    told = [each.outcome for each in restarted.news if isinstance(each, TrustNews)]
    assert "signer_revoked" in told
    others = [node.peer.core.own.peer for node in nodes[:2]]
    assert [restarted.peer.core.budgets.health(other) for other in others] == [1_000, 1_000]


def _heads(node: Node):  # type: ignore[no-untyped-def]
    return [head for name in node.store.namespaces() for head in node.store.heads(name)]


def test_too_few_signers_or_strangers_revoke_nobody() -> None:
    world, federation, nodes, agents = three()
    bell, acme = federation.orgs["bell"], federation.orgs["acme"]
    org = bell.record.record.inception
    attacks = [
        ended(federation, federation.root.id, org, "acme-root"),
        ended(federation, acme.record.id, org, "acme-org"),
        ended(federation, bell.record.id, org, "acme-org"),
        ended(
            federation, federation.root.id, bell.issuer.record.inception, "acme-root", "corp-root"
        ),
    ]
    twin = replace(attacks[1].record, org=acme.record.record.inception)
    attacks.append(sign_record(twin, key("acme-org")))
    for attack in attacks:
        world.ask(nodes[0], AdmitRecords((attack.to_bytes(),)))
    world.run(20)
    trust = nodes[2].peer.core.trust
    chain = trust.chain_of(bell.issuer.id)
    assert chain is not None
    assert not trust.is_revoked(chain)
    assert [trust.signed(attack.id) is not None for attack in attacks] == [False] * 4 + [True]
    request = world.remember(nodes[1], agents[1], "still here")
    world.run(1)
    assert isinstance(nodes[1].answers[request], Authored)
    assert trust.records_of(IssuerRecord)


def test_what_a_node_revoked_stays_revoked_after_a_restart() -> None:
    """The node's record must be stored for its revocation, although nothing else needs it."""
    world, federation, nodes, _ = three()
    signer = deputy(federation.orgs["bell"], "bell-2")
    end = ended(federation, signer.id, bytes(32), "bell-2")
    world.ask(nodes[0], AdmitRecords((signer.to_bytes(), end.to_bytes())))
    world.run(30)
    assert nodes[2].peer.core.trust.signed(end.id) is not None
    restarted = world.add("corp", "corp-1", store=nodes[2].store, boot=2, is_issuer=True)
    assert restarted.peer.core.trust.signed(end.id) is not None
