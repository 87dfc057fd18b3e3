from __future__ import annotations

import dataclasses

from tests.support.trust.trust_changes import FED


def test_signatures_are_not_part_of_an_id() -> None:
    again = dataclasses.replace(FED.root, signatures=())
    assert again.record.id_of(again.body) == FED.root.id
