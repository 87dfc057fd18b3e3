"""Members of the peer and of its shared state that earlier releases had."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from hive.compat.protocol.recall import RecallCommands
from hive.memory.deltas.delta import Header
from hive.policy.table import PolicyTable
from hive.protocol import refusals
from hive.protocol.attestation.fork_proofs import ForkProofs
from hive.protocol.attestation.freshness_gossip import FreshnessGossip
from hive.protocol.commands import Recall
from hive.protocol.core import Core, Effects
from hive.protocol.ingress.checks import Ingress, policy_allows
from hive.protocol.ingress.verdicts import Judgement, Step, Verdict, View, Voided
from hive.protocol.peer import Peer
from hive.protocol.ports import LawPort
from hive.protocol.state.rule_table import RuleTable
from hive.wire.clock import MonotonicUs, Now, WallUs
from hive.wire.ids import PeerId

if TYPE_CHECKING:
    from hive.protocol.discovery.contact import Contact
    from hive.protocol.discovery.kademlia import Discovery

NO_TIME = Now(MonotonicUs(0), WallUs(0))


def init_peer(init: Callable[..., None], self: Peer, *arguments: Any, **keywords: Any) -> None:
    """Also routes `Recall`, which is no longer a command."""
    init(self, *arguments, **keywords)
    self._by_type[Recall] = RecallCommands(self)
    vars(self.dispatcher)["_record_sync"] = self.record_sync


def init_ingress(
    init: Callable[..., None], self: Ingress, view: View, steps: tuple[Step, ...]
) -> None:
    """Adds `LawPort.denial` to step 12, if the program's port has its own."""
    own = getattr(view.access.rules.settings, "denial", denial)
    if getattr(own, "__func__", own) is not denial:
        steps = tuple(replace(x, run=_law_allows) if x.run is policy_allows else x for x in steps)
    init(self, view, steps)


def _law_allows(judgement: Judgement, view: View) -> Verdict | None:
    port: Any = view.access.rules.settings
    region = judgement.writer.region if judgement.writer else ""
    if any(port.denial(judgement.header, x, region) for x in dict.fromkeys(judgement.run.kinds)):
        return judgement.of_one(Voided(refusals.LAW_DENIED))
    return policy_allows(judgement, view)


class _OlderPort:
    """Completes a `LawPort` of release 0.1, which knew nothing of holders."""

    def __init__(self, port: object) -> None:
        self._port = port

    def __getattr__(self, name: str) -> Any:
        if name in ("extra_holders", "holder_prefixes", "region_prefixes"):
            return getattr(self._port, name, lambda *arguments: ())
        return getattr(self._port, name)


def _completed(port: Any) -> Any:
    return port if hasattr(port, "extra_holders") else _OlderPort(port)


def init_rule_table(
    init: Callable[..., None], self: RuleTable, settings: Any, policies: PolicyTable
) -> None:
    init(self, _completed(settings), policies)


def denial(self: object, header: Header, kind: int, region: str) -> str:
    """Always "": the settings deny no write."""
    return ""


class GovernedRules(RuleTable):
    """A rule table under the method names of `LawPort`."""

    def __init__(self, settings: LawPort, table: PolicyTable) -> None:
        super().__init__(settings, table)
        self.name, self.table = settings.name, table

    def denial(self, header: Header, kind: int, region: str) -> str:
        own = getattr(self.settings, "denial", None)
        return str(own(header, kind, region)) if own else ""

    life_ms = RuleTable.retention_ms
    admissible_sets = RuleTable.region_sets


def _law(self: Core) -> GovernedRules:
    """The settings and policies, without the signed regions."""
    return GovernedRules(self.access.rules.settings, self.policies)


def _set_law(self: Core, port: Any) -> None:
    """Replaces the node's own settings. The policies continue to apply."""
    rules = self.access.rules
    rules.settings = port.settings if isinstance(port, GovernedRules) else _completed(port)
    rules._rules = {}


law = property(_law, _set_law)


def recover(self: Core) -> None:
    """Loads the signed regions."""
    self.access.rules.load(self.reader)


def also_name(self: Discovery, contact_of: Callable[[PeerId], Contact | None]) -> None:
    """Replaces the constructor's `contact_of`."""
    self._service.contact_of = contact_of


def greet(self: ForkProofs, peer: PeerId) -> Effects:
    """`connected`, which does not use the time."""
    return self.connected(peer, NO_TIME)


def parted(self: FreshnessGossip, peer: PeerId) -> Effects:
    """`disconnected`, which does not use the time."""
    return self.disconnected(peer, NO_TIME)
