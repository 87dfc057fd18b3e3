"""What is signed under a void organisation record counts only as far as a valid one covers it."""

import pytest

from hive.memory.proofs.bundle import needed_records
from hive.trust.envelope import sign_record
from hive.trust.identity.issuing import renew_issuer
from hive.trust.identity.rotation import renew_org
from hive.trust.records import DAY_MS, ORG_LIFE_MS, OrgRecord
from hive.trust.verdicts import Admitted, Reason
from hive.trust.verification.state import TrustConfig, TrustState
from tests.support.trust.trust_changes import FED, second_root
from tests.support.trust.trust_federation import (
    NOW_MS,
    admitted,
    key,
    make_test_org,
    org_signers,
    refused,
    root_signers,
)

LATER_MS = NOW_MS + 80 * DAY_MS


def void_record(**changes):
    dates = {"not_before_ms": LATER_MS, "not_after_ms": LATER_MS + ORG_LIFE_MS}
    return sign_record(make_test_org(FED.root, **dates, **changes), *root_signers())


@pytest.mark.parametrize("is_root_first", [True, False])
def test_its_chains_end_with_the_last_valid_record_in_either_order(is_root_first):
    state, void, root = FED.state(), void_record(), second_root()
    issuer = renew_issuer(void, org_signers(), FED.issuer, not_before_ms=LATER_MS)
    for each in (root, void, issuer) if is_root_first else (void, issuer, root):
        admitted(state, each, LATER_MS)
    assert state.chain_of(void.id) is None
    assert state.records_of(OrgRecord) == (FED.org,)
    assert state.chain_of(issuer.id).not_after_ms == FED.org.record.not_after_ms

    holders = [key(f"root-next-{each.holder}") for each in root.record.keys[:2]]
    renewed = sign_record(renew_org(root, FED.org, not_before_ms=LATER_MS + 1), *holders)
    admitted(state, renewed, LATER_MS)
    verifier = TrustState(state.federation, TrustConfig())
    for envelope in needed_records(state, [issuer.id], kept=lambda _: None):
        assert isinstance(verifier.admit(envelope, LATER_MS), Admitted)
    assert verifier.chain_of(issuer.id) == state.chain_of(issuer.id)
    assert state.chain_of(issuer.id).not_after_ms == issuer.record.not_after_ms


@pytest.mark.parametrize(
    "changes",
    [
        {"namespaces": ("acme", "commons", "bell")},
        {"regions": ()},
        {"assertions": ("hipaa", "sox")},
        {"node_quota": 3},
        {"threshold": 1},
        {"name": "bell"},
    ],
)
def test_it_cannot_add_a_right(changes):
    before, after, void = FED.state(), FED.state(), void_record(**changes)
    admitted(after, second_root(), LATER_MS)
    assert refused(after, void, LATER_MS).reason is Reason.SIGNER_SUPERSEDED
    admitted(before, void, LATER_MS)
    admitted(before, second_root(), LATER_MS)
    assert before.cover_of(void.record) is None
    assert before.org_history.prefixes() == after.org_history.prefixes()
