from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from hive.memory.deltas.bodies import BODY_OF, parse_body_untrusted, searchable_text
from hive.memory.deltas.delta import Kind, commitment_of
from tests.memory.deltas.helpers import quick
from tests.support.strategies import of_record


@pytest.mark.parametrize("kind", list(Kind), ids=lambda kind: kind.name.lower())
@quick
@given(data=st.data())
def test_every_kind_of_body_round_trips(kind: Kind, data: st.DataObject) -> None:
    body = data.draw(of_record(BODY_OF[kind]))
    again = parse_body_untrusted(kind, body.to_body())
    assert again == body
    assert searchable_text(again) == searchable_text(body)
    assert commitment_of(again.to_body()) == commitment_of(body.to_body())
