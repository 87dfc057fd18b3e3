from __future__ import annotations

from hive.trust.envelope import Signed
from hive.trust.identity.issuing import issue_agent, renew_agent, renew_node
from hive.trust.records import DAY_MS, AgentRecord
from hive.trust.verdicts import Admitted, Reason
from hive.trust.verification.state import TrustConfig
from hive.wire.ids import Inception
from tests.support.trust.trust_changes import FED, bell, changed, revocation
from tests.support.trust.trust_federation import (
    NOW_MS,
    admitted,
    key,
    node_named,
    org_signers,
    refused,
    root_signers,
)


def test_eviction_drops_only_expired_leaves_without_dependants() -> None:
    state = FED.state(config=TrustConfig(leaf_count_max=3))
    extra = changed(FED.agent, key("node"), name="extra")
    assert refused(state, extra).reason is Reason.FULL
    later = NOW_MS + 2 * DAY_MS
    admitted(state, extra, later)
    assert state.signed(FED.session.id) is None
    assert state.signed(FED.node.id) is not None


def test_lookup_by_key_returns_only_the_records_in_memory() -> None:
    state = FED.state(config=TrustConfig(leaf_count_max=3))
    agent, org = FED.agent.record.key, FED.org.record.inception
    records = [changed(FED.agent, key("node"), name=f"day {day}") for day in range(2, 7)]
    for day, record in enumerate(records, 2):
        admitted(state, record, NOW_MS + 2 * day * DAY_MS)
        kept = [each for each in (FED.agent, *records) if state.signed(each.id)]
        assert {each.id for each in state.members_of(agent, org)} == {each.id for each in kept}
    assert len(kept) < len(records)
    assert state.members_of(agent, b"elsewhere") == ()


def agent_of(name: str, not_before_ms: int) -> Signed[AgentRecord]:
    """An agent that the issuer of the federation signed."""
    return issue_agent(
        FED.issuer,
        key("issuer"),
        name=name,
        key=key(name).public,
        next_key_digest=key(f"{name}-next").public.digest,
        custody_class="memory",
        capabilities=(),
        not_before_ms=not_before_ms,
    )


def test_renewals_by_others_do_not_evict_the_last_record_of_an_offline_agent() -> None:
    """Otherwise the issuer could no longer renew or revoke it."""
    state = FED.state(config=TrustConfig(leaf_count_max=6))
    issuer = key("issuer")
    away, busy = (agent_of(name, NOW_MS) for name in ("away", "busy"))
    admitted(state, away)
    admitted(state, busy)
    for day in range(2, 12):
        at_ms = NOW_MS + day * DAY_MS
        admitted(state, renew_agent(FED.issuer, issuer, busy, not_before_ms=at_ms), at_ms)
    assert state.signed(busy.id) is None
    assert state.signed(away.id) is not None


def test_a_returning_node_stays_known_when_its_old_record_is_evicted() -> None:
    """Its newest record is evicted first, because an agent depends on the older one."""
    state = FED.state(config=TrustConfig(leaf_count_max=4))
    issuer, later = key("issuer"), NOW_MS + 2 * DAY_MS
    renewed = [
        renew_node(FED.issuer, issuer, FED.node, datagram_key=b"d" * 32, not_before_ms=at_ms)
        for at_ms in (NOW_MS + 10, later)
    ]
    others = [agent_of(name, later) for name in ("second", "third", "fourth")]
    admitted(state, renewed[0])
    for signed in (*others[:2], renewed[1], others[2]):
        admitted(state, signed, later)
    assert state.signed(FED.node.id) is None
    found = state.node_chain(Inception(FED.node.record.inception))
    assert found is not None
    assert found.leaf == renewed[1].id


def test_the_signer_of_a_revocation_is_not_evicted() -> None:
    state = FED.empty_state(config=TrustConfig(leaf_count_max=1))
    for signed in FED.all[:4]:
        admitted(state, signed)
    admitted(state, revocation(key("node"), signer=FED.node))
    later = NOW_MS + 2 * DAY_MS
    dates = {"not_before_ms": later, "not_after_ms": later + DAY_MS}
    state.admit(node_named(FED.issuer, "second", **dates).to_bytes(), later)
    newcomer = FED.empty_state()
    for envelope in state.export():
        assert isinstance(newcomer.admit(envelope, later), Admitted)


def test_one_orgs_leaves_do_not_crowd_out_anothers() -> None:
    state = FED.state(config=TrustConfig(leaf_count_max=3))
    org, issuer = bell()
    admitted(state, org)
    admitted(state, issuer)
    agent = issue_agent(
        issuer,
        key("bell-issuer"),
        name="other",
        key=key("other").public,
        next_key_digest=key("other-next").public.digest,
        custody_class="memory",
        capabilities=(),
        not_before_ms=NOW_MS,
    )
    admitted(state, agent)


def test_replacements_are_admitted_before_the_revocations_that_made_room_for_them() -> None:
    state = FED.state()
    for number in range(20 * FED.org.record.node_quota):
        admitted(state, node_named(FED.issuer, f"replacement-{number}"))


def test_a_node_of_an_earlier_quota_is_admitted_after_those_of_a_higher_one(monkeypatch) -> None:
    monkeypatch.setattr("hive.trust.verification.checks.node_cap", lambda quota: quota)
    state, org = FED.state(), changed(FED.org, *root_signers(), node_quota=5)
    issuer = changed(FED.issuer, *org_signers(), org_record=org.id)
    for signed in (org, issuer, *(node_named(issuer, f"later-{n}") for n in range(3))):
        admitted(state, signed)
    admitted(state, node_named(FED.issuer, "earlier"))
    assert refused(state, node_named(issuer, "sixth")).reason is Reason.QUOTA_EXCEEDED


def test_the_node_cap_counts_only_concurrently_valid_nodes(monkeypatch) -> None:
    monkeypatch.setattr("hive.trust.verification.checks.node_cap", lambda quota: quota)
    state = FED.state()
    admitted(state, node_named(FED.issuer, "second"))
    later = NOW_MS + 3 * DAY_MS
    third = node_named(FED.issuer, "third", not_before_ms=later, not_after_ms=later + DAY_MS // 2)
    admitted(state, third, later)
