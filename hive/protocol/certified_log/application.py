"""The interface between the governance log and the state machines that it replicates.

A new kind of command subclasses `Application` and registers with the log.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Container
from dataclasses import field
from typing import Final, Protocol, TypeAlias

from hive.lazy_dataclass import dataclass
from hive.protocol.certified_log.entries import Command
from hive.trust.envelope import Signed
from hive.trust.verification.chain import Chain
from hive.trust.verification.state import TrustState
from hive.wire.clock import Now
from hive.wire.ids import RecordId
from hive.wire.schema import Record

RETRY: Final = "not valid yet"
"""Returned by `Application.validate` if it cannot decide yet; the voter retries shortly."""


@dataclass(frozen=True, slots=True)
class Outcome:
    """The result of a proposal or a read. A proposal may still be applied after a result with
    `is_unavailable`."""

    index: int = 0
    refusal: str = ""
    is_unavailable: bool = False

    @property
    def ok(self) -> bool:
        """Whether the request succeeded; the local state then includes entry `index`."""
        return not self.refusal


Done: TypeAlias = Callable[[Outcome], None]
NO_QUORUM: Final = Outcome(refusal="no quorum of voters answered in time", is_unavailable=True)


class Proposer(Protocol):
    """How an application proposes a command."""

    def propose(self, kind: str, payload: bytes, now: Now, done: Done | None = None) -> None: ...


@dataclass(frozen=True, slots=True)
class Applied:
    """The position and time of the entry that holds a command."""

    generation: int
    index: int
    at_ms: int


@dataclass(slots=True)
class Validation:
    """The context in which a voter validates a command. `at_ms` is the time of its entry."""

    trust: TrustState
    revocations: Container[bytes]
    """The ids of the revocations that are recorded in the governance log."""
    now: Now
    at_ms: int
    is_leader: bool
    used: dict[RecordId, None] = field(default_factory=dict)
    missing: list[RecordId] = field(default_factory=list)

    def record(self, record: bytes) -> Signed[Record] | None:
        """Looks up a trust record. An unknown one is fetched, and the verdict becomes `RETRY`."""
        signed = self.trust.recalled(RecordId(record))
        if signed is None:
            self.missing.append(RecordId(record))
        elif (chain := self.trust.chain_of(signed.id)) is not None:
            self.used |= dict.fromkeys(chain.record_ids)
        return signed

    def chain(self, record: bytes) -> Chain | None:
        """The chain of a record that is valid at the entry's time and not revoked."""
        chain = self.trust.chain_of(RecordId(record)) if self.record(record) else None
        if chain is None or not chain.is_valid_at(self.at_ms) or self.is_revoked(chain):
            return None
        return chain

    def is_revoked(self, chain: Chain) -> bool:
        """Whether the chain is revoked. The leader counts every revocation that it knows, and a
        follower only those recorded in the governance log."""
        ended = self.trust.ended_by(chain)
        return ended is not None and (self.is_leader or ended.revocation in self.revocations)


class Application(ABC):
    """A replicated state machine that owns some kinds of command.

    `MalformedFrame` from `validate` or `apply` counts as a refusal.
    """

    name: str
    kinds: tuple[str, ...]
    idempotent_kinds: tuple[str, ...] = ()
    """The kinds that a node proposes again after a timeout. The log takes only one of the copies,
    and its outcome answers them all."""
    background_kinds: tuple[str, ...] = ()
    """The kinds for which no client waits. The leader takes them last, and in larger batches."""
    deadline: int | None = None
    """When to call `poll` next, in monotonic microseconds."""

    @abstractmethod
    def validate(self, command: Command, check: Validation) -> str:
        """Runs on each voter before it acknowledges. Returns "", `RETRY` or a reason to refuse.

        Every honest voter must eventually accept what an honest leader accepts. So a check that can
        pass now and fail later must run only if `check.is_leader`.
        """

    @abstractmethod
    def apply(self, command: Command, at: Applied) -> str:
        """Runs on every node in log order. Returns "" or why the command had no effect.

        It may depend only on its arguments and on replicated state. All commands of an entry were
        validated against the same state, so conflicts between them are decided here.
        """

    @abstractmethod
    def snapshot(self) -> bytes:
        """The replicated state in a canonical encoding; empty for the initial state."""

    @abstractmethod
    def restore(self, state: bytes) -> None:
        """Replaces the replicated state with a snapshot."""

    def generation_started(self) -> None:  # noqa: B027 (optional hook)
        """Called on every node at the log's first entry and at each reset, which may have lost
        entries. The rules of `apply` hold here too."""

    def snapshot_installed(self) -> None:  # noqa: B027 (optional hook)
        """Called after `restore` if the snapshot came from a peer, and so entries were skipped."""

    def reads_history(self) -> bool:
        """True while this application needs old entries, which delays pruning."""
        return False

    def poll(self, now: Now) -> None:  # noqa: B027 (optional hook)
        """Runs after the state changed and when `deadline` is due. It may propose and read."""


class Probe(Application):
    """A command without effect, with which an operator checks that the log commits."""

    name = "probe"
    kinds = ("probe",)

    def validate(self, command: Command, check: Validation) -> str:
        return "a probe has no payload" if command.payload else ""

    def apply(self, command: Command, at: Applied) -> str:
        return ""

    def snapshot(self) -> bytes:
        return b""

    def restore(self, state: bytes) -> None:
        """There is no state."""
