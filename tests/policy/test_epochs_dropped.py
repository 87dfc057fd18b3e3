"""A policy or an approval that can still arrive is never taken for one that a reset dropped."""

import pytest

from hive.policy.model import Policy
from hive.policy.table import EPOCHS_PER_GENERATION, STALE_AFTER_MS, PolicyTable, Reset, Version

RESET = Reset(generation=2, at_ms=1_000_000)
VERSIONS = (Version(2, Policy(namespace="acme"), 1),)


@pytest.mark.parametrize(
    ("epochs", "is_dropped"),
    [
        ((1,), False),
        ((1, 2), False),
        ((2,), False),
        ((2, 3), True),
        ((3,), True),
        ((2, EPOCHS_PER_GENERATION + 1), False),
    ],
)
def test_only_unknown_epochs_of_an_earlier_generation_were_dropped(epochs, is_dropped):
    table = PolicyTable(VERSIONS, last_reset=lambda: RESET)
    assert table.were_dropped("acme", epochs) == is_dropped
    assert not PolicyTable(VERSIONS).were_dropped("acme", epochs)


def test_a_write_by_a_slow_clock_does_not_precede_the_reset():
    table = PolicyTable(VERSIONS, last_reset=lambda: RESET)
    assert not table.precedes_reset(RESET.at_ms - STALE_AFTER_MS)
    assert table.precedes_reset(RESET.at_ms - STALE_AFTER_MS - 1)
