from __future__ import annotations

import dataclasses

import pytest

from hive.errors import StateError
from hive.trust.envelope import sign_record
from hive.trust.identity.issuing import renew_agent
from hive.trust.records import SealEntry
from tests.support.trust.rotations import rotate_issuer, rotate_node, rotate_org
from tests.support.trust.trust_changes import FED, rotated
from tests.support.trust.trust_federation import NOW_MS, admitted, key, root_signers
from tests.trust.verification.helpers import CHAIN_A, chain_at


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
