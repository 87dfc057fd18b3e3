"""A simulated node: a peer with its disk, clocks, keys, CPU and links."""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass, field
from typing import Protocol

from hive.node.network.datagrams import Datagrams
from hive.protocol import events as ev
from hive.protocol.commands import Answer
from hive.protocol.core import Core, Effects
from hive.protocol.membership.hierarchy import Hierarchy
from hive.protocol.peer import Peer
from hive.protocol.ports import StoreReader
from hive.trust.crypto.keys import SigningKey
from hive.trust.envelope import Signed
from hive.trust.records import AgentRecord, NodeRecord
from hive.wire.clock import MonotonicUs, Now
from hive.wire.ids import Digest, PeerId
from hive.wire.version import OWN, Versions

from .clocks import Clock
from .disks import Disk
from .events import Happening
from .livelock import Watch


class Machine(Protocol):
    """A whole peer, or something that lies around one."""

    @property
    def core(self) -> Core:
        """What its parts share."""

    @property
    def hierarchy(self) -> Hierarchy:
        """Who is alive, as it sees it."""

    @property
    def deadline(self) -> MonotonicUs | None:
        """When it next wants a tick."""

    def handle(self, event: ev.Event, now: Now) -> Effects:
        """Takes one event."""

    def recover(self, now: Now) -> None:
        """Rebuilds what follows from the store."""


class Trouble(Protocol):
    """Something that is wrong with a node for a while."""

    @property
    def keeps_down(self) -> bool:
        """Whether the node cannot run meanwhile."""


class Custody:
    """The keys a node can sign with."""

    __slots__ = ("by_digest",)

    def __init__(self, *signers: SigningKey) -> None:
        self.by_digest = {signer.public.digest: signer for signer in signers}

    def holds(self, key: Digest) -> bool:
        """Whether signatures by this key will be made."""
        return key in self.by_digest


@dataclass(frozen=True, slots=True, kw_only=True)
class Identity:
    """Who a node is, and whose keys it holds."""

    org: str
    name: str
    region: str
    record: Signed[NodeRecord]
    endpoint: ev.Endpoint
    agents: tuple[Signed[AgentRecord], ...] = ()
    is_issuer: bool = False


@dataclass(slots=True, kw_only=True)
class Node:
    """One node; `peer` is None while it is down."""

    number: int
    identity: Identity
    id: PeerId
    custody: Custody
    records: tuple[bytes, ...]
    watch: Watch
    disk: Disk = field(default_factory=Disk)
    clock: Clock = field(default_factory=Clock)
    peer: Machine | None = None
    unwrapped: Peer = field(init=False)
    """The latest peer without any wrapper around it, for reads outside the state machine."""
    boot: int = 0
    versions: Versions = OWN
    may_author: bool = True
    troubles: list[Trouble] = field(default_factory=list)

    # The processor: what one event costs, and what waits for it.
    cost_us: int = 0
    agent_sign_us: int = 0
    """Extra time for the next signature by its agent's key, as with a slow hardware token."""
    free_us: int = 0
    inbox: deque[tuple[int, Happening]] = field(default_factory=deque)
    dropped_count: int = 0
    alarm_us: int | None = None
    power_cut: int | None = None
    """At its next write the power goes, when so many of the batches that wait are on the disk."""

    # Links, by the number of the other node.
    datagrams: Datagrams | None = None
    changed_count: int = 0
    """Datagrams that were changed on their way to it."""
    admitted: dict[int, None] = field(default_factory=dict)
    dialling: dict[int, int] = field(default_factory=dict)
    streams: dict[int, int] = field(default_factory=dict)
    stream_count: int = 0

    # Users.
    answers: dict[int, Answer] = field(default_factory=dict)
    asked_count: int = 0

    @property
    def is_up(self) -> bool:
        """Whether it runs."""
        return self.peer is not None

    @property
    def store(self) -> StoreReader:
        """What is durable."""
        return self.disk.store

    @property
    def machine(self) -> Machine:
        """The peer of a node that runs."""
        assert self.peer is not None
        return self.peer

    def forget_links(self) -> None:
        """A new life knows nobody."""
        for table in (self.admitted, self.streams, self.dialling):
            table.clear()
        self.datagrams = None
        self.inbox.clear()
        self.alarm_us = self.power_cut = None
        self.free_us = 0
