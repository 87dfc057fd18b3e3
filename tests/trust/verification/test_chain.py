from __future__ import annotations

from hive.trust.capability import FORGET_ANY, REMEMBER
from hive.trust.records import DAY_MS
from tests.support.trust.trust_changes import FED
from tests.support.trust.trust_federation import NOW_MS, key
from tests.trust.verification.helpers import chain_at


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
