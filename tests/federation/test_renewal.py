from __future__ import annotations

import pytest

from hive.custody.file import FileKeyring
from hive.errors import MalformedFrame, StateError
from hive.federation.cards import make_card, make_succession_card
from hive.federation.ceremony import (
    combine_ceremony,
    propose_enrolment,
    propose_founding,
    sign_ceremony,
)
from hive.federation.file import Founded, issuers_of, newest, read_federation, write_federation
from hive.federation.renewal import (
    ending,
    is_ending,
    propose_renewal,
    propose_succession,
    renewed_issuer,
)
from hive.trust.records import ISSUER_LIFE_MS, ORG_LIFE_MS, ROOT_LIFE_MS, OrgRecord
from hive.wire.randomness import Stream

NOW_MS = 1_800_000_000_000
DAY_MS = 86_400_000
NAMES = ("acme", "bell", "corp")


@pytest.fixture
def founded(keyrings: dict[str, FileKeyring]) -> Founded:
    cards = [make_card(keyrings[name], name=name, namespaces=(name,)) for name in NAMES]
    proposal = propose_founding(cards, name="world", threshold=2, now_ms=NOW_MS)
    signatures = [sign_ceremony(proposal, keyrings[name]) for name in NAMES]
    return read_federation(combine_ceremony(proposal, signatures, NOW_MS), NOW_MS)


def combined(
    founded: Founded, proposal: bytes, keyrings: dict[str, FileKeyring], *names: str, at_ms: int
) -> Founded:
    signatures = [sign_ceremony(proposal, keyrings[name]) for name in names]
    return read_federation(combine_ceremony(proposal, signatures, at_ms, founded), at_ms)


def test_an_org_renews_its_issuer_alone_with_the_same_identity_key_and_rights(
    keyrings: dict[str, FileKeyring], founded: Founded
) -> None:
    later_ms = NOW_MS + 29 * DAY_MS
    issuer = renewed_issuer(founded, keyrings["bell"], later_ms)
    old = next(each for each in founded.issuers if each.record.key == issuer.record.key)
    text = write_federation(founded, [issuer.to_bytes()], later_ms)
    renewed = read_federation(text, later_ms)
    assert [each.record.inception for each in renewed.issuers].count(issuer.record.inception) == 1
    assert issuer.record.inception == old.record.inception
    assert issuer.record.capabilities == old.record.capabilities
    assert issuer.record.not_after_ms == later_ms + ISSUER_LIFE_MS


def test_an_expired_issuer_can_be_renewed(
    keyrings: dict[str, FileKeyring], founded: Founded
) -> None:
    later_ms = NOW_MS + 60 * DAY_MS
    issuer = renewed_issuer(founded, keyrings["acme"], later_ms)
    renewed = read_federation(write_federation(founded, [issuer.to_bytes()], later_ms), later_ms)
    chain = renewed.state.chain_of(issuer.id)
    assert chain is not None
    assert chain.is_valid_at(later_ms)


def test_an_issuer_renewed_under_an_expired_org_is_valid_only_within_it(
    keyrings: dict[str, FileKeyring], founded: Founded
) -> None:
    at_ms = NOW_MS + ROOT_LIFE_MS + 1
    issuer = renewed_issuer(founded, keyrings["acme"], at_ms)
    renewed = read_federation(write_federation(founded, [issuer.to_bytes()], at_ms), at_ms)
    chain = renewed.state.chain_of(issuer.id)
    assert (chain.is_valid_at(at_ms), chain.is_valid_within_org_at(at_ms)) == (False, True)


def test_two_of_three_renew_orgs_with_the_issuers_of_those_that_sign(
    keyrings: dict[str, FileKeyring], founded: Founded
) -> None:
    later_ms = NOW_MS + ORG_LIFE_MS + DAY_MS
    proposal = propose_renewal(founded, ("acme", "bell"), later_ms)
    renewed = combined(founded, proposal, keyrings, "acme", "corp", at_ms=later_ms)
    living = [
        signed.record.org
        for signed in newest(issuers_of(renewed.state))
        if (chain := renewed.state.chain_of(signed.id)) and chain.is_valid_at(later_ms)
    ]
    assert living == [renewed.org_of(keyrings["acme"]).record.inception]
    again = renewed_issuer(renewed, keyrings["bell"], later_ms)
    assert write_federation(renewed, [again.to_bytes()], later_ms)
    assert [org.record.generation for org in renewed.orgs] == [0] * len(renewed.orgs)


def test_an_org_cannot_renew_itself(keyrings: dict[str, FileKeyring], founded: Founded) -> None:
    proposal = propose_renewal(founded, ("acme",), NOW_MS + DAY_MS)
    with pytest.raises(StateError, match="1 of 2 required signatures from the root"):
        combined(founded, proposal, keyrings, "acme", at_ms=NOW_MS + DAY_MS)


def test_years_of_renewals_keep_the_file_small(
    keyrings: dict[str, FileKeyring], founded: Founded
) -> None:
    count = len(founded.envelopes)
    for month in range(1, 4):
        at_ms = NOW_MS + month * 25 * DAY_MS
        for name in NAMES:
            issuer = renewed_issuer(founded, keyrings[name], at_ms)
            founded = read_federation(write_federation(founded, [issuer.to_bytes()], at_ms), at_ms)
        assert len(founded.envelopes) == count


def test_a_record_is_due_for_renewal_in_the_last_quarter_of_its_lifetime(founded: Founded) -> None:
    issuer = founded.issuers[0].record
    quarter_ms = ISSUER_LIFE_MS // 4
    end_ms = issuer.not_after_ms
    assert not is_ending(issuer, end_ms, end_ms - quarter_ms)
    assert is_ending(issuer, end_ms, end_ms - quarter_ms + 1)


def succession(
    keyrings: dict[str, FileKeyring], founded: Founded, *names: str, at_ms: int
) -> bytes:
    root = founded.root.record
    cards = []
    for name in names:
        own = make_card(keyrings[name], name=name, namespaces=(name,))
        stream = Stream(b"succession", f"{name}-{root.number}")

        def entropy(count: int, stream: Stream = stream) -> bytes:
            return stream.bits(8 * count).to_bytes(count, "big")

        cards.append(make_succession_card(keyrings[name], own, root, entropy))
    return propose_succession(cards, founded, at_ms, added=(), threshold=0, without=())


def test_each_successive_root_can_sign_valid_records(
    keyrings: dict[str, FileKeyring], founded: Founded
) -> None:
    for number, names in ((1, ("acme", "bell")), (2, ("bell", "corp")), (3, NAMES)):
        at_ms = NOW_MS + number * 380 * DAY_MS
        proposal = succession(keyrings, founded, *names, at_ms=at_ms)
        founded = combined(founded, proposal, keyrings, *names, at_ms=at_ms)
        assert founded.root.record.number == number
        renewal = propose_renewal(founded, NAMES, at_ms + 1)
        founded = combined(founded, renewal, keyrings, *names, at_ms=at_ms + 1)
        chain = founded.state.chain_of(founded.org_of(keyrings["acme"]).id)
        assert chain is not None
        assert chain.is_valid_at(at_ms + 1)


def test_an_org_expires_with_the_root_that_signed_it_and_is_warned_in_time(
    keyrings: dict[str, FileKeyring], founded: Founded
) -> None:
    """The root was replaced after the org's last renewal, whose own expiry is a month away."""
    for day in (80, 160, 240, 340):
        at_ms = NOW_MS + day * DAY_MS
        renewal = propose_renewal(founded, NAMES, at_ms)
        founded = combined(founded, renewal, keyrings, *NAMES, at_ms=at_ms)
    successor = succession(keyrings, founded, *NAMES, at_ms=NOW_MS + 350 * DAY_MS)
    founded = combined(founded, successor, keyrings, *NAMES, at_ms=NOW_MS + 350 * DAY_MS)
    ended_ms = NOW_MS + ROOT_LIFE_MS
    (record, end_ms), *_ = ending(founded.state, founded.issuers[0].id, ended_ms - 5 * DAY_MS)
    assert (record.LABEL, end_ms) == (OrgRecord.LABEL, ended_ms)


def test_an_expired_root_cannot_enrol_or_renew_an_organisation(
    keyrings: dict[str, FileKeyring], founded: Founded
) -> None:
    at_ms = NOW_MS + ROOT_LIFE_MS + 1
    dora = make_card(keyrings["dora"], name="dora", namespaces=("dora",))
    for propose in (
        lambda: propose_renewal(founded, NAMES, at_ms),
        lambda: propose_enrolment(dora, founded, at_ms),
    ):
        with pytest.raises(StateError, match=r"the root has expired: R\(0\)") as caught:
            propose()
        assert "hive found succeed" in caught.value.hint
    assert succession(keyrings, founded, *NAMES, at_ms=at_ms)


def test_renewing_with_an_outdated_federation_file_asks_for_the_newest(
    keyrings: dict[str, FileKeyring], founded: Founded
) -> None:
    at_ms = NOW_MS + 300 * DAY_MS
    successor = succession(keyrings, founded, *NAMES, at_ms=at_ms)
    newest = combined(founded, successor, keyrings, *NAMES, at_ms=at_ms)
    stale = propose_renewal(founded, NAMES, at_ms + DAY_MS)
    with pytest.raises(MalformedFrame, match="signer_superseded") as caught:
        combined(newest, stale, keyrings, *NAMES, at_ms=at_ms + DAY_MS)
    assert "the newest root to `--federation`" in caught.value.hint


def test_an_org_missing_from_the_federation_file_is_renewed_from_its_card(
    keyrings: dict[str, FileKeyring], founded: Founded
) -> None:
    """The federation file diverged: the version that enrolled the org lacks the new root."""
    dora = make_card(keyrings["dora"], name="dora", namespaces=("dora",))
    enrolment = propose_enrolment(dora, founded, NOW_MS + DAY_MS)
    enrolled = combined(founded, enrolment, keyrings, *NAMES, "dora", at_ms=NOW_MS + DAY_MS)
    at_ms = NOW_MS + 80 * DAY_MS
    with pytest.raises(StateError, match="no organisation is named 'dora'") as caught:
        propose_renewal(founded, ("dora",), at_ms)
    assert "propose its card again" in caught.value.hint
    again = combined(
        founded, propose_enrolment(dora, founded, at_ms), keyrings, *NAMES, "dora", at_ms=at_ms
    )
    before, after = (each.org_of(keyrings["dora"]).record for each in (enrolled, again))
    assert (after.inception, after.not_before_ms) == (before.inception, at_ms)


def test_a_successor_needs_enough_holders(
    keyrings: dict[str, FileKeyring], founded: Founded
) -> None:
    at_ms = NOW_MS + DAY_MS
    with pytest.raises(StateError, match="1 of 2 required cards"):
        succession(keyrings, founded, "acme", at_ms=at_ms)
    proposal = succession(keyrings, founded, "acme", "bell", at_ms=at_ms)
    with pytest.raises(StateError, match="1 of 2 required signatures"):
        combined(founded, proposal, keyrings, "acme", at_ms=at_ms)


def test_a_card_that_reveals_no_committed_key_is_refused(
    keyrings: dict[str, FileKeyring], founded: Founded
) -> None:
    card = make_card(keyrings["acme"], name="acme", namespaces=("acme",))
    with pytest.raises(StateError, match="does not reveal the key"):
        propose_succession([card], founded, NOW_MS + DAY_MS, added=(), threshold=0, without=())
