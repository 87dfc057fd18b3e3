"""Where a chain counts once its organisation's record and the root have expired."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from hive.memory.own_authority import co_ownership_records, is_valid_in
from hive.policy.model import Policy
from hive.policy.table import PolicyTable, Version
from hive.protocol.state.access_policy import AccessPolicy
from hive.trust.envelope import sign_record
from hive.trust.identity.issuing import renew_issuer
from hive.trust.records import DAY_MS
from tests.support.trust.rotations import next_org
from tests.support.trust.trust_federation import (
    NOW_MS,
    admitted,
    build,
    key,
    org_signers,
    root_signers,
)

LATER_MS = NOW_MS + 500 * DAY_MS
FEDERATION = build()
BELL = b"b" * 32


@pytest.fixture
def trust():
    return FEDERATION.state()


@pytest.fixture
def lapsed(trust):
    issuer = renew_issuer(FEDERATION.org, org_signers(), FEDERATION.issuer, not_before_ms=LATER_MS)
    return trust.chain_of(admitted(trust, issuer, LATER_MS).id)


def note_org(trust, at_ms, **changes):
    record = replace(FEDERATION.org.record, not_before_ms=at_ms, **changes)
    trust.org_history.add(record, id := sign_record(record, *root_signers()).id)
    return id


def test_a_lapsed_chain_counts_only_where_its_organisation_is_the_sole_owner(trust, lapsed):
    note_org(trust, NOW_MS + 1, namespaces=("acme", "commons"))
    note_org(trust, NOW_MS, inception=BELL, namespaces=("bell", "acme/joint"))
    names = ("acme/notes", "acme/joint/x", "commons", "bell", "unowned")
    assert [x for x in names if is_valid_in(trust, lapsed, x, LATER_MS)] == ["acme/notes"]
    assert not is_valid_in(trust, lapsed, "acme", LATER_MS + 31 * DAY_MS)


def test_a_later_co_owner_accepts_the_history_only_of_a_renewed_organisation(trust, lapsed):
    note_org(trust, LATER_MS + DAY_MS, inception=BELL)
    assert not is_valid_in(trust, lapsed, "acme", LATER_MS)
    note_org(trust, LATER_MS + 3 * DAY_MS)
    assert is_valid_in(trust, lapsed, "acme", LATER_MS)
    assert not is_valid_in(trust, lapsed, "acme", LATER_MS + 2 * DAY_MS)


def test_the_record_that_first_shared_a_namespace_is_kept_as_evidence(trust):
    own = note_org(trust, NOW_MS + 1, namespaces=("acme", "commons"))
    note_org(trust, NOW_MS, inception=BELL, namespaces=("bell", "commons"))
    assert co_ownership_records(trust) == []
    granted, _, newest = (
        note_org(trust, NOW_MS + day * DAY_MS, inception=BELL, namespaces=("acme/joint",))
        for day in (1, 60, 120)
    )
    assert co_ownership_records(trust) == [FEDERATION.org.id, own, granted, newest]


@pytest.mark.parametrize("grant", ["holders", "readers"])
def test_a_lapsed_chain_does_not_count_once_a_policy_shares_the_namespace(trust, lapsed, grant):
    policy = Policy(namespace="acme", org_ids={"bell": BELL}, **{grant: ("bell",)})
    table = PolicyTable([Version(2, policy, LATER_MS + DAY_MS)])
    access = SimpleNamespace(_trust=trust, policies=table)

    def counts(epoch, day):
        header = SimpleNamespace(namespace="acme", epochs=(epoch,))
        return AccessPolicy.had_own_authority(access, lapsed, header, LATER_MS + day * DAY_MS)

    assert [counts(1, 0), counts(1, 2), counts(2, 2)] == [True, False, False]


def test_only_its_own_organisation_deals_with_a_lapsed_chain(trust, lapsed):
    trust.own_org = BELL
    assert not trust.accepts(lapsed, LATER_MS)
    trust.own_org = lapsed.org
    assert trust.accepts(lapsed, LATER_MS)


def test_former_organisation_keys_do_not_outlive_their_record(trust, lapsed):
    keys = [key(f"org-next-{number}") for number in range(2)]
    rotated = next_org(
        FEDERATION.root,
        FEDERATION.org,
        keys=[each.public for each in keys],
        threshold=2,
        next_digests=[key("third").public.digest],
        next_threshold=1,
        now_ms=NOW_MS + DAY_MS,
    )
    admitted(trust, sign_record(rotated, *root_signers(), *keys), LATER_MS)
    assert not trust.chain_of(lapsed.leaf).is_valid_within_org_at(LATER_MS)
