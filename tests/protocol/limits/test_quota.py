"""Storage quotas: counted per organisation, fair when the store fills, and kept over a restart."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hive.memory.deltas.log import State
from hive.protocol.commands import Authored, Declined
from hive.protocol.config import PeerConfig
from hive.protocol.events import RefusedNews
from hive.protocol.limits.quota import QuotaConfig, StorageQuotas, size_of
from hive.protocol.messages import Deltas, Records
from hive.wire.clock import HLC_MAX, Hlc
from hive.wire.ids import DeltaId
from tests.protocol.limits.helpers import alone, written
from tests.protocol.peer_history import (
    AT_MS,
    COMMONS,
    HOUR_MS,
    PEERS,
    log,
    observer,
    pen,
    revoked,
    tell,
)
from tests.support.protocol.builders import make_storage_quotas
from tests.support.protocol.peer_federation import EU, found
from tests.support.protocol.peer_world import World


def test_a_namespace_limits_the_bytes_of_one_organisation() -> None:
    world, node, agent = alone(QuotaConfig(namespace_bytes_max=10_000))
    outcomes = written(world, node, agent, 12)
    assert outcomes[:5] == [""] * 5
    assert outcomes[-1] == "over_quota"


def test_a_forget_is_accepted_over_quota_and_frees_space() -> None:
    world, node, agent = alone(QuotaConfig(namespace_bytes_max=10_000))
    written(world, node, agent, 12)
    (head,) = node.store.heads("commons/notes")
    targets = [held.delta.id for held in node.store.chain_slice(head.chain, 1, 100)]
    request = world.forget(node, agent, *targets)
    world.run(2)
    assert isinstance(node.answers[request], Authored)
    assert written(world, node, agent, 1) == [""]


def test_forgets_cannot_fill_a_store() -> None:
    world, node, agent = alone(QuotaConfig(namespace_bytes_max=10_000))
    for number in range(12):
        world.forget(node, agent, *(DeltaId(bytes([number, n]) * 16) for n in range(8)))
        world.run(2)
    ((_, count),) = node.peer.core.quotas.totals()
    assert 5_000 < count.bytes_count == count.forget_bytes <= 10_000
    assert len(node.store.summaries("commons/notes", Hlc(0), Hlc(HLC_MAX), 99)) < 12
    assert written(world, node, agent, 1) == [""], "the share for memories is untouched"


def test_usage_is_the_same_after_a_restart() -> None:
    world, node, agent = alone(QuotaConfig(snapshot_every_count=4))
    written(world, node, agent, 10)
    shares = node.peer.core.quotas
    before = [(org, vars_of(count)) for org, count in shares.totals()]
    assert node.store.meta("shares") is not None
    again = make_storage_quotas(QuotaConfig(), node.peer.core.trust.org_of)
    again.recover(node.store)
    assert [(org, vars_of(count)) for org, count in again.totals()] == before
    afresh = make_storage_quotas(QuotaConfig(), node.peer.core.trust.org_of)
    node.store._meta.clear()
    afresh.recover(node.store)
    assert [(org, vars_of(count)) for org, count in afresh.totals()] == before


def test_a_start_that_recounts_many_rows_saves_a_checkpoint() -> None:
    world, node, agent = alone(QuotaConfig())
    written(world, node, agent, 10)
    quotas = make_storage_quotas(QuotaConfig(snapshot_every_count=4), node.peer.core.trust.org_of)
    quotas.load(node.store)
    writes = quotas.snapshot(node.store)
    assert writes
    node.store.apply(writes)
    quotas.load(node.store)
    assert not quotas.snapshot(node.store)


def test_freed_space_stays_free_after_a_restart() -> None:
    """The forgotten deltas lie before the row of the last quota checkpoint."""
    world, node, agent = alone(QuotaConfig(snapshot_every_count=10))
    written(world, node, agent, 10)
    (head,) = node.store.heads("commons/notes")
    for targets in (
        node.store.chain_slice(head.chain, 1, 3),
        node.store.chain_slice(head.chain, 4, 3),
    ):
        world.forget(node, agent, *(held.delta.id for held in targets))
        world.run(3)
        again = make_storage_quotas(QuotaConfig(), node.peer.core.trust.org_of)
        again.recover(node.store)
        before = [(org, vars_of(count)) for org, count in node.peer.core.quotas.totals()]
        assert [(org, vars_of(count)) for org, count in again.totals()] == before


def test_late_bodies_and_truncated_logs_are_counted_once_after_a_restart() -> None:
    federation = found("acme", "bell", threshold=1)
    acme = federation.orgs["acme"]
    agent = acme.agent("ann", not_before_ms=AT_MS - HOUR_MS)
    writer = acme.node("acme-1", EU, AT_MS - HOUR_MS)
    deltas = log(pen(federation, agent, writer), *(f"{n:04}".ljust(8_000, "x") for n in range(9)))
    config = PeerConfig(quota=QuotaConfig(snapshot_every_count=9))
    world, node = observer(federation, config=config)
    tell(world, node, [Records((signed.to_bytes(),)) for signed in (agent, writer)])
    tell(world, node, [Deltas((replace(delta, body=b"").to_bytes(),)) for delta in deltas])
    world.run(3)
    assert node.store.meta("shares") is not None
    for message in (Deltas((deltas[0].to_bytes(),)), Records((revoked(acme, agent).to_bytes(),))):
        tell(world, node, [message])
        again = make_storage_quotas(QuotaConfig(), node.peer.core.trust.org_of)
        again.recover(node.store)
        assert again.totals() == node.peer.core.quotas.totals()
    assert node.peer.core.quotas.totals()[0][1].bytes_count == 0


def test_an_emptied_namespace_does_not_count_against_the_quota() -> None:
    """Otherwise a stolen and revoked key would block its organisation's new namespaces for ever."""
    federation = found("acme", "bell", threshold=1)
    acme = federation.orgs["acme"]
    ann, eve = (acme.agent(name, not_before_ms=AT_MS - HOUR_MS) for name in ("ann", "eve"))
    writer = acme.node("acme-1", EU, AT_MS - HOUR_MS)
    thief, author = pen(federation, eve, writer), pen(federation, ann, writer)
    config = PeerConfig(quota=QuotaConfig(org_namespaces_max=3))
    world, node = observer(federation, config=config)
    tell(world, node, [Records((signed.to_bytes(),)) for signed in (ann, eve, writer)])
    names = [f"acme/n{number}" for number in range(3)]
    junk = [thief.write("junk", namespace=name, admitted_at_ms=AT_MS) for name in names]
    tell(world, node, [Deltas((delta.to_bytes(),)) for delta in junk])
    assert node.store.namespaces() == tuple(names)
    tell(world, node, [Records((revoked(acme, eve).to_bytes(),))])
    good = author.write("good", namespace="acme/notes", admitted_at_ms=AT_MS)
    tell(world, node, [Deltas((good.to_bytes(),))])
    assert node.store.namespaces() == ("acme/notes",)


def test_failed_writes_cause_one_recount_and_not_one_each(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """A full store fails every write, and would otherwise do nothing but recount."""
    federation = found("acme", "bell", threshold=1)
    acme = federation.orgs["acme"]
    agent = acme.agent("ann", not_before_ms=AT_MS - HOUR_MS)
    writer = acme.node("acme-1", EU, AT_MS - HOUR_MS)
    first, *others = log(pen(federation, agent, writer), *(f"{n:04}" for n in range(40)))
    world, node = observer(federation)
    tell(world, node, [Records((signed.to_bytes(),)) for signed in (agent, writer)])
    tell(world, node, [Deltas((first.to_bytes(),))])
    count, shares = list[int](), node.peer.core.quotas
    recover = shares.recover
    monkeypatch.setattr(
        StorageQuotas, "recover", lambda self, reader: (count.append(1), recover(reader))
    )
    node.store_fails = True
    for _ in range(10):
        tell(world, node, [Deltas((delta.to_bytes(),)) for delta in others])
    node.store_fails = False
    world.run(3)
    assert len(count) == 1
    assert shares.totals()[0][1].bytes_count == size_of(first)


@pytest.mark.parametrize("order", ["at once", "forget first", "target first"])
def test_forgotten_bodies_take_no_space_in_any_order_of_arrival(order: str) -> None:
    federation = found("acme", "bell", threshold=1)
    acme = federation.orgs["acme"]
    ann, bob = (acme.agent(name, not_before_ms=AT_MS - HOUR_MS) for name in ("ann", "bob"))
    writer = acme.node("acme-1", EU, AT_MS - HOUR_MS)
    (target,) = log(pen(federation, ann, writer), "x" * 8_000)
    forget = pen(federation, bob, writer).forget(target.id, admitted_at_ms=AT_MS)
    world, node = observer(federation)
    tell(world, node, [Records((signed.to_bytes(),)) for signed in (ann, bob, writer)])
    both = (forget, target) if order == "forget first" else (target, forget)
    messages = [Deltas((delta.to_bytes(),)) for delta in both]
    if order == "at once":
        messages = [Deltas(tuple(delta.to_bytes() for delta in both))]
    tell(world, node, messages)
    held = node.store.delta(target.id)
    assert held is not None
    assert held.state is State.FORGOTTEN
    ((_, count),) = node.peer.core.quotas.totals()
    assert count.bytes_count == size_of(forget) + size_of(replace(target, body=b""))


def vars_of(count: object) -> tuple[int, ...]:
    return tuple(
        getattr(count, name) for name in ("bytes_count", "forget_bytes", "logs", "entities")
    )


def test_the_quota_applies_to_deltas_from_a_peer_without_blaming_it() -> None:
    federation = found("acme", "bell", threshold=1)
    world = World(federation)
    agent = federation.orgs["acme"].agent("ann")
    writer = world.add("acme", "one", agents=(agent,), is_issuer=True)
    small = PeerConfig(quota=QuotaConfig(namespace_bytes_max=10_000))
    reader = world.add("bell", "two", config=small)
    world.join_all(writer, reader)
    world.run(5)
    written(world, writer, agent, 12)
    world.run(5)
    assert len(writer.store.summaries("commons/notes", 0, 2**63, 100)) == 12  # type: ignore[arg-type]
    held = reader.store.summaries("commons/notes", 0, 2**63, 100)  # type: ignore[arg-type]
    assert 4 <= len(held) < 12
    assert reader.peer.core.budgets.health(writer.peer.core.own.peer) == 1_000


def test_forwarding_a_node_beyond_its_orgs_cap_is_not_blamed(monkeypatch):
    monkeypatch.setattr("hive.trust.verification.checks.node_cap", lambda quota: quota)
    federation = found("acme", "bell", "corp", threshold=1, node_quota=1)
    world = World(federation)
    acme, corp = world.add("acme", "acme-1"), world.add("corp", "corp-1", is_issuer=True)
    agent = federation.orgs["bell"].agent("bell-agent")
    known, unknown = world.add("bell", "bell-1"), world.add("bell", "bell-2", agents=(agent,))
    world.partition((known,), (corp, unknown))
    world.partition((unknown,), (acme,))
    world.join_all(acme, corp, known)
    world.join_all(corp, unknown)
    world.run(10)
    for number in range(40):
        world.remember(unknown, agent, f"note {number}")
        world.run(0.1)
    told = {each.refusal.reason.code: None for each in acme.news if isinstance(each, RefusedNews)}
    assert list(told) == ["chain_unknown"]
    assert acme.peer.core.budgets.health(corp.peer.core.own.peer) == 1_000


def test_the_quota_applies_to_bodies_that_follow_their_headers() -> None:
    federation = found("acme", "bell", threshold=1)
    acme = federation.orgs["acme"]
    agent = acme.agent("ann", not_before_ms=AT_MS - HOUR_MS)
    writer = acme.node("acme-1", EU, AT_MS - HOUR_MS)
    deltas = log(pen(federation, agent, writer), *(f"{n:04}".ljust(8_000, "x") for n in range(12)))
    small = PeerConfig(quota=QuotaConfig(namespace_bytes_max=30_000))
    world, node = observer(federation, config=small)
    tell(world, node, [Records((signed.to_bytes(),)) for signed in (agent, writer)])
    tell(world, node, [Deltas((replace(delta, body=b"").to_bytes(),)) for delta in deltas])
    assert len(node.store.missing_bodies(99)) == 12, "headers are small"
    tell(world, node, [Deltas((delta.to_bytes(),)) for delta in deltas])
    held = [node.store.delta(delta.id) for delta in deltas]
    assert 8_000 <= sum(len(each.delta.body) for each in held if each) <= 30_000
    refused = [each.refusal.reason.code for each in node.news if isinstance(each, RefusedNews)]
    assert "over_quota" in refused
    assert node.peer.core.budgets.health(PEERS[0]) == 1_000


def test_the_quota_applies_to_void_deltas_that_become_live() -> None:
    """Otherwise a node could sign two receipts, the first of which makes the delta void."""
    federation = found("acme", "bell", threshold=1)
    acme = federation.orgs["acme"]
    agent = acme.agent("ann", not_before_ms=AT_MS - HOUR_MS)
    writer = acme.node("acme-1", EU, AT_MS - HOUR_MS)
    ann, last, voids, deltas = pen(federation, agent, writer), None, [], []
    for number in range(12):
        text = f"{number:04}".ljust(8_000, "x")
        void = ann.write(text, after=last, admitted_at_ms=AT_MS, receipt_changes={"epochs": (1, 2)})
        last = ann.write(text, after=last, admitted_at_ms=AT_MS)
        voids.append(replace(void, body=b""))
        deltas.append(last)
    config = PeerConfig(quota=QuotaConfig(namespace_bytes_max=30_000, snapshot_every_count=12))
    world, node = observer(federation, config=config)
    tell(world, node, [Records((signed.to_bytes(),)) for signed in (agent, writer)])
    tell(world, node, [Deltas((delta.to_bytes(),)) for delta in voids])
    world.run(2)
    tell(world, node, [Deltas((delta.to_bytes(),)) for delta in deltas])
    held = [each for delta in deltas if (each := node.store.delta(delta.id))]
    assert len(held) == 12
    assert 8_000 <= sum(len(each.delta.body) for each in held) <= 30_000
    ((_, count),) = node.peer.core.quotas.totals()
    assert count.bytes_count == sum(size_of(each.delta) for each in held)
    again = make_storage_quotas(QuotaConfig(), node.peer.core.trust.org_of)
    again.recover(node.store)
    assert again.totals() == node.peer.core.quotas.totals()


def test_a_body_that_is_sent_many_times_at_once_is_counted_once() -> None:
    """Otherwise any peer could use up the quota of an author's organisation."""
    federation = found("acme", "bell", threshold=1)
    acme = federation.orgs["acme"]
    agent = acme.agent("ann", not_before_ms=AT_MS - HOUR_MS)
    writer = acme.node("acme-1", EU, AT_MS - HOUR_MS)
    (delta,) = log(pen(federation, agent, writer), "x" * 8_000)
    world, node = observer(federation)
    tell(world, node, [Records((signed.to_bytes(),)) for signed in (agent, writer)])
    tell(world, node, [Deltas((replace(delta, body=b"").to_bytes(),))])
    tell(world, node, [Deltas((delta.to_bytes(),) * 50)])
    held = node.store.delta(delta.id)
    assert held is not None
    assert held.delta.body == delta.body
    ((_, count),) = node.peer.core.quotas.totals()
    assert count.bytes_count == size_of(delta)


def test_a_memory_that_is_forgotten_many_times_at_once_is_refunded_once() -> None:
    """Otherwise an organisation could exceed its quota by forgetting one memory repeatedly."""
    federation = found("acme", "bell", threshold=1)
    acme = federation.orgs["acme"]
    agent = acme.agent("ann", not_before_ms=AT_MS - HOUR_MS)
    writer = acme.node("acme-1", EU, AT_MS - HOUR_MS)
    ann = pen(federation, agent, writer)
    deltas = log(ann, *(f"{n:04}".ljust(8_000, "x") for n in range(5)))
    forgets = [ann.forget(*[deltas[0].id] * 9, after=deltas[-1], admitted_at_ms=AT_MS)]
    forgets.append(ann.forget(deltas[0].id, after=forgets[0], admitted_at_ms=AT_MS))
    world, node = observer(federation)
    tell(world, node, [Records((signed.to_bytes(),)) for signed in (agent, writer)])
    tell(world, node, [Deltas(tuple(delta.to_bytes() for delta in deltas))])
    tell(world, node, [Deltas(tuple(delta.to_bytes() for delta in forgets))])
    ((_, count),) = node.peer.core.quotas.totals()
    assert count.bytes_count == sum(map(size_of, (*deltas, *forgets))) - len(deltas[0].body)


def test_a_log_that_is_truncated_twice_at_once_is_refunded_once() -> None:
    federation = found("acme", "bell", threshold=1)
    acme = federation.orgs["acme"]
    ann, eve = (acme.agent(name, not_before_ms=AT_MS - HOUR_MS) for name in ("ann", "eve"))
    writer = acme.node("acme-1", EU, AT_MS - HOUR_MS)
    kept, cut = (
        log(pen(federation, agent, writer), *(f"{n:04}".ljust(8_000, "x") for n in range(3)))
        for agent in (ann, eve)
    )
    world, node = observer(federation)
    tell(world, node, [Records((signed.to_bytes(),)) for signed in (ann, eve, writer)])
    tell(world, node, [Deltas(tuple(delta.to_bytes() for delta in (*kept, *cut)))])
    ends = (revoked(acme, eve).to_bytes(), revoked(acme, eve, cut[0]).to_bytes())
    tell(world, node, [Records(ends)])
    assert node.store.delta(cut[0].id) is None
    ((_, count),) = node.peer.core.quotas.totals()
    assert (count.bytes_count, count.logs) == (sum(map(size_of, kept)), 1)


def test_deltas_that_are_cut_off_before_they_are_durable_are_refunded() -> None:
    """One frame has a log and its fork, so the disk has nothing yet from which to refund."""
    federation = found("acme", "bell", threshold=1)
    acme = federation.orgs["acme"]
    agent = acme.agent("eve", not_before_ms=AT_MS - HOUR_MS)
    writer = acme.node("acme-1", EU, AT_MS - HOUR_MS)
    eve = pen(federation, agent, writer)
    deltas = log(eve, *(f"{n:04}".ljust(8_000, "x") for n in range(5)))
    rival = log(eve, "another third", after=deltas[1])
    world, node = observer(federation)
    tell(world, node, [Records((signed.to_bytes(),)) for signed in (agent, writer)])
    tell(world, node, [Deltas(tuple(delta.to_bytes() for delta in (*deltas, *rival)))])
    world.run(3)
    ((_, count),) = node.peer.core.quotas.totals()
    assert count.bytes_count == sum(map(size_of, deltas[:2]))


@pytest.mark.parametrize("is_one_frame", [False, True])
def test_a_namespace_limits_the_logs_of_one_organisation(is_one_frame: bool) -> None:
    """Existing logs continue. Other namespaces and organisations are counted separately."""
    federation = found("acme", "bell", threshold=1)
    config = PeerConfig(quota=QuotaConfig(namespace_logs_max=2))
    world, node = observer(federation, config=config)
    pens = []
    for org, name in (("acme", "ann"), ("acme", "bob"), ("acme", "eve"), ("bell", "joe")):
        agent = federation.orgs[org].agent(name, not_before_ms=AT_MS - HOUR_MS)
        writer = federation.orgs[org].node(f"{org}-1", EU, AT_MS - HOUR_MS)
        tell(world, node, [Records((agent.to_bytes(), writer.to_bytes()))])
        pens.append(pen(federation, agent, writer))
    deltas = [log(each, "first", namespace=COMMONS)[0] for each in pens]
    deltas += log(pens[0], "second", after=deltas[0], namespace=COMMONS) + log(pens[2], "elsewhere")
    sent = tuple(delta.to_bytes() for delta in deltas)
    tell(world, node, [Deltas(sent)] if is_one_frame else [Deltas((each,)) for each in sent])
    assert [delta for delta in deltas if node.store.delta(delta.id) is None] == [deltas[2]]
    (refusal,) = (each.refusal for each in node.news if isinstance(each, RefusedNews))
    assert (refusal.reason.code, refusal.detail) == (
        "over_quota",
        f"2 logs in {COMMONS} (quota_namespace_logs_max)",
    )
    assert node.peer.core.budgets.health(PEERS[0]) == 1_000


def test_local_agents_that_start_at_once_get_no_more_logs_than_the_quota() -> None:
    world = World(found("acme", "bell", threshold=1))
    agents = [world.federation.orgs["acme"].agent(name) for name in ("ann", "bob", "eve")]
    config = PeerConfig(quota=QuotaConfig(namespace_logs_max=2))
    node = world.add("acme", "one", agents=agents, is_issuer=True, config=config)
    world.run(2)
    for agent in agents:
        world.remember(node, agent, "first")
    world.run(2)
    (declined,) = (each for each in node.answers.values() if isinstance(each, Declined))
    assert declined.refusal.detail == f"2 logs in {COMMONS} (quota_namespace_logs_max)"
    assert len(node.store.heads(COMMONS)) == 2
