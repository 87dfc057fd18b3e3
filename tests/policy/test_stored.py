"""What a node assumes about an accepted policy that it cannot read."""

from types import SimpleNamespace

import pytest

from hive.policy import stored
from hive.policy.rules import CapabilityRules
from hive.policy.table import PolicyTable, Version
from hive.protocol.state.holding import Holding
from hive.protocol.state.rule_table import RuleTable

IDS = {"acme": b"a" * 32, "bell": b"b" * 32}


def read(text):
    return stored.read("acme/a", f'namespace = "acme/a"\n{text}', IDS)


@pytest.mark.parametrize(
    ("text", "threshold"),
    [
        ("later_setting = 1", 0),
        ("later_setting = 1\nowner_threshold = 2", 2),
        ('description = "\\x41" later', 0),
        ("owner_threshold = 2 later", None),
        ('"\\u0061pproval" = later', None),
    ],
)
def test_the_quorum_for_a_replacement_is_known_unless_its_settings_are_unreadable(text, threshold):
    policy = read(text)
    assert policy.settings() == {"unreadable": policy.unreadable}
    assert (policy.owner_threshold if policy.has_known_quorum else None) == threshold


def test_rules_that_do_not_compile_leave_the_other_settings():
    policy = read("retention_days = 3\nrules = 'later (principal, action, resource);'")
    assert ("compiled" in policy.unreadable, policy.retention_days) == (True, 3)


def test_it_is_in_force_from_its_approval_until_a_replacement_is_active():
    newer, plain = read("later_setting = 1"), read("")
    for versions, expected in [
        ([Version(2, plain, 1), Version(3, newer)], True),
        ([Version(2, newer, 1), Version(3, plain)], True),
        ([Version(2, newer, 1), Version(3, plain, 2)], False),
    ]:
        table = PolicyTable(versions)
        assert (table.is_unreadable("acme/a/b"), table.is_unreadable("acme")) == (expected, False)
        forked = PolicyTable()
        forked.set_other_branch(table)
        assert forked.is_unreadable("acme/a") == expected


@pytest.mark.parametrize(("text", "erases"), [("", True), ("later_setting = 1", False)])
def test_settings_that_it_may_have_replaced_erase_nothing(text, erases):
    table = PolicyTable([Version(2, read(text), 1)])
    rules = RuleTable(CapabilityRules(lives_ms={"acme": 5}), table)
    assert bool(rules.retention_ms("acme/a")) == erases
    access = SimpleNamespace(policies=table, is_holder=lambda _: True, is_resident=lambda _: False)
    holding = Holding(None, access, SimpleNamespace(meta_after=lambda _: None))
    assert holding.is_lost("acme/a") == erases
