"""Members of the peer and of its shared state that earlier releases had."""

from __future__ import annotations

from collections.abc import Callable

from hive.memory.delta import Header
from hive.policy.table import PolicyTable
from hive.protocol.attestation.fork_proofs import ForkProofs
from hive.protocol.attestation.freshness_gossip import FreshnessGossip
from hive.protocol.core import Core, Effects
from hive.protocol.discovery.contact import Contact
from hive.protocol.discovery.kademlia import Discovery
from hive.protocol.ports import LawPort
from hive.protocol.state.rule_table import RuleTable
from hive.wire.clock import MonotonicUs, Now, WallUs
from hive.wire.ids import PeerId

_NO_TIME = Now(MonotonicUs(0), WallUs(0))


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


def also_name(self: Discovery, contact_of: Callable[[PeerId], Contact | None]) -> None:
    """Replaces the constructor's `contact_of`."""
    self._service.contact_of = contact_of


def greet(self: ForkProofs, peer: PeerId) -> Effects:
    """`connected`, which does not use the time."""
    return self.connected(peer, _NO_TIME)


def parted(self: FreshnessGossip, peer: PeerId) -> Effects:
    """`disconnected`, which does not use the time."""
    return self.disconnected(peer, _NO_TIME)
