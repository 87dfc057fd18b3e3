from __future__ import annotations

import pytest

from hive.trust.envelope import sign_record
from hive.trust.identity.issuing import issue_agent
from hive.trust.records import SealEntry
from hive.trust.revocation import make_revocation
from hive.trust.verdicts import GOOD, Sealed
from hive.wire import merkle
from hive.wire.ids import FederationId, Inception
from tests.support.trust.trust_changes import FED, bell, revocation
from tests.support.trust.trust_federation import NOW_MS, admitted, capability, key, org_signers
from tests.trust.verification.helpers import CHAIN_A, CHAIN_B, chain_at, seal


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


def test_revocation_root_is_the_tree_over_sorted_ids() -> None:
    state = FED.state()
    assert state.revocation_root() == merkle.EMPTY_ROOT
    ids = [seal(state), seal(state, SealEntry(CHAIN_A, 1, b"h" * 32))]
    assert state.revocation_ids() == tuple(sorted(ids))
    assert state.revocation_root() == merkle.root(sorted(ids))
