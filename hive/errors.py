"""The exception hierarchy, grouped by who is at fault.

    HiveError
    ├── LocalError      our caller's fault
    │     ConfigError · StateError · DeltaTooLarge · NotPermitted
    ├── RemoteError     the peer's fault
    │     MalformedFrame · ProtocolViolation · Refused
    └── ResourceError   disk or network
          StoreError · TransportError · QuorumNotMet · LeaseLost · CustodyUnavailable

A refusal is a value first (`hive.protocol.refusals.Refusal`); `Refused` is its form at the API.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

RETRYABLE_REFUSALS: Final = (
    "clock_ahead",
    "durability_not_met",
    "law_changed",
    "log_ahead",
    "log_handed_over",
    "no_lease",
    "not_fresh",
    "parent_ahead",
    "replication_lag",
    "store_failed",
    "store_full",
    "writer_not_valid",
)
"""The refusals whose cause is the node's state, and not the write."""


class HiveError(Exception):
    """Every error hive raises on purpose; `hint` says to a person what to do next."""

    is_retryable: bool = False
    """Whether the same call can succeed later or on another node. It may have had an effect."""

    def __init__(self, message: str, *, hint: str = "", is_retryable: bool | None = None) -> None:
        super().__init__(message)
        self._hint = hint
        self.__notes__ = [f"hint: {hint}"] if hint else []
        if is_retryable is not None:
            self.is_retryable = is_retryable

    @property
    def hint(self) -> str:
        """What to do next. It is also one of the exception's notes, so a traceback shows it."""
        return self._hint

    @hint.setter
    def hint(self, hint: str) -> None:
        others = [note for note in self.__notes__ if note != f"hint: {self._hint}"]
        self.__notes__ = [f"hint: {hint}", *others] if hint else others
        self._hint = hint

    def __reduce__(self) -> tuple[object, ...]:
        """By default, pickle passes the message to the constructor, which may take other things."""
        return _blank_error, (type(self),), {**self.__dict__, "args": self.args}


def _blank_error(kind: type[HiveError]) -> HiveError:
    return kind.__new__(kind)


class LocalError(HiveError):
    """The caller of this process asked for something it may not or cannot have."""


class ConfigError(LocalError):
    """A setting is missing, out of range or contradicts another; nothing was changed."""


class StateError(LocalError):
    """The request does not fit the present state; nothing was changed."""


class DeltaTooLarge(LocalError):
    """The content exceeds a bound of the format; nothing was written."""


class NotPermitted(LocalError):
    """No capability of the caller covers the request; nothing was written."""


class Conflict(StateError):
    """A compare-and-set failed: the key is absent, present or at another version."""


class NotFound(StateError):
    """The named item does not exist here, or the caller may not read it."""


class Unauthenticated(NotPermitted):
    """The bearer token is missing, unknown, revoked or expired."""


class BudgetSpent(NotPermitted):
    """Too little privacy budget is left for an aggregate query; nothing was charged."""


class RemoteError(HiveError):
    """Bytes or behaviour from outside broke a rule."""


class MalformedFrame(RemoteError):
    """Bytes that do not decode to the announced shape, or not canonically."""


class ProtocolViolation(RemoteError):
    """Well-formed bytes at a moment or from a peer where the protocol forbids them."""


class Refused(RemoteError):
    """Ingress refused a delta or record; `step` is the ingress step and `reason` its name.

    If a call with several writes was refused part of the way, `ids` has those that were stored.
    `message` replaces the standard text, which has only the `detail` and the reason.
    """

    def __init__(
        self, reason: str, step: int, *, detail: str = "", hint: str = "", message: str = ""
    ) -> None:
        standard = f"{detail or 'the write was refused'} ({reason})"
        super().__init__(message or standard, hint=hint)
        self.reason = reason
        self.step = step
        self.is_retryable = reason in RETRYABLE_REFUSALS
        self.ids: list[str] = []

    @property
    def is_node_removed(self) -> bool:
        """Whether the node is retired or revoked. No other node would serve a revoked agent."""
        return self.reason == "revoked" and self.is_retryable


class ResourceError(HiveError):
    """Disk or network did not serve."""

    is_retryable = True


class StoreError(ResourceError):
    """The store could not keep or give what it should; what was acknowledged is intact."""


class TransportError(ResourceError):
    """A link could not be made or broke."""


class CustodyUnavailable(ResourceError):
    """The device or ssh-agent that holds a key is locked, does not answer, or answers wrongly."""


class QuorumNotMet(ResourceError):
    """Too few voters or holders answered."""


class NotYetDurable(QuorumNotMet):
    """The deltas in `ids` are stored on this node, but have not met their durability class."""

    is_retryable = False  # the same call would store them again

    def __init__(self, message: str, *, hint: str = "", ids: Sequence[str] = ()) -> None:
        super().__init__(message, hint=hint)
        self.ids = list(ids)


class NotYetReplicated(ResourceError):
    """The node has not received a write that the call must see; the call was not run."""


class LeaseLost(ResourceError):
    """The writer's lease ran out before the acknowledgement."""


FAMILY = (
    LocalError,
    ConfigError,
    StateError,
    DeltaTooLarge,
    NotPermitted,
    NotFound,
    Conflict,
    Unauthenticated,
    BudgetSpent,
    RemoteError,
    MalformedFrame,
    ProtocolViolation,
    ResourceError,
    StoreError,
    TransportError,
    CustodyUnavailable,
    QuorumNotMet,
    NotYetDurable,
    NotYetReplicated,
    LeaseLost,
)
"""The members that carry a message and a hint and nothing else (`Refused` carries more)."""


class DamagedMetadata(StoreError):
    """A named value in the store does not decode. `name` is the prefix of what must go with it."""

    def __init__(self, message: str, *, hint: str = "", name: str = "") -> None:
        remedy = f"stop the node and run `hive repair --discard {name}`"
        super().__init__(message, hint=hint or remedy)
        self.name = name


class StoreDamaged(StoreError):
    """Stored data is missing or does not decode; the disk itself may work."""


class RebuildNeeded(StoreError):
    """The store has damage that cannot be repaired in place."""


class LineError(ConfigError):
    """A mistake in a text that the caller supplied. The message starts with the line's number."""


NOT_CURRENT = "This answer may be outdated."
"""The start of a warning, which goes on with the cause."""
DAMAGED_HINT = (
    "run `hive repair`, which keeps what is intact and fetches the rest from peers, or from a "
    "backup with `--from BACKUP`"
)
REBUILD_HINT = "stop the node with `hive down`, then run `hive repair` to rebuild the store"


def extra_hint(extra: str) -> str:
    """How to add an optional dependency, for both documented ways to install hive."""
    return (
        f"in a clone of hive, run `pip install '.[{extra}]'`, or "
        f"`uv tool install --reinstall '.[{extra}]'` if uv installed hive"
    )


def innermost(error: BaseException) -> BaseException:
    """Unwraps nested exception groups that hold a single error."""
    while isinstance(error, BaseExceptionGroup) and len(error.exceptions) == 1:
        error = error.exceptions[0]
    return error
