"""A simulated node: a peer with its disk, clocks, keys, CPU and links."""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass, field
from typing import Protocol

from hive.node import clocks
from hive.node.concurrency.origins import DIRECT
from hive.node.network.datagrams import Datagrams
from hive.node.runtime.inbox import Inbox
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
from .events import NodeEvent
from .livelock import StormDetector


class Machine(Protocol):
    """A peer, or a wrapper around one."""

    @property
    def core(self) -> Core:
        """The state that the peer's components share."""

    @property
    def hierarchy(self) -> Hierarchy:
        """The peer's membership views."""

    @property
    def deadline(self) -> MonotonicUs | None:
        """When the peer next needs a tick."""

    def handle(self, event: ev.Event, now: Now) -> Effects:
        """Handles one event and returns its effects."""

    def recover(self, now: Now) -> None:
        """Rebuilds the in-memory state from the store."""


class ActiveFault(Protocol):
    """A fault that is active at a node."""

    @property
    def keeps_down(self) -> bool:
        """Whether the node must stay down while the fault lasts."""


class Custody:
    """The keys a node can sign with."""

    __slots__ = ("by_digest",)

    def __init__(self, *signers: SigningKey) -> None:
        self.by_digest = {signer.public.digest: signer for signer in signers}

    def holds(self, key: Digest) -> bool:
        """Whether the node can sign with this key."""
        return key in self.by_digest


@dataclass(frozen=True, slots=True, kw_only=True)
class Identity:
    """A node's names, record, address and agents."""

    org: str
    name: str
    region: str
    record: Signed[NodeRecord]
    endpoint: ev.Endpoint
    agents: tuple[Signed[AgentRecord], ...] = ()
    is_issuer: bool = False


def _unattached_inbox() -> Inbox:
    """The queue of a node whose peer is not running."""
    return Inbox(clocks.read, lambda peer: b"", lambda frame, org: DIRECT, lambda flow: False)


@dataclass(slots=True, kw_only=True)
class Node:
    """One node; `peer` is None while it is down."""

    number: int
    identity: Identity
    id: PeerId
    custody: Custody
    records: tuple[bytes, ...]
    watch: StormDetector
    disk: Disk = field(default_factory=Disk)
    clock: Clock = field(default_factory=Clock)
    peer: Machine | None = None
    unwrapped: Peer = field(init=False)
    """The latest peer without any wrapper around it, for reads outside the state machine."""
    boot: int = 0
    versions: Versions = OWN
    may_author: bool = True
    weight: float = 1.0
    """How many nodes this one stands for in the figures of a run."""
    counterpart: int | None = None
    """If most of its cell is absent, the node whose traffic within a cell counts as its own."""
    troubles: list[ActiveFault] = field(default_factory=list)

    # The CPU: the time that each event takes, and the events that wait for it.
    cost_us: int = 0
    frame_cost_us: int = 0
    delta_cost_us: int = 0
    """Further time for each frame received, and for each new delta or trust record."""
    cpu_us: int = 0
    """The time spent so far."""
    agent_sign_us: int = 0
    """Extra time for the next signature by its agent's key, as with a slow hardware token."""
    free_us: int = 0
    inbox: deque[tuple[int, NodeEvent]] = field(default_factory=deque)
    """What has arrived while the CPU was busy, as in a socket's buffer."""
    lanes: Inbox = field(default_factory=_unattached_inbox)
    """The events for the peer, in the queue of a real node."""
    is_draining: bool = False
    """Whether the CPU is working through those two, so that new events must queue."""
    tick_by_us: int | None = None
    """When a due tick stops waiting for the datagrams that were queued before it."""
    dropped_count: int = 0
    alarm_us: int | None = None
    power_cut: int | None = None
    """If set, power is lost during the next write, and this many waiting batches survive."""

    # Links, by the number of the other node.
    datagrams: Datagrams | None = None
    changed_count: int = 0
    """The number of corrupted datagrams sent to this node."""
    admitted: dict[int, None] = field(default_factory=dict)
    dialling: dict[int, int] = field(default_factory=dict)
    streams: dict[int, int] = field(default_factory=dict)
    stream_count: int = 0

    # Signatures, over all restarts.
    signed_count: int = 0
    verified_count: int = 0

    # User requests and their answers.
    answers: dict[int, Answer] = field(default_factory=dict)
    asked_count: int = 0

    @property
    def is_up(self) -> bool:
        """Whether the node is running."""
        return self.peer is not None

    @property
    def store(self) -> StoreReader:
        """The node's durable data."""
        return self.disk.store

    @property
    def machine(self) -> Machine:
        """The peer. The node must be running."""
        assert self.peer is not None
        return self.peer

    def forget_links(self) -> None:
        """Clears the connections, queued events and timers of a node that stops."""
        for table in (self.admitted, self.streams, self.dialling):
            table.clear()
        self.datagrams = None
        self.inbox.clear()
        self.lanes = _unattached_inbox()
        self.is_draining = False
        self.tick_by_us = None
        self.alarm_us = self.power_cut = None
        self.free_us = 0
