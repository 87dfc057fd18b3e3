from __future__ import annotations

import pytest

from hive.wire.version import Versions
from tests.transport.helpers import BOTH, NEW, OLD


@pytest.mark.parametrize(
    ("one", "other", "agreed"),
    [
        (OLD, OLD, 1), (OLD, BOTH, 1), (BOTH, OLD, 1), (BOTH, BOTH, 2), (BOTH, NEW, 2),
        (OLD, NEW, None), (Versions(0, 0), OLD, None), (Versions(9, 1), OLD, None),
    ],
)  # fmt: skip
def test_the_newest_common_version_is_chosen(
    one: Versions, other: Versions, agreed: int | None
) -> None:
    assert one.agreed(other) == other.agreed(one) == agreed
