from __future__ import annotations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from hive.errors import MalformedFrame
from hive.protocol.reconciliation.messages import _BY_LABEL, parse_untrusted
from tests.protocol.reconciliation.bounds_helpers import ONE_OF_EACH


def test_every_message_round_trips() -> None:
    assert {type(message).LABEL for message in ONE_OF_EACH} == set(_BY_LABEL)
    for message in ONE_OF_EACH:
        assert parse_untrusted(message.to_body()) == message


@settings(max_examples=300, deadline=None)
@given(st.binary(max_size=200))
def test_arbitrary_bytes_raise_only_malformed_frame(untrusted: bytes) -> None:
    with pytest.raises(MalformedFrame):
        parse_untrusted(untrusted)
