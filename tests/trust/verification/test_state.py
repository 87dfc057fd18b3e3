"""Admitting records to the trust state, in any order, and looking them up."""

from __future__ import annotations

import dataclasses

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from hive.errors import ConfigError
from hive.trust.envelope import sign_record
from hive.trust.identity.issuing import (
    renew_node,
)
from hive.trust.records import (
    DAY_MS,
    FreshnessRecord,
    RevocationRecord,
    SealEntry,
    chain_digest,
)
from hive.trust.verdicts import Admitted, Reason, Unknown
from hive.trust.verification.state import TrustConfig
from hive.wire.ids import Inception
from tests.support.trust.trust_changes import (
    FED,
    changed,
    freshness,
    revocation,
    rotated,
    second_root,
)
from tests.support.trust.trust_federation import (
    NOW_MS,
    admitted,
    key,
    make_test_org,
    org_signers,
    refused,
    root_signers,
)
from tests.trust.verification.helpers import CHAIN_A, chain_at, seal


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


def test_signatures_are_not_part_of_an_id() -> None:
    again = dataclasses.replace(FED.root, signatures=())
    assert again.record.id_of(again.body) == FED.root.id


def test_a_remembered_signature_is_valid_only_for_its_key_and_message(monkeypatch) -> None:
    state = FED.state(config=TrustConfig(leaf_cache_count=1))
    label, subject = FED.agent.record.LABEL, FED.agent.subject
    valid = (key("issuer").public, label, subject, key("issuer").sign(label, subject))
    others = (key("node").public, "node", FED.node.subject, key("node").sign(label, subject))
    assert state.verifies(*valid)
    for position, other in enumerate(others):
        forged = (*valid[:position], other, *valid[position + 1 :])
        assert not state.verifies(*forged)
        assert not state.verifies(*forged)

    monkeypatch.delattr("hive.trust.verification.state.verify")
    assert state.verifies(*valid)
