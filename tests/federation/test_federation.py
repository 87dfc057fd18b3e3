"""Founding a federation and enrolling a later organisation by exchanging files, intact or
damaged."""

from __future__ import annotations

import pytest

from hive.custody.file import FileKeyring
from hive.errors import ConfigError, StateError
from hive.federation.ceremony import (
    combine_ceremony,
    propose_enrolment,
    propose_founding,
    read_ceremony,
    sign_ceremony,
)
from hive.federation.file import issuer_for, read_federation
from hive.trust.records import IssuerRecord, OrgRecord, RootRecord
from hive.trust.verdicts import Admitted
from tests.cli.federation.helpers import NAMES, NOW_MS, card_of, founded, founding


def test_two_of_three_founders_create_the_root_orgs_and_their_own_issuers(
    keyrings: dict[str, FileKeyring],
) -> None:
    federation = read_federation(founded(keyrings, "acme", "corp"), NOW_MS)
    assert federation.root.record.threshold == 2
    assert [org.record.name for org in federation.orgs] == list(NAMES)
    assert len(federation.issuers) == 2


def test_an_organisation_that_did_not_sign_makes_its_issuer_later(
    keyrings: dict[str, FileKeyring],
) -> None:
    federation = read_federation(founded(keyrings, "acme", "corp"), NOW_MS)
    issuer = issuer_for(federation, keyrings["bell"], NOW_MS + 1)
    assert isinstance(federation.state.admit(issuer.to_bytes(), NOW_MS + 1), Admitted)
    assert issuer.record.inception in federation.root.record.freshness_issuers


def test_one_of_three_is_not_enough_and_says_who_must_still_sign(
    keyrings: dict[str, FileKeyring],
) -> None:
    with pytest.raises(StateError, match="1 of 2 required signatures") as caught:
        founded(keyrings, "acme")
    assert "bell, corp" in caught.value.hint


def test_a_later_organisation_is_enrolled_by_the_same_files(
    keyrings: dict[str, FileKeyring],
) -> None:
    federation = read_federation(founded(keyrings, *NAMES), NOW_MS)
    proposal = propose_enrolment(card_of(keyrings, "dora"), federation, NOW_MS + 5)
    signatures = [sign_ceremony(proposal, keyrings[name]) for name in ("bell", "acme", "dora")]
    text = combine_ceremony(proposal, signatures, NOW_MS + 5, federation)
    enrolled = read_federation(text, NOW_MS + 5)
    assert enrolled.org_of(keyrings["dora"]).record.namespaces == ("dora", "commons")
    assert enrolled.state.federation == federation.state.federation


def test_a_newcomer_cannot_enrol_itself(keyrings: dict[str, FileKeyring]) -> None:
    federation = read_federation(founded(keyrings, *NAMES), NOW_MS)
    proposal = propose_enrolment(card_of(keyrings, "dora"), federation, NOW_MS)
    own = sign_ceremony(proposal, keyrings["dora"])
    with pytest.raises(StateError, match="0 of 2 required signatures from the root"):
        combine_ceremony(proposal, [own], NOW_MS, federation)


def test_the_same_steps_give_the_same_bytes(keyrings: dict[str, FileKeyring]) -> None:
    assert founding(keyrings) == founding(keyrings)
    assert founded(keyrings, "acme", "bell") == founded(keyrings, "bell", "acme")


def test_a_non_member_cannot_sign(keyrings: dict[str, FileKeyring]) -> None:
    with pytest.raises(StateError, match="has no key that can sign"):
        sign_ceremony(founding(keyrings), keyrings["dora"])


def test_a_signature_over_another_proposal_is_reported(keyrings: dict[str, FileKeyring]) -> None:
    proposal = founding(keyrings)
    cards = [card_of(keyrings, name) for name in NAMES]
    other = propose_founding(cards, name="other", threshold=1, now_ms=NOW_MS)
    with pytest.raises(StateError, match="signature file 1 is for a different proposal"):
        combine_ceremony(proposal, [sign_ceremony(other, keyrings["acme"])], NOW_MS)


def test_a_proposal_can_be_read_before_signing(keyrings: dict[str, FileKeyring]) -> None:
    kinds = [type(proposed) for proposed in read_ceremony(founding(keyrings))]
    assert kinds == [RootRecord] + [OrgRecord, IssuerRecord] * 3


@pytest.mark.parametrize("threshold", [0, 4])
def test_a_threshold_that_cannot_be_met_is_refused(
    keyrings: dict[str, FileKeyring], threshold: int
) -> None:
    cards = [card_of(keyrings, name) for name in NAMES]
    with pytest.raises(ConfigError, match="is invalid for 3 founders"):
        propose_founding(cards, name="world", threshold=threshold, now_ms=NOW_MS)


def test_one_card_twice_is_refused(keyrings: dict[str, FileKeyring]) -> None:
    cards = [card_of(keyrings, "acme")] * 2
    with pytest.raises(ConfigError, match="two cards have the same name"):
        propose_founding(cards, name="world", threshold=1, now_ms=NOW_MS)
