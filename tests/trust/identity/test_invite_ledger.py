from __future__ import annotations

import dataclasses

import pytest

from hive.errors import MalformedFrame, StateError
from hive.trust.identity.invite_ledger import (
    NO_FACTS,
    Honoured,
    InviteLedger,
    InviteReason,
    InviteRefusal,
)
from hive.trust.records import DAY_MS
from tests.support.trust.trust_federation import NOW_MS
from tests.trust.identity.helpers import invite, ledger, request, sealed


def test_second_use_is_refused_and_counted() -> None:
    """Threat (unauthenticated sender): Reusing an invite.
    Defence: Counted uses, proof of its secret; restored stores honour no invites.
    """
    issued = ledger()
    first = issued.spend(sealed(), NOW_MS)
    assert isinstance(first, Honoured)
    assert (first.request, first.is_repeat) == (request(), False)
    second = issued.spend(sealed("thief"), NOW_MS)
    assert isinstance(second, InviteRefusal)
    assert second.reason is InviteReason.USED


def test_retransmission_of_the_same_request_is_no_second_use() -> None:
    issued = ledger()
    issued.spend(sealed(), NOW_MS)
    again = issued.spend(sealed(), NOW_MS)
    assert isinstance(again, Honoured)
    assert again.is_repeat


def test_forged_request_does_not_spend_the_invite() -> None:
    issued = ledger()
    forged = bytearray(sealed())
    forged[-1] ^= 1
    with pytest.raises(MalformedFrame):
        issued.spend(bytes(forged), NOW_MS)
    assert isinstance(issued.spend(sealed(), NOW_MS), Honoured)


def test_unknown_and_expired_invites_are_refused() -> None:
    unknown = InviteLedger(NO_FACTS).spend(sealed(), NOW_MS)
    late = ledger().spend(sealed(), NOW_MS + DAY_MS + 1)
    assert isinstance(unknown, InviteRefusal)
    assert isinstance(late, InviteRefusal)
    assert (unknown.reason, late.reason) == (InviteReason.UNKNOWN, InviteReason.EXPIRED)


def test_spent_invite_stays_spent_over_a_restart() -> None:
    issued = ledger()
    issued.spend(sealed(), NOW_MS)
    again = InviteLedger(NO_FACTS)
    again.restore(issued.export())
    refusal = again.spend(sealed("thief"), NOW_MS)
    assert isinstance(refusal, InviteRefusal)
    with pytest.raises(MalformedFrame):
        again.restore([b"\x90"])
    assert again.find(invite().id) == invite()


def test_a_new_invite_cancels_the_unused_one_for_the_same_name() -> None:
    issued = ledger()
    issued.issue(invite(secret=b"t" * 32, kind="agent"), NOW_MS)
    assert issued.find(invite().id), "an agent of that name is somebody else"
    issued.issue(invite(secret=b"u" * 32), NOW_MS)
    refusal = issued.spend(sealed(), NOW_MS)
    assert isinstance(refusal, InviteRefusal)
    assert refusal.reason is InviteReason.CANCELLED


def test_ledger_is_bounded_and_expired_invites_make_room(monkeypatch) -> None:
    monkeypatch.setattr("hive.trust.identity.invite_ledger.INVITE_COUNT_MAX", 1)
    small = InviteLedger(NO_FACTS)
    small.issue(invite(), NOW_MS)
    other = invite(secret=b"t" * 32, name="third")
    with pytest.raises(StateError):
        small.issue(other, NOW_MS)
    small.issue(
        dataclasses.replace(
            other, not_before_ms=NOW_MS + 2 * DAY_MS, not_after_ms=NOW_MS + 3 * DAY_MS
        ),
        NOW_MS + 2 * DAY_MS,
    )


@pytest.mark.parametrize(("count_max", "is_kept"), [(2, True), (1, False)])
def test_a_clock_that_is_years_ahead_drops_invites_only_from_a_full_ledger(
    count_max: int, is_kept: bool, monkeypatch
) -> None:
    monkeypatch.setattr("hive.trust.identity.invite_ledger.INVITE_COUNT_MAX", count_max)
    issued = InviteLedger(NO_FACTS._replace(confirmed_ms=lambda now_ms: NOW_MS))
    issued.issue(invite(), NOW_MS)
    later_ms = NOW_MS + 1_000 * DAY_MS
    other = invite(secret=b"t" * 32, name="third")
    other = dataclasses.replace(other, not_before_ms=later_ms, not_after_ms=later_ms + DAY_MS)
    issued.issue(other, later_ms)
    assert isinstance(issued.spend(sealed(), NOW_MS), Honoured) == is_kept
