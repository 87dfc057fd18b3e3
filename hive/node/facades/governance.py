"""Queries about this node's copy of the governance log."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Final

import trio

from hive.errors import ConfigError, StateError
from hive.lazy_dataclass import dataclass
from hive.node import clocks
from hive.node.presentation.labels import listed_names
from hive.protocol.certified_log.entries import Certified, Voter, VoterSet
from hive.protocol.certified_log.quorum import Configuration
from hive.protocol.certified_log.reconfiguration import Target
from hive.protocol.consensus.archive import next_page
from hive.protocol.consensus.final_past.anchoring import Anchoring
from hive.protocol.consensus.history.checkpoint import TrustedCheckpoint
from hive.protocol.consensus.log import GovernanceLog
from hive.protocol.consensus.service import RequestClose
from hive.protocol.coordination.leases import Lease, OrdererLeases
from hive.protocol.roster.members import Member
from hive.protocol.state.past import Past
from hive.trust.records import OrgRecord
from hive.wire.ids import PeerId

if TYPE_CHECKING:
    from hive.node.facades.driving import Driving
CLOSE_WAIT_S: Final = 1.0
SWITCH_HINT: Final = (
    "start the voters, and install this release on them; `hive governance status` lists them. "
    "The log then switches by itself"
)


@dataclass(frozen=True, slots=True)
class LogStatus:
    """A snapshot of the log's position and voters."""

    generation: int
    charter_generation: int
    index: int
    head: bytes
    term: int
    protocol: int
    frontier_ms: int
    voters: tuple[Voter, ...]
    """Includes learners and voters that are leaving; `configuration` tells them apart."""
    configuration: Configuration
    target: Target
    """The voters and issuers that the latest charter asks for."""
    leader: PeerId | None
    is_voting: bool
    is_changing: bool
    is_catching_up: bool
    has_first_entry: bool
    first: int = 1
    """The oldest entry from which this node holds all later ones."""
    keeps_history: bool = True


class Governance:
    def __init__(self, driver: Driving) -> None:
        self._driver, self._core = driver, driver.peer.core

    @property
    def _log(self) -> GovernanceLog:
        return self._driver.peer.governance.log

    @property
    def _orderer_leases(self) -> OrdererLeases:
        return self._driver.peer.coordination.leases

    @property
    def _anchoring(self) -> Anchoring:
        return self._driver.peer.governance.anchoring

    @property
    def is_enabled(self) -> bool:
        return self._core.policies.has_log()

    @property
    def is_switching(self) -> bool:
        """Whether there is a log that has not switched to the current formats yet."""
        log = self._log
        return log.is_enabled and not log.is_catching_up and not log.ledger.is_upgraded

    def describe_switch(self) -> str:
        """What a log that `is_switching` waits for."""
        refusal = self._log.upgrades.refusal
        return f"the leader refuses, because {refusal}" if refusal else self.describe_voters()

    @property
    def is_leader(self) -> bool:
        return self.is_enabled and self._log.is_leader

    @property
    def voters(self) -> VoterSet:
        return self._log.ledger.voters

    def _electorate(self) -> list[Voter]:
        voters = self.voters
        return [voter for voter in voters.members if voter.peer in voters.configuration.electorate]

    def absent_voters(self) -> list[Voter]:
        """The voters that are not connected to this node."""
        present = self._core.own.peer, *self._core.connected
        return [voter for voter in self._electorate() if voter.peer not in present]

    def describe_voters(self) -> str:
        """Names the voters that are not connected to this node, or all voters if all are."""
        absent = self.absent_voters()
        state = "is not connected to" if absent else "is waiting for"
        names = listed_names(voter.name for voter in absent or self._electorate())
        return f"node {self._core.own.name} {state} these voters: {names}"

    def status(self) -> LogStatus:
        log, ledger = self._log, self._log.ledger
        return LogStatus(
            generation=log.generation,
            charter_generation=ledger.charter.generation if ledger.charter else 0,
            index=log.index,
            head=ledger.head,
            term=ledger.last.term if ledger.last else 0,
            protocol=ledger.protocol,
            frontier_ms=self._anchoring.frontier_ms,
            voters=ledger.voters.members,
            configuration=ledger.voters.configuration,
            target=log.reconfiguration.target,
            leader=log.voter.raft.leader if log.voter else log.requests.reported_leader,
            is_voting=log.voter is not None,
            is_changing=log.reconfiguration.next_step(ledger.voters) is not None,
            is_catching_up=log.is_catching_up,
            has_first_entry=ledger.position.first <= 1,
            first=ledger.position.first,
            keeps_history=log.pruner.keeps_history,
        )

    def missing_history(self) -> StateError | None:
        """The error for older entries that this node should keep, but cannot fetch."""
        if not self._log.sync.is_history_unavailable:
            return None
        first = self._log.ledger.position.first
        return StateError(
            f"this node lacks the log before entry {first}, and no connected node supplies it",
            hint=f"export the rest with `hive governance log -o FILE --first {first}`. Only a "
            "voter, an archive or an earlier export can have the older entries; policies and "
            "writes do not need them",
        )

    def warnings(self) -> list[str]:
        """Problems that the operator should act on."""
        log, trust, warnings = self._log, self._core.trust, []
        if log.has_lost_votes:
            warnings.append(
                "this node is listed as a voter but lost its store, so it does not vote: "
                "remove it with `hive governance voters`"
            )
        if self.is_switching:
            warnings.append(f"the log has not switched its formats: {self.describe_switch()}")
        if missing := self.missing_history():
            warnings.append(f"{missing}: {missing.hint}")
        if log.is_catching_up or (log.sync.is_backfilling and not missing):
            warnings.append("this node is still fetching the log")
        for voter in log.ledger.voters.members:
            if (chain := trust.node_chain(voter.node)) and trust.is_revoked(chain):
                warnings.append(f"voter {voter.name!r} is revoked: replace it")
        if awaited := [repr(each.name) for each in self._anchoring.awaited(clocks.read())]:
            names = ", ".join(awaited[:10])
            warnings.append(f"nothing is final until these nodes anchor their history: {names}")
        if log.sync.last_refusal:
            warnings.append(f"last refused message {log.sync.last_refusal}")
        return warnings

    def orderer_lease(self, prefix: str) -> Lease:
        """The replicas of a coordinated prefix; none before its first request."""
        return self._orderer_leases.of(prefix)

    def has_replicas(self, prefix: str) -> bool:
        """False if a prefix never had a table, or none of its replicas may still hold it."""
        return bool(self._orderer_leases.successors(self.orderer_lease(prefix)))

    def is_replicated_elsewhere(self, prefix: str, namespace: str) -> bool:
        """Whether a coordinated prefix has another replica, and another node stores `namespace`."""
        coordination = self._driver.peer.coordination
        alone = [coordination.core.own.peer]
        has_other = coordination.storing(prefix, namespace) not in ([], alone)
        return has_other and self.orderer_lease(prefix).peers != alone

    def orderers(self) -> dict[str, list[str]]:
        """The names of each coordinated prefix's replicas, the orderer first."""
        leases = self._orderer_leases
        current = filter(leases.is_coordinated, leases.by_prefix)
        return {prefix: [x.name for x in leases.of(prefix).replicas] for prefix in current}

    def members(self) -> list[Member]:
        """The nodes that have registered in the log."""
        return list(self._driver.peer.listed.nodes.values())

    def orgs_without(self, nodes: Iterable[Member], holding: str = "") -> list[str]:
        """The names of the other valid organisations that have none of these nodes.

        With `holding`, only those that hold this namespace.
        """
        core, now = self._core, clocks.read()
        known = {core.own.org, *(each.org for each in nodes)}
        chains = (core.live_chain(each.id, now) for each in core.trust.records_of(OrgRecord))
        orgs = {each.org: each.org_name for each in chains if each and each.org not in known}
        holders = core.access.holders.of(holding) if holding else orgs
        return sorted({name for org, name in orgs.items() if org in holders})

    def has_other_nodes(self) -> bool:
        """Whether the federation has another node or organisation, connected or not."""
        nodes = self._driver.peer.known_nodes.nodes(clocks.read())
        own = self._core.own.inception
        return any(member.node != own for member in nodes) or bool(self.orgs_without(nodes))

    def entry(self, index: int) -> Certified | None:
        return self._log.entry(index)

    def checkpoint(self) -> bytes:
        """The checkpoint for an invite; empty until the log has one."""
        trusted = TrustedCheckpoint.of(self._log.ledger)
        return trusted.to_body() if trusted else b""

    def require_checkpoint(self, untrusted: bytes) -> None:
        """Raises `ConfigError` unless a newcomer with this checkpoint would accept only this log.

        It may be empty only while the log has none.
        """
        newest = self.checkpoint()
        if not untrusted and not newest:
            return
        hint = f'set `checkpoint = "{newest.hex()}"`' if newest else "remove the checkpoint"
        if not untrusted:
            raise ConfigError("a newcomer needs a checkpoint of the governance log", hint=hint)
        named = TrustedCheckpoint.from_body_untrusted(untrusted)
        changes = self.milestones(named.index + 1)
        held = self.entry(named.index)
        is_known = held.entry.hash == named.hash if held else named.index < self.status().first
        if not (is_known and changes and changes[-1].entry.hash == named.voters_hash):
            raise ConfigError("the checkpoint is not in this node's governance log", hint=hint)

    def milestones(self, before: int) -> list[Certified]:
        """The entries below an index that change the voters."""
        ledger = self._log.ledger
        return [ledger.load(each) for each in ledger.position.milestones if each < before]

    def page(self, indexes: Iterable[int]) -> tuple[Certified, ...]:
        """The first of these entries, as many as fit into one frame."""
        return self._log.sync.page(indexes)

    def archive_page(self, charter: bytes, last: int) -> list[tuple[int, bytes]] | None:
        """The entries that an archive needs next; None while this node's log is incomplete."""
        return next_page(self._log, charter, last)

    def past(self, prefix: str, as_of_ms: int, may_read: Callable[[str], bool]) -> Past:
        """Whether the history up to a time is final, and the deltas that it excludes."""
        if not self.is_enabled or not as_of_ms:
            return Past()
        return self._anchoring.finality.past(prefix, as_of_ms, may_read)

    async def close_past(self, as_of_ms: int) -> None:
        """Asks the leader to make the history up to `as_of_ms` final, and waits briefly."""
        if self.is_enabled and self._anchoring.is_closable(as_of_ms, clocks.read()):
            with trio.move_on_after(CLOSE_WAIT_S):
                while self._anchoring.finality.frontier_ms < as_of_ms:
                    await self._driver.ask(RequestClose(as_of_ms))
                    await trio.sleep(CLOSE_WAIT_S / 10)
