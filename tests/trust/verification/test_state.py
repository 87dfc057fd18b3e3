"""Queries on the trust state: chains, revocations, rotations and eviction."""

from __future__ import annotations

import dataclasses

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from hive.errors import ConfigError, NotPermitted, StateError
from hive.trust.capability import FORGET_ANY, RECALL, REMEMBER
from hive.trust.crypto.keys import P256Key
from hive.trust.envelope import Signed, sign_record
from hive.trust.identity.issuing import (
    NodePlace,
    Pair,
    issue_agent,
    narrowed,
    renew_agent,
    renew_issuer,
    renew_node,
)
from hive.trust.identity.laptop import LaptopPlan, laptop_federation
from hive.trust.identity.rotation import rotate_issuer, rotate_node, rotate_org
from hive.trust.records import (
    DAY_MS,
    AgentRecord,
    FreshnessRecord,
    RevocationRecord,
    SealEntry,
    chain_digest,
)
from hive.trust.revocation import make_revocation
from hive.trust.verdicts import GOOD, Admitted, Reason, Sealed, Unknown
from hive.trust.verification.chain import Chain
from hive.trust.verification.state import TrustConfig, TrustState
from hive.wire import merkle
from hive.wire.ids import FederationId, Inception, RecordId
from tests.support.trust.trust_changes import (
    FED,
    bell,
    changed,
    freshness,
    revocation,
    rotated,
    second_root,
)
from tests.support.trust.trust_federation import (
    NOW_MS,
    admitted,
    capability,
    key,
    make_test_org,
    node_named,
    org_signers,
    refused,
    root_signers,
)

CHAIN_A, CHAIN_B = b"a" * 32, b"b" * 32


def chain_at(state: TrustState, leaf: RecordId) -> Chain:
    chain = state.chain_of(leaf)
    assert chain is not None
    return chain


def pair(name: str) -> Pair:
    return Pair(key(name), key(f"{name}-next").public.digest)


def test_a_session_chain_has_the_identity_of_its_agent() -> None:
    chain = chain_at(FED.state(), FED.session.id)
    assert chain.record_ids == tuple(signed.id for signed in FED.all)
    assert (chain.kind, chain.identity_kind, chain.name) == ("session", "agent", "agent")
    assert chain.identity == FED.agent.record.inception
    assert chain.org == FED.org.record.inception
    assert chain.issuer == FED.issuer.record.inception
    assert chain.key == key("session").public


def test_a_chain_is_valid_only_while_all_its_records_are() -> None:
    chain = chain_at(FED.state(), FED.session.id)
    assert chain.not_after_ms == FED.session.record.not_after_ms
    assert not chain.is_valid_at(NOW_MS - 1)
    assert chain.is_valid_at(NOW_MS)
    assert not chain.is_valid_at(chain.not_after_ms + 1)


def test_chain_allows_only_inside_one_capability() -> None:
    chain = chain_at(FED.state(), FED.agent.id)
    assert chain.allows(REMEMBER, "acme/notes/deep", "eu", NOW_MS)
    assert not chain.allows(FORGET_ANY, "acme/notes", "eu", NOW_MS)
    assert not chain.allows(REMEMBER, "acme/notesX", "eu", NOW_MS)
    assert not chain.allows(REMEMBER, "acme/notes", "us", NOW_MS)
    assert not chain.allows(REMEMBER, "acme/notes", "eu", NOW_MS + 2 * DAY_MS)


def test_expired_records_are_admitted_so_that_old_deltas_can_be_verified() -> None:
    state = FED.empty_state()
    for signed in FED.all:
        admitted(state, signed, NOW_MS + 3_000 * DAY_MS)
    assert chain_at(state, FED.session.id).is_valid_at(NOW_MS)


def test_node_chain_is_the_newest_record_of_a_node() -> None:
    state = FED.state()
    newer = renew_node(
        FED.issuer, key("issuer"), FED.node, datagram_key=b"d" * 32, not_before_ms=NOW_MS + 10
    )
    admitted(state, newer)
    inception = Inception(FED.node.record.inception)
    found = state.node_chain(inception)
    assert found is not None
    assert found.leaf == newer.id
    assert state.node_chain(Inception(b"?" * 32)) is None


def test_another_org_cannot_claim_a_node_by_reusing_its_key() -> None:
    state = FED.state()
    record = make_test_org(FED.root, name="evil", keys=(key("evil").public,), threshold=1)
    with pytest.raises(AssertionError):
        admitted(state, sign_record(record, *root_signers()))
    stolen = changed(FED.node, key("issuer"), org=b"e" * 32)
    assert refused(state, stolen).reason is Reason.SIGNER_OF_OTHER_ORG


def seal(state: TrustState, *entries: SealEntry, generation: int = 0) -> RecordId:
    sealed = revocation(key("issuer"), seal=entries, generation=generation)
    return admitted(state, sealed).id


def test_only_positions_within_a_seal_stay_valid() -> None:
    """Threat (key thief): Writing or backdating after revocation.
    Defence: A seal lists the last valid position of each log.
    """
    state = FED.state()
    chain = chain_at(state, FED.agent.id)
    assert state.standing(chain, CHAIN_A, 9, b"x") is GOOD
    sealed_by = seal(state, SealEntry(CHAIN_A, 7, b"h" * 32))
    assert state.standing(chain, CHAIN_A, 6, b"any").is_good
    assert state.standing(chain, CHAIN_A, 7, b"h" * 32).is_good
    assert state.standing(chain, CHAIN_A, 7, b"i" * 32) == Sealed("compromised", sealed_by)
    assert not state.standing(chain, CHAIN_A, 8, b"any").is_good
    assert not state.standing(chain, CHAIN_B, 1, b"any").is_good


def test_revoking_an_agent_revokes_its_sessions_but_not_its_node() -> None:
    state = FED.state()
    session, node = chain_at(state, FED.session.id), chain_at(state, FED.node.id)
    assert not state.is_revoked(session)
    version = state.version
    seal(state)
    assert state.is_revoked(session)
    assert not state.is_revoked(node)
    assert state.version > version
    assert state.revocation_index == 1


def test_a_position_must_be_within_both_of_two_seals() -> None:
    state = FED.state()
    chain = chain_at(state, FED.agent.id)
    seal(state, SealEntry(CHAIN_A, 7, b"h" * 32))
    seal(state, SealEntry(CHAIN_A, 3, b"g" * 32))
    assert state.standing(chain, CHAIN_A, 3, b"g" * 32).is_good
    assert not state.standing(chain, CHAIN_A, 4, b"any").is_good


@pytest.mark.parametrize("name", ["node", "issuer", "org"])
def test_revoking_any_ancestor_revokes_the_leaf(name: str) -> None:
    state = FED.state()
    subject = Inception(getattr(FED, name).record.inception)
    signed = revocation(*org_signers(), signer=FED.org, subject=subject)
    admitted(state, signed)
    assert state.is_revoked(chain_at(state, FED.session.id))


def test_session_alone_can_be_revoked() -> None:
    state = FED.state()
    admitted(state, revocation(key("issuer"), subject=Inception(FED.session.id)))
    assert state.is_revoked(chain_at(state, FED.session.id))
    assert not state.is_revoked(chain_at(state, FED.agent.id))


def test_issuer_cannot_revoke_the_issuer_or_org_above_it() -> None:
    state = FED.state()
    org = Inception(FED.org.record.inception)
    admitted(state, revocation(key("issuer"), subject=org))
    assert not state.is_revoked(chain_at(state, FED.agent.id))


def test_node_revokes_only_agents_that_it_issued() -> None:
    state = FED.state()
    other = issue_agent(
        FED.issuer,
        key("issuer"),
        name="other",
        key=key("other").public,
        next_key_digest=key("other-next").public.digest,
        custody_class="memory",
        capabilities=(capability(),),
        not_before_ms=NOW_MS,
    )
    admitted(state, other)
    for agent in (FED.agent, other):
        subject = Inception(agent.record.inception)
        admitted(state, revocation(key("node"), signer=FED.node, subject=subject))
    assert state.is_revoked(chain_at(state, FED.agent.id))
    assert not state.is_revoked(chain_at(state, other.id))


def test_a_revocation_by_another_org_has_no_effect() -> None:
    """Threat (hostile organisation): Revoking others.
    Defence: A revocation affects only its signer's subjects.
    """
    (org, issuer), state = bell(), FED.state()
    admitted(state, org)
    admitted(state, issuer)
    record = make_revocation(
        federation=FederationId(FED.root.id),
        org=Inception(org.record.inception),
        signer_record=issuer.id,
        subject=Inception(FED.agent.record.inception),
        generation=0,
        reason="compromised",
        at_ms=NOW_MS,
    )
    admitted(state, sign_record(record, key("bell-issuer")))
    assert not state.is_revoked(chain_at(state, FED.agent.id))


def test_rotation_seals_the_old_generation_and_opens_the_new() -> None:
    state = FED.state()
    rotation = rotated(SealEntry(CHAIN_A, 4, b"h" * 32))
    admitted(state, rotation.record)
    admitted(state, rotation.revocation)
    old, new = chain_at(state, FED.agent.id), chain_at(state, rotation.record.id)
    assert old.identity == new.identity
    assert state.is_revoked(old)
    assert not state.is_revoked(new)
    assert state.standing(old, CHAIN_A, 4, b"h" * 32).is_good
    assert not state.standing(old, CHAIN_A, 5, b"x").is_good
    assert state.standing(new, CHAIN_A, 5, b"x").is_good


@pytest.mark.parametrize(("reason", "is_final"), [("retired", True), ("compromised", False)])
@pytest.mark.parametrize("is_heard_first", [True, False])
def test_only_retirement_revokes_later_generations_in_either_order_of_arrival(
    reason: str, is_final: bool, is_heard_first: bool
) -> None:
    state = FED.state()
    rotation = rotated()
    end = dataclasses.replace(rotation.revocation.record, reason=reason)
    records = [sign_record(end, key("node")), rotation.record]
    for each in records if is_heard_first else reversed(records):
        admitted(state, each)
    assert state.is_revoked(chain_at(state, FED.agent.id))
    assert state.is_revoked(chain_at(state, rotation.record.id)) is is_final


def test_renewals_of_a_rotated_agent_cite_the_rotation_as_previous() -> None:
    state = FED.state()
    rotation = rotated()
    admitted(state, rotation.record)
    first = renew_agent(FED.node, key("node"), rotation.record, not_before_ms=NOW_MS + 1)
    second = renew_agent(FED.node, key("node"), first, not_before_ms=NOW_MS + 2)
    assert first.record.previous == second.record.previous == rotation.record.id
    for renewed in (second, first):
        admitted(state, renewed)
    assert chain_at(state, second.id).generation == 1


def test_orgs_issuers_and_nodes_can_rotate_their_keys() -> None:
    state = FED.state()
    org = rotate_org(
        FED.root,
        root_signers(),
        FED.org,
        revealed=[key("org-next-0"), key("org-next-1")],
        threshold=2,
        next_digests=[key("org-later").public.digest],
        next_threshold=1,
        seal=(),
        now_ms=NOW_MS,
    )
    issuer = rotate_issuer(
        org.record,
        [key("org-next-0"), key("org-next-1")],
        FED.issuer,
        revealed=key("issuer-next"),
        next_digest=key("issuer-later").public.digest,
        seal=(),
        now_ms=NOW_MS,
    )
    node = rotate_node(
        issuer.record,
        key("issuer-next"),
        FED.node,
        revealed=key("node-next"),
        next_digest=key("node-later").public.digest,
        datagram_key=b"n" * 32,
        seal=(),
        now_ms=NOW_MS,
    )
    for rotation in (org, issuer, node):
        admitted(state, rotation.record)
        admitted(state, rotation.revocation)
    chain = chain_at(state, node.record.id)
    assert not state.is_revoked(chain)
    assert state.is_revoked(chain_at(state, FED.node.id))
    assert state.node_chain(chain.identity) == chain


def test_thief_of_the_current_key_cannot_rotate() -> None:
    """Threat (key thief): Rotating to the thief's own key.
    Defence: Each record commits to the next key.
    """
    with pytest.raises(StateError) as caught:
        rotated(revealed="thief")
    assert caught.value.hint


def test_a_replaced_root_cannot_add_an_org_in_either_order_of_arrival() -> None:
    late = sign_record(
        make_test_org(FED.root, name="late", not_before_ms=NOW_MS + 500), *root_signers()
    )
    before, after = FED.state(), FED.state()
    admitted(before, late, NOW_MS + 500)
    assert before.chain_of(late.id) is not None
    admitted(before, second_root(), NOW_MS + 500)
    admitted(after, second_root(), NOW_MS + 500)
    assert refused(after, late, NOW_MS + 500).reason is Reason.SIGNER_SUPERSEDED
    assert before.chain_of(late.id) is None
    assert before.chain_of(FED.agent.id) == after.chain_of(FED.agent.id) is not None


def test_the_smaller_id_wins_between_rival_roots_in_either_order_of_arrival() -> None:
    rivals = (second_root(), second_root(name="rival"))
    states = []
    for order in (rivals, rivals[::-1]):
        state = FED.state()
        for root in order:
            admitted(state, root, NOW_MS + 100)
        states.append(state)
    newest = {state.root.id for state in states if state.root}
    assert newest == {min(root.id for root in rivals)}


def test_revocation_root_is_the_tree_over_sorted_ids() -> None:
    state = FED.state()
    assert state.revocation_root() == merkle.EMPTY_ROOT
    ids = [seal(state), seal(state, SealEntry(CHAIN_A, 1, b"h" * 32))]
    assert state.revocation_ids() == tuple(sorted(ids))
    assert state.revocation_root() == merkle.root(sorted(ids))


def test_exported_records_can_be_admitted_again_in_order() -> None:
    state = FED.state()
    seal(state, SealEntry(CHAIN_A, 7, b"h" * 32))
    admitted(state, freshness(FED.issuer, key("issuer")))
    admitted(state, second_root(), NOW_MS + 100)
    again = FED.empty_state()
    for untrusted in state.export():
        assert isinstance(again.admit(untrusted, NOW_MS + 9 * DAY_MS), Admitted)
    assert again.export() == state.export()
    assert again.version == state.version
    assert len(again.records_of(RevocationRecord)) == 1
    assert len(again.records_of(FreshnessRecord)) == 1


@settings(max_examples=25, deadline=None)
@given(st.permutations(range(8)))
def test_any_order_of_arrival_reaches_the_same_verdicts(order: list[int]) -> None:
    """Threat (malicious peer): Reordering.
    Defence: Verdicts do not depend on order.
    """
    rotation = rotated(SealEntry(CHAIN_A, 4, b"h" * 32))
    everything = [
        *(s.to_bytes() for s in FED.all),
        *(s.to_bytes() for s in (rotation.record, rotation.revocation)),
    ]
    state, waiting = FED.empty_state(), [everything[i] for i in order]
    while waiting:
        waiting = [one for one in waiting if isinstance(state.admit(one, NOW_MS), Unknown)]
    assert sorted(state.export()) == sorted(everything)
    chain = chain_at(state, FED.session.id)
    assert not state.standing(chain, CHAIN_A, 5, b"x").is_good
    assert state.is_revoked(chain)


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


def test_narrowing_inherits_unset_regions_and_refuses_excess_rights() -> None:
    held = (capability(),)
    open_ended = capability("acme/x", RECALL, regions=(), assertions=())
    assert narrowed(held, [open_ended])[0].regions == ("eu", "us")
    for wanted in (capability("bell"), capability(regions=("cn",)), capability(assertions=("x",))):
        with pytest.raises(NotPermitted) as caught:
            narrowed(held, [wanted])
        assert "acme" in caught.value.hint


def test_laptop_federation_is_admitted_with_p256_keys_too() -> None:
    p256 = P256Key(b"p" * 32)
    plan = LaptopPlan(
        name="home",
        org_name="me",
        node_name="laptop",
        agent_name="ada",
        namespaces=("me",),
        place=NodePlace("home", "desk", "cell"),
        custody_class="file-unlock",
        root=pair("r"),
        org=pair("o"),
        issuer=pair("i"),
        node=pair("n"),
        agent=Pair(p256, P256Key(b"q" * 32).public.digest),
        datagram_key=bytes(32),
        now_ms=NOW_MS,
    )
    made = laptop_federation(plan)
    state = TrustState(FederationId(made.root.id), TrustConfig())
    for untrusted in made.records:
        assert isinstance(state.admit(untrusted, NOW_MS), Admitted)
    assert chain_at(state, made.agent.id).allows(REMEMBER, "me/x", "home", NOW_MS)
    renewed = renew_issuer(made.org, (key("o"),), made.issuer, not_before_ms=NOW_MS + DAY_MS)
    assert isinstance(state.admit(renewed.to_bytes(), NOW_MS + DAY_MS), Admitted)


def test_bounds_below_one_are_refused() -> None:
    with pytest.raises(ConfigError):
        TrustConfig(org_count_max=0)


def test_a_log_digest_depends_on_author_writer_and_namespace() -> None:
    author, writer = Inception(b"a" * 32), Inception(b"w" * 32)
    names = {
        chain_digest(author, writer, "acme"),
        chain_digest(writer, author, "acme"),
        chain_digest(author, writer, "acme/x"),
    }
    assert len(names) == 3


def test_signatures_are_not_part_of_an_id() -> None:
    again = dataclasses.replace(FED.root, signatures=())
    assert again.record.id_of(again.body) == FED.root.id


def test_stolen_issuer_key_cannot_use_up_its_orgs_revocations() -> None:
    state = FED.state(config=TrustConfig(revocation_count_max=2))
    seal(state)
    flood = revocation(key("issuer"), subject=Inception(FED.node.record.inception))
    assert refused(state, flood).reason is Reason.FULL
    issuer = Inception(FED.issuer.record.inception)
    admitted(state, revocation(*org_signers(), signer=FED.org, subject=issuer))
    assert state.is_revoked(chain_at(state, FED.node.id))


def test_freshness_repeated_is_admitted_and_kept_once() -> None:
    state = FED.state()
    statement = freshness(FED.issuer, key("issuer"), index=3)
    version = state.version
    for _ in range(2):
        admitted(state, statement)
    assert len(state.records_of(FreshnessRecord)) == 1
    assert state.version == version
