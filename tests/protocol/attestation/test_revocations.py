"""Threshold revocations on full peers: forwarded, stored, and in force after a restart."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hive.protocol.commands import AdmitRecords, Authored, Declined
from hive.protocol.config import PeerConfig
from hive.protocol.events import TrustNews
from hive.trust.envelope import Signed, parse_untrusted, sign_record
from hive.trust.identity.issuing import issue_node
from hive.trust.records import FreshnessRecord, IssuerRecord, NodeRecord, RevocationRecord
from hive.trust.revocation import COMPROMISED, make_revocation
from hive.trust.verification.state import TrustConfig
from hive.wire import merkle
from hive.wire.clock import MonotonicUs, Now, WallUs
from hive.wire.ids import FederationId, Inception, RecordId
from simulations.peers.world.federation import FOUNDED_MS, Federation, Org
from tests.support.protocol.peer_federation import EU, found, key
from tests.support.protocol.peer_world import Node, World, three


def ended(
    federation: Federation, signer: RecordId, subject: bytes, *names: str
) -> Signed[RevocationRecord]:
    """A revocation of bell, or of one of its records, signed with these keys."""
    return sign_record(
        make_revocation(
            federation=FederationId(federation.id),
            org=Inception(federation.orgs["bell"].record.record.inception),
            signer_record=signer,
            subject=Inception(subject),
            generation=0,
            reason=COMPROMISED,
            at_ms=FOUNDED_MS + 5_000,
        ),
        *(key(name) for name in names),
    )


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


def ends_of_nobody(federation: Federation, count: int) -> list[bytes]:
    """Revocations of made-up subjects, validly signed by bell's issuer."""
    bell = federation.orgs["bell"]
    subjects = (bytes((number,)) * 32 for number in range(count))
    records = (ended(federation, bell.issuer.id, subject) for subject in subjects)
    return [sign_record(each.record, bell.issuer_key).to_bytes() for each in records]


def test_one_org_exceeding_its_revocation_limit_does_not_stop_other_orgs_writes() -> None:
    """Threat (hostile organisation): Stopping writes with mass revocations.
    Defence: Revocations beyond its share do not affect freshness.
    """
    federation = found("acme", "bell", "corp")
    world = World(federation)
    config = PeerConfig(trust=TrustConfig(revocation_count_max=8))
    agents = [federation.orgs[org].agent(f"{org}-agent") for org in federation.orgs]
    nodes = [
        world.add(org, f"{org}-1", agents=(agent,), is_issuer=True, config=config)
        for org, agent in zip(federation.orgs, agents, strict=True)
    ]
    world.join_all(*nodes)
    world.run(15)
    ends = ends_of_nobody(federation, 8)  # an issuer may use half of its org's limit
    world.ask(nodes[0], AdmitRecords(tuple(ends[:4])))
    world.ask(nodes[2], AdmitRecords(tuple(ends[4:])))
    world.run(60)
    held = {node.peer.core.trust.revocation_root(): None for node in nodes}
    assert len(held) > 1
    for node, agent in zip(nodes, agents, strict=True):
        request = world.remember(node, agent, "still here")
        world.run(1)
        assert isinstance(node.answers[request], Authored)


def test_a_steady_stream_of_revocations_does_not_stop_writes() -> None:
    """Each statement arrives after further revocations, so no node's current root matches it."""
    world, federation, nodes, _ = three()
    agent = federation.orgs["acme"].agent("writer")
    ordinary = world.add("acme", "acme-2", agents=(agent,))
    world.join_all(nodes[0], ordinary)
    world.run(10)
    signer = federation.orgs["bell"]
    for number in range(500):
        record = ended(federation, signer.issuer.id, number.to_bytes(32)).record
        world.ask(nodes[1], AdmitRecords((sign_record(record, signer.issuer_key).to_bytes(),)))
        world.run(0.1)
    request = world.remember(ordinary, agent, "still here")
    world.run(1)
    assert ordinary.peer.core.trust.revocation_index == 500
    assert isinstance(ordinary.answers[request], Authored)


def test_only_the_first_revocations_match_an_earlier_root() -> None:
    world, federation, nodes, _ = three()
    envelopes = ends_of_nobody(federation, 4)
    ids = [parse_untrusted(envelope).id for envelope in envelopes]
    world.ask(nodes[0], AdmitRecords(tuple(envelopes[:3])))
    world.run(1)
    trust = nodes[0].peer.core.trust
    assert trust.revocation_root_at(2) == merkle.root(sorted(ids[:2]))
    assert trust.revocation_root_at(4) == merkle.root(sorted(ids[:3]))


def test_many_revocation_roots_from_one_issuer_displace_none_of_another() -> None:
    world, federation, nodes, _ = three()
    world.ask(nodes[0], AdmitRecords(tuple(ends_of_nobody(federation, 100))))
    world.run(1)
    core = nodes[0].peer.core
    ids, heard = core.trust.revocation_ids(), core.freshness._latest
    honest, hostile = list(heard)[:2]
    heard[honest].root = merkle.root(ids[:2])
    core.freshness.cover(ids[:2])
    for each in ids:
        heard[hostile].root = merkle.root((each,))
        core.freshness.cover((each,))
    assert not core.freshness.lacks(heard[honest].root)


def test_a_revocation_by_a_node_beyond_its_orgs_cap_does_not_stop_other_orgs_writes(monkeypatch):
    monkeypatch.setattr("hive.trust.verification.checks.node_cap", lambda quota: quota)
    federation = found("acme", "bell", "corp", node_quota=1)
    world, bell = World(federation), federation.orgs["bell"]
    agents = [federation.orgs[org].agent(f"{org}-agent") for org in ("acme", "corp")]
    acme = world.add("acme", "acme-1", agents=agents[:1], is_issuer=True)
    corp = world.add("corp", "corp-1", agents=agents[1:], is_issuer=True)
    world.join_all(acme, corp)
    world.run(15)
    one, other = (deputy(bell, name) for name in ("bell-1", "bell-2"))
    end = ended(federation, other.id, bytes(32), "bell-2").to_bytes()
    world.ask(acme, AdmitRecords((one.to_bytes(),)))
    world.ask(corp, AdmitRecords((other.to_bytes(), end)))
    world.run(60)
    assert (acme.peer.core.trust.revocation_index, corp.peer.core.trust.revocation_index) == (0, 1)
    for node, agent in zip((acme, corp), agents, strict=True):
        request = world.remember(node, agent, "still here")
        world.run(1)
        assert isinstance(node.answers[request], Authored)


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


def deputy(org: Org, name: str) -> Signed[NodeRecord]:
    """A node that may issue agents, and so revoke them."""
    return issue_node(
        org.issuer,
        org.issuer_key,
        name=name,
        key=key(name).public,
        datagram_key=org.datagram_key(name).public,
        next_key_digest=key(f"{name}-next").public.digest,
        place=EU,
        custody_class="memory",
        capabilities=org.issuer.record.capabilities,
        not_before_ms=FOUNDED_MS,
    )


def test_a_revocation_in_transit_stops_no_writes() -> None:
    """The new freshness statement arrives before the revocation; the previous one still counts."""
    world, _, nodes, _ = three()
    node = nodes[0]
    core, now = node.peer.core, world.now(node)
    for signed in core.trust.records_of(FreshnessRecord):
        assert isinstance(signed.record, FreshnessRecord)
        newer = replace(signed.record, index=signed.record.index + 1, revocation_root=b"r" * 32)
        assert core.freshness.hear(replace(signed, record=newer), now)  # type: ignore[arg-type]
    assert core.freshness.is_fresh(now)
    limit_us = core.freshness.config.age_us_max
    later = Now(MonotonicUs(now.monotonic_us + limit_us), WallUs(now.wall_us + limit_us))
    assert not core.freshness.is_fresh(later)
