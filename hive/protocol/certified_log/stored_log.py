"""The governance log as this node has stored it, and the state that it gives.

The log changes only through a `Participant`, which `hive.protocol.consensus` supplies.
"""

from __future__ import annotations

from typing import Protocol

from hive.protocol.certified_log.anchors.branches import Branches
from hive.protocol.certified_log.application import Application, Done, Probe, Proposer
from hive.protocol.certified_log.ledger import Ledger
from hive.protocol.certified_log.members import Members
from hive.protocol.certified_log.reconfiguration import Reconfiguration
from hive.protocol.certified_log.storage import Storage
from hive.protocol.certified_log.upgrades import Upgrades
from hive.protocol.core import Core
from hive.protocol.roster.members import ListedNodes
from hive.protocol.roster.nodes import NodeRoster
from hive.protocol.settings.governance import GovernanceConfig
from hive.wire.clock import Now


class Participant(Proposer, Protocol):
    """This node's part in consensus."""

    @property
    def is_leader(self) -> bool: ...

    def read(
        self, now: Now, done: Done, *, timeout_us: int = 0, is_periodic: bool = False
    ) -> None: ...

    def has_quorum_answered(self, since_us: int) -> bool: ...

    def abandoned(self, first: int, last: int) -> None: ...


class StoredLog:
    """The ledger and its applications. It passes their requests on to the participant."""

    def __init__(
        self,
        core: Core,
        config: GovernanceConfig,
        listed: ListedNodes,
        participant: Participant,
    ) -> None:
        self.core = core
        self.config = config
        self._participant = participant
        self.storage = Storage(core.reader)
        ledger = Ledger(self.storage, core.trust, core.formats, participant.abandoned)
        self.ledger = ledger
        self.branches = Branches(core, self.storage)
        self.roster = NodeRoster(core, listed)
        self.members = Members(core, config, ledger, self, listed)
        self.reconfiguration = Reconfiguration(core, config, ledger, self)
        self.upgrades = Upgrades(core, ledger, self)
        for application in (self.members, self.reconfiguration, self.upgrades, Probe()):
            self.register(application)

    def register(self, application: Application) -> None:
        """Adds an application. Call it before the peer recovers."""
        assert not any(kind in self.ledger.by_kind for kind in application.kinds)
        self.ledger.applications.append(application)
        self.ledger.by_kind |= dict.fromkeys(application.kinds, application)

    def recover(self) -> None:
        self.ledger.recover()
        if self.is_enabled:
            self.core.trust.appoint_issuers(self.reconfiguration.target.issuers)

    @property
    def is_enabled(self) -> bool:
        """Whether this node has seen a charter."""
        return bool(self.ledger.position.charter)

    @property
    def is_catching_up(self) -> bool:
        """Whether the state is still incomplete after joining or after a reset."""
        return self.is_enabled and not self.ledger.position.is_synced

    # Requests to the voters.

    @property
    def is_leader(self) -> bool:
        """Whether this node believes that it is the leader."""
        return self._participant.is_leader

    def propose(self, kind: str, payload: bytes, now: Now, done: Done | None = None) -> None:
        """Starts a proposal."""
        self._participant.propose(kind, payload, now, done)

    def read(self, now: Now, done: Done, *, timeout_us: int = 0, is_periodic: bool = False) -> None:
        """Starts a linearizable read."""
        self._participant.read(now, done, timeout_us=timeout_us, is_periodic=is_periodic)

    def has_quorum_answered(self, since_us: int) -> bool:
        """Whether a quorum has answered any read since then."""
        return self._participant.has_quorum_answered(since_us)
