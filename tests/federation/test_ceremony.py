"""Offline signing ceremonies, and their errors for invalid or missing signatures."""

from __future__ import annotations

import dataclasses

import pytest

from hive.errors import MalformedFrame, StateError
from hive.trust.crypto.armour import armour
from hive.trust.roots import Proposal, combine, propose, read_proposal, sign_proposal
from hive.trust.verification.state import TrustConfig, TrustState
from hive.wire.ids import FederationId
from tests.support.trust.rotations import next_org
from tests.support.trust.trust_changes import next_root_signers, second_root
from tests.support.trust.trust_federation import (
    NOW_MS,
    admitted,
    build,
    key,
    make_root,
    make_test_org,
    root_signers,
)

FED = build()


def test_two_of_three_holders_found_a_federation_by_mail() -> None:
    proposal = propose(make_root())
    assert read_proposal(proposal) == make_root()
    partials = [sign_proposal(proposal, signer) for signer in root_signers()]
    root = combine(proposal, partials)
    assert root == FED.root
    state = TrustState(FederationId(root.id), TrustConfig())
    admitted(state, root)


def test_org_is_enrolled_by_the_same_ceremony() -> None:
    proposal = propose(make_test_org(FED.root))
    partials = [sign_proposal(proposal, signer) for signer in root_signers()]
    state = FED.empty_state()
    admitted(state, FED.root)
    admitted(state, combine(proposal, partials, state.signed))


def test_next_root_needs_old_and_committed_keys() -> None:
    """Threat (hostile organisation): Taking over the root.
    Defence: A successor needs a threshold of both old and committed keys.
    """
    state = FED.state()
    proposal = propose(second_root().record)
    old = [sign_proposal(proposal, signer) for signer in root_signers()]
    new = [sign_proposal(proposal, signer) for signer in next_root_signers()]
    for partials in (old, new, old + new[:1]):
        with pytest.raises(StateError, match="required signatures") as caught:
            combine(proposal, partials, state.signed)
        assert "still to sign" in caught.value.hint
    admitted(state, combine(proposal, old + new, state.signed))


def test_an_org_rotation_is_signed_by_the_root_and_the_precommitted_keys() -> None:
    state = FED.state()
    record = next_org(
        FED.root,
        FED.org,
        keys=[key("org-next-0").public],
        threshold=1,
        next_digests=[key("org-later").public.digest],
        next_threshold=1,
        now_ms=NOW_MS,
    )
    proposal = propose(record)
    signers = (*root_signers(), key("org-next-0"))
    partials = [sign_proposal(proposal, signer) for signer in signers]
    admitted(state, combine(proposal, partials, state.signed))


def test_combining_names_the_bad_signature_and_why() -> None:
    proposal = propose(make_root())
    good = sign_proposal(proposal, key("root-acme"))
    other = sign_proposal(propose(make_root(name="other")), key("root-bell"))
    stranger = sign_proposal(proposal, key("stranger"))
    for partials, said in (
        ([good], "1 of 2"),
        ([good, good], "1 of 2"),
        ([good, other], "signature file 2 is for a different proposal"),
        ([good, stranger], "signature file 2 was signed by key"),
    ):
        with pytest.raises(StateError, match=said) as caught:
            combine(proposal, partials)
        assert caught.value.hint
    with pytest.raises(MalformedFrame, match="signature file 2: the file is truncated"):
        combine(proposal, [good, good[:100]])


def test_combining_a_proposal_with_an_unknown_root_is_refused() -> None:
    proposal = propose(make_test_org(FED.root))
    with pytest.raises(StateError, match="unknown record"):
        combine(proposal, [])


def test_an_agent_record_cannot_be_signed_in_a_ceremony() -> None:
    sneaky = armour("HIVE PROPOSAL", Proposal(body=FED.agent.body).to_body())
    with pytest.raises(MalformedFrame, match="agent record cannot be signed in a ceremony"):
        sign_proposal(sneaky, key("root-acme"))


def test_holder_order_does_not_change_the_record() -> None:
    proposal = propose(make_root())
    partials = [sign_proposal(proposal, signer) for signer in root_signers(3)]
    assert combine(proposal, partials) == combine(proposal, partials[::-1])
    assert dataclasses.replace(FED.root).id == combine(proposal, partials).id
