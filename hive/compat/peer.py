"""Members of the peer and of its shared state that earlier releases had."""

from __future__ import annotations

from hive.memory.delta import Header
from hive.policy.table import PolicyTable
from hive.protocol.core import Core
from hive.protocol.ports import LawPort
from hive.protocol.state.rule_table import RuleTable


def denial(self: object, header: Header, kind: int, region: str) -> str:
    """Always "": only policies deny a write."""
    return ""


class GovernedRules(RuleTable):
    """A rule table under the method names of `LawPort`."""

    def __init__(self, settings: LawPort, table: PolicyTable) -> None:
        super().__init__(settings, table)
        self.name, self.table = settings.name, table

    denial = denial
    life_ms = RuleTable.retention_ms
    admissible_sets = RuleTable.region_sets


@property  # type: ignore[misc]
def law(self: Core) -> GovernedRules:
    """The settings and policies, without the signed regions."""
    return GovernedRules(self.access.rules.settings, self.policies)


def recover(self: Core) -> None:
    """Loads the signed regions."""
    self.access.rules.load(self.reader)
