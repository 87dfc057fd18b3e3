from __future__ import annotations

import pytest

from hive.errors import MalformedFrame
from hive.protocol.messages import Interest, StatementsWanted
from simulations.fleet.message_modes import Objects


def test_objects_are_the_very_records_and_what_is_no_record_stays_malformed() -> None:
    said = Interest(("commons",))
    with Objects() as objects:
        assert Interest.from_body_untrusted(said.to_body()) is said
        assert objects.saved_count == 1
        with pytest.raises(MalformedFrame):
            StatementsWanted.from_body_untrusted(said.to_body())
        with pytest.raises(MalformedFrame):
            Interest.from_body_untrusted(said.to_body() + b"\0")
    assert Interest.from_body_untrusted(said.to_body()) is not said
