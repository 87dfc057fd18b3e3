from __future__ import annotations

from dataclasses import replace

from hive.protocol.commands import AdmitRecords, Authored
from hive.protocol.config import PeerConfig
from hive.protocol.state.freshness import _Received
from hive.trust.envelope import parse_untrusted, sign_record
from hive.trust.records import FreshnessRecord
from hive.trust.verification.state import TrustConfig
from hive.wire import merkle
from hive.wire.clock import MonotonicUs, Now, WallUs
from hive.wire.ids import Inception
from simulations.peers.world.federation import Federation
from tests.protocol.attestation.helpers import deputy, ended
from tests.protocol.peer_history import history, observer, tell
from tests.support.protocol.peer_federation import found
from tests.support.protocol.peer_world import World, three


def test_revocation_lists_from_peers_do_not_evict_a_root_that_an_issuer_signed() -> None:
    told = history()
    world, node = observer(told.federation)
    tell(world, node, told.messages)
    freshness, trust = node.peer.core.freshness, node.peer.core.trust
    ids = trust.revocation_ids()
    assert len(ids) > 1
    stated = merkle.root(ids[:1])
    freshness._latest[Inception(bytes(32))] = _Received(1, 0, stated, MonotonicUs(0), 0, False)
    assert not freshness.cover(ids[:1])
    assert not freshness.lacks(stated)
    others = merkle.root(ids[1:])
    assert not freshness.cover(ids[1:])
    assert freshness.lacks(others)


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
