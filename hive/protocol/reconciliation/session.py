"""The state of one session with one peer, from `Probe` to `Done`."""

from __future__ import annotations

from collections import deque
from dataclasses import field

from hive.lazy_dataclass import dataclass
from hive.protocol.reconciliation.elements import Window
from hive.protocol.reconciliation.messages import SessionMessage
from hive.wire.clock import MonotonicUs
from hive.wire.ids import Digest, PeerId, digest


@dataclass(slots=True)
class Comparison:
    """The progress of one namespace. `moved` means that its heads showed deltas to transfer."""

    has_heads: bool = False
    states_differ: bool = False
    moved: bool = False


@dataclass(frozen=True, slots=True)
class Dirty:
    """A time bucket that differs, with each side's number of deltas in it."""

    number: int
    own_count: int
    their_count: int

    @property
    def count(self) -> int:
        """The larger of the two counts."""
        return max(self.own_count, self.their_count)


@dataclass(slots=True, eq=False)
class Session:
    """A session's state between messages. `key` is empty until both salts are known.

    `is_own` means that this node is the initiator. `awaiting` counts the replies that it still
    expects. `found` counts the fetches that the session queued. `dirty` holds the buckets still to
    compare by id, oldest first, and `window` those being compared. `inbox` queues the messages that
    arrive while a reply is being computed. `has_refused` means that the responder left out a
    namespace which the initiator wanted to compare.
    """

    peer: PeerId
    id: bytes
    is_own: bool
    deadline: MonotonicUs
    last_deadline: MonotonicUs
    own_root: Digest
    their_root: Digest
    key: bytes = b""
    salt: bytes = b""
    awaiting: int = 0
    messages: int = 0
    found: int = 0
    has_refused: bool = False
    is_busy: bool = False
    is_over: bool = False
    namespaces: dict[str, Comparison] = field(default_factory=dict)
    inbox: deque[SessionMessage] = field(default_factory=deque)
    dirty: deque[tuple[str, int, deque[Dirty]]] = field(default_factory=deque)
    window: Window | None = None

    def is_long(self, messages_max: int) -> bool:
        """True if further pages of roots should wait for the next session."""
        return 2 * self.messages >= messages_max


def session_key(initiator_salt: bytes, responder_salt: bytes) -> bytes:
    """The 32-byte key for a session's short digests and ids."""
    return digest("hive/reconciliation-session", initiator_salt + responder_salt)
