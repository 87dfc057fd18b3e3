"""A policy or an approval that can still arrive is never taken for one that a reset dropped."""

import pytest

from hive.policy import document
from hive.policy.model import Policy, Request
from hive.policy.table import EPOCHS_PER_GENERATION, STALE_AFTER_MS, PolicyTable, Reset, Version
from hive.trust.records import DAY_MS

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


def test_policies_are_inherited_and_history_keeps_its_epoch():
    outer, inner = document.from_settings(
        {"org": ("eu-*", "us"), "org/a": ("eu-west", "ap")}, {"org": 7, "org/a": 30}
    )
    table = PolicyTable([Version(2, document.check(outer), 5), Version(4, document.check(inner))])
    policy, request = table.of("org/a/b"), Request("remember", "org/a/b", region="us")
    assert (policy.epochs, table.of("org/b").epochs, table.of("orga").epochs) == (
        (2, 4),
        (2,),
        (1,),
    )
    assert (policy.regions, policy.at(4).retention_ms) == (("eu-west",), 7 * DAY_MS)
    assert (policy.decide(request).effect, policy.decide(request, (2,)).effect) == ("deny", "allow")
    assert [each for each in [(), (1, 2), (1, 4), (3,), (4, 2)] if policy.had(each)] == [(1, 2)]
    assert policy.is_stale(1, 6 + STALE_AFTER_MS)
    assert not policy.is_stale(1, 5 + STALE_AFTER_MS)
    assert not policy.is_stale(2, 2**40)
