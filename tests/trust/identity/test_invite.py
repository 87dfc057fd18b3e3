"""Invites are self-contained and expire within a day."""

from __future__ import annotations

import contextlib
import dataclasses

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from hive.errors import ConfigError, MalformedFrame, StateError
from hive.trust.identity.invite import (
    EnrolmentAnswer,
    open_answer,
    open_request,
    read_invite,
    seal_answer,
    seal_request,
    write_invite,
)
from hive.trust.identity.invite_ledger import InviteRefusal
from hive.trust.records import DAY_MS
from tests.support.trust.trust_federation import NOW_MS, key
from tests.trust.identity.helpers import FED, SECRET, invite, ledger, request, sealed


def test_an_invite_round_trips_and_expires_after_a_day() -> None:
    text = write_invite(invite())
    assert read_invite(text, NOW_MS) == invite()
    with pytest.raises(StateError, match="expired"):
        read_invite(text, NOW_MS + DAY_MS + 120_000)


@pytest.mark.parametrize("cut", range(1, 600, 41))
def test_a_truncated_invite_is_refused_with_a_hint(cut: int) -> None:
    text = write_invite(invite())
    with pytest.raises(MalformedFrame) as caught:
        read_invite(text[:-cut], NOW_MS) if cut > 1 else read_invite(text[:-2], NOW_MS)
    assert caught.value.hint


def test_an_invite_with_an_excessive_lifetime_or_unknown_kind_is_refused() -> None:
    for wrong in (invite(not_after_ms=NOW_MS + DAY_MS + 1), invite(kind="king")):
        with pytest.raises(ConfigError):
            write_invite(wrong)


def test_enrolment_messages_decrypt_only_with_the_right_secret_and_direction() -> None:
    assert open_request(SECRET, sealed()) == request()
    answer = EnrolmentAnswer(records=(FED.node.to_bytes(),), refusal="")
    box = seal_answer(SECRET, answer, b"n" * 24)
    assert open_answer(SECRET, box) == answer
    for wrong in (lambda: open_request(b"t" * 32, sealed()), lambda: open_answer(SECRET, sealed())):
        with pytest.raises(MalformedFrame):
            wrong()


def test_enrolling_anothers_key_is_refused() -> None:
    stolen = dataclasses.replace(request(), key=key("victim").public)
    with pytest.raises(MalformedFrame, match="possession"):
        open_request(SECRET, seal_request(SECRET, stolen, b"n" * 24))


@settings(max_examples=60, deadline=None)
@given(st.binary(max_size=200), st.integers(0, 10_000), st.integers(0, 255))
def test_arbitrary_request_bytes_are_refused_or_raise_malformed_frame(
    junk: bytes, at: int, value: int
) -> None:
    mutated = bytearray(sealed())
    mutated[at % len(mutated)] = value
    for untrusted in (junk, bytes(mutated)):
        if untrusted == sealed():
            continue
        with contextlib.suppress(MalformedFrame):
            assert isinstance(ledger().spend(untrusted, NOW_MS), InviteRefusal)
