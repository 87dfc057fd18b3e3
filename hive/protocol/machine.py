"""The interface, events and effects that all state machines share.

A machine is a deterministic `handle(event, now) -> effects` with one `deadline`. Its driver sends
`Ticked()` once the deadline has passed, and an early tick does nothing. Signing and verifying are
effects. Their results come back as events with the same token, an integer that the machine chose.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple, NewType, Protocol, TypeVar

from hive.lazy_dataclass import dataclass
from hive.wire.clock import MonotonicUs, Now
from hive.wire.ids import Digest, PeerId

Token = NewType("Token", int)


@dataclass(frozen=True, slots=True)
class Ticked:
    """The deadline may have passed."""


@dataclass(frozen=True, slots=True)
class Received:
    """A message from an authenticated peer; its payload is still untrusted."""

    sender: PeerId
    untrusted_payload: bytes


class Check(NamedTuple):
    """One signature to verify: `label` and `digest` are its subject."""

    algorithm: int
    public_key: bytes
    label: str
    digest: Digest
    signature: bytes


@dataclass(frozen=True, slots=True)
class Verified:
    """The answer to `Verify`: one verdict for each check, in order."""

    token: Token
    verdicts: tuple[bool, ...]


@dataclass(frozen=True, slots=True)
class SignatureMade:
    """The answer to `Sign`; the signature is empty if signing failed."""

    token: Token
    signature: bytes


@dataclass(frozen=True, slots=True)
class Send:
    """Sends a message to an authenticated peer. Delivery is best effort."""

    receiver: PeerId
    payload: bytes


@dataclass(frozen=True, slots=True)
class Verify:
    """Asks the driver to verify a batch of signatures."""

    token: Token
    checks: tuple[Check, ...]


@dataclass(frozen=True, slots=True)
class Sign:
    """Asks the driver to sign a digest under a label with this node's own key."""

    token: Token
    label: str
    digest: Digest


Event = TypeVar("Event", contravariant=True)
Effect = TypeVar("Effect", covariant=True)


def earliest(*times: int | None) -> MonotonicUs | None:
    """The earliest of these times, or None if all are None."""
    first: int | None = None
    for time in times:
        if time is not None and (first is None or time < first):
            first = time
    return None if first is None else MonotonicUs(first)


def is_due(deadline: MonotonicUs | None, now: Now) -> bool:
    """Whether to tick a machine. One without a deadline is ticked, as it may not have started."""
    return deadline is None or deadline <= now.monotonic_us


class Machine(Protocol[Event, Effect]):
    """A pure, deterministic state machine."""

    @property
    def deadline(self) -> MonotonicUs | None:
        """The monotonic time of the next `Ticked`, or None if it needs none."""

    def handle(self, event: Event, now: Now) -> Sequence[Effect]:
        """Takes one event and returns the effects in the order in which they must happen."""
