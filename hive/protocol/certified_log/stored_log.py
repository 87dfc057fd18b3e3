"""The governance log as this node has stored it, and the state that it gives.

The log changes only through a `Participant`, which `hive.protocol.consensus` supplies. A peer
without links starts with none, unless it is a quorum by itself: no voter could answer it.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Protocol, TypeVar

from hive.protocol.certified_log.anchors.branches import Branches
from hive.protocol.certified_log.anchors.state import Frontier, LiveRoots
from hive.protocol.certified_log.application import NO_QUORUM, Application, Done, Probe, Proposer
from hive.protocol.certified_log.ledger import Ledger
from hive.protocol.certified_log.members import Members
from hive.protocol.certified_log.reconfiguration import Reconfiguration
from hive.protocol.certified_log.storage import Storage
from hive.protocol.certified_log.upgrades import Upgrades
from hive.protocol.component import Component
from hive.protocol.core import Core
from hive.protocol.roster.members import ListedNodes
from hive.protocol.roster.nodes import NodeRoster
from hive.protocol.settings.governance import GovernanceConfig
from hive.wire.clock import Now
from hive.wire.version import EXTENSIONS

A = TypeVar("A", bound=Application)


class Participant(Proposer, Protocol):
    """This node's part in consensus."""

    @property
    def is_leader(self) -> bool: ...

    def read(
        self, now: Now, done: Done, *, timeout_us: int = 0, is_periodic: bool = False
    ) -> None: ...

    def has_quorum_answered(self, since_us: int) -> bool: ...

    def abandoned(self, first: int, last: int) -> None: ...


class StoredLog(Component):
    """The ledger and its applications. It passes their requests on to the participant."""

    version = EXTENSIONS

    def __init__(
        self,
        core: Core,
        config: GovernanceConfig,
        listed: ListedNodes,
        participant: Callable[[], Participant | None],
    ) -> None:
        super().__init__(core)
        self.config = config
        self._find_participant = participant
        self.storage = Storage(core.reader)
        self.ledger = ledger = Ledger(self.storage, core.trust, core.formats, self._abandoned)
        self.branches = Branches(core, self.storage)
        self.roster = NodeRoster(core, listed)
        self.members = Members(core, config, ledger, self, listed)
        self.reconfiguration = Reconfiguration(core, config, ledger, self)
        self.upgrades = Upgrades(core, ledger, self.members, self.reconfiguration, self)
        for application in (
            self.members,
            self.reconfiguration,
            self.upgrades,
            Probe(),
            # Before the frontier, so that the index of roots is current for its proposals.
            LiveRoots(core, ledger, self.members, lambda: self.find(Frontier).closed_ms),
            Frontier(ledger, lambda: self.find(LiveRoots).table),
        ):
            self.register(application)

    @property
    def participant(self) -> Participant | None:
        return self._find_participant()

    def _abandoned(self, first: int, last: int) -> None:
        assert self.participant is not None  # nothing else installs a snapshot or rolls back
        self.participant.abandoned(first, last)

    def register(self, application: Application) -> None:
        """Adds an application. Call it before the peer recovers.

        At any time, it can instead replace one of its own class or of a base class. It then takes
        over that application's state. `Anchoring` replaces `Frontier` in this way.
        """
        applications, by_kind = self.ledger.applications, self.ledger.by_kind
        earlier = next((each for each in applications if each.name == application.name), None)
        if earlier is not None and isinstance(application, type(earlier)):
            application.restore(earlier.snapshot())
            applications[applications.index(earlier)] = application
        else:
            assert not any(kind in by_kind for kind in application.kinds)
            applications.append(application)
        by_kind.update(dict.fromkeys(application.kinds, application))

    def find(self, cls: type[A]) -> A:
        """The registered application of a class. Do not keep it, because it can be replaced."""
        application = self.ledger.by_kind[cls.kinds[0]]
        assert isinstance(application, cls)
        return application

    def recover(self, now: Now) -> None:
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

    @property
    def is_quorum_alone(self) -> bool:
        """Whether this node can add entries and get a lease without any other node."""
        configuration, own = self.ledger.voters.configuration, self.core.own.peer
        return own in configuration.electorate and configuration.is_quorum([own])

    # Requests to the voters.

    @property
    def is_leader(self) -> bool:
        """Whether this node believes that it is the leader."""
        return self.participant is not None and self.participant.is_leader

    def propose(self, kind: str, payload: bytes, now: Now, done: Done | None = None) -> None:
        """Starts a proposal. Without a participant it fails at once."""
        if self.participant is not None:
            self.participant.propose(kind, payload, now, done)
        elif done is not None:
            done(NO_QUORUM)

    def read(self, now: Now, done: Done, *, timeout_us: int = 0, is_periodic: bool = False) -> None:
        """Starts a linearizable read. Without a participant it is never answered."""
        if self.participant is not None:
            self.participant.read(now, done, timeout_us=timeout_us, is_periodic=is_periodic)

    def has_quorum_answered(self, since_us: int) -> bool:
        """Whether a quorum has answered any read since then."""
        return self.participant is not None and self.participant.has_quorum_answered(since_us)
