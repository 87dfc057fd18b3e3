"""Settings, signed headers and policies compile into one rule per namespace."""

from types import SimpleNamespace

from hive.policy import document
from hive.policy.rules import CapabilityRules
from hive.policy.table import PolicyTable, Version
from hive.protocol.state.rule_table import RuleTable
from hive.trust.records import DAY_MS

NAME = "acme/notes"
SETTINGS = CapabilityRules({"acme": ("eu", "uk", "us")}, {"acme": DAY_MS})


def test_a_cached_rule_follows_every_change_of_its_sources():
    policies = PolicyTable()
    rules = RuleTable(SETTINGS, policies)
    assert rules.of(NAME) == (("eu", "uk", "us"), ("eu", "uk", "us"), False, DAY_MS)

    header = SimpleNamespace(namespace=NAME, residency=("eu", "uk"))
    assert rules.add_header(header)
    assert not rules.add_header(header)
    assert rules.of(NAME) == (("eu", "uk"), ("eu", "uk", "us"), False, DAY_MS)

    policy = document.check('namespace = "acme"\nregions = ["uk", "us"]\nretention_days = 7')
    policies.replace([Version(2, policy)])  # not yet active, so it can only narrow
    assert rules.of(NAME) == (("uk",), ("uk", "us"), False, DAY_MS)

    policies.replace([Version(2, policy, activated_at_ms=1)])
    assert rules.of(NAME) == (("uk", "us"), ("uk", "us"), True, 7 * DAY_MS)
    assert rules.of("bell/notes") == ((), (), False, 0)


def test_nothing_expires_while_policies_are_missing():
    state = SimpleNamespace(is_incomplete=False)
    rules = RuleTable(SETTINGS, PolicyTable(is_incomplete=lambda: state.is_incomplete))
    assert rules.retention_ms(NAME) == DAY_MS
    state.is_incomplete = True
    assert rules.retention_ms(NAME) == 0
