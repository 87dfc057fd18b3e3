"""The one interface between `Peer` and its parts.

A component declares the frames, datagrams, commands and events that it handles, and overrides the
hooks that it needs. `Peer` decodes each frame, charges the sender's rate limit and calls the hook.
A hook that is not overridden is never called, so an idle component costs nothing per event.

A component's `deadline` is registered in `core.timers`. `Peer` registers it again after each frame,
datagram, command, result or tick that is addressed to the component. Code that changes the deadline
in any other way, as in a method that another component calls, must call `reschedule`.

Namespace data that a component sends must pass `core.access.may_hold`.
"""

from __future__ import annotations

from typing import ClassVar, Final, Protocol, TypeAlias

from hive.protocol.commands import Command
from hive.protocol.core import Core, Effects
from hive.protocol.events import DatagramOpened, Event, RequestId, SendFrame
from hive.protocol.machine import Token
from hive.protocol.refusals import Refusal
from hive.wire.clock import Hlc, MonotonicUs, Now
from hive.wire.ids import PeerId
from hive.wire.schema import Record
from hive.wire.version import OWN

Cost: TypeAlias = tuple[int, int]
"""The signature checks and the requests that a message costs its sender, beside its bytes."""
REQUEST_DATAGRAM: Final[Cost] = (0, 1)


class Relay(Protocol):
    """Reaches holders that have no link to this node; see `receipt_relay`."""

    def ask(self, target: PeerId, request: Record, now: Now, *, may_search: bool = True) -> Effects:
        """Sends a request through other holders."""

    def answered(self, sender: PeerId, answer: Record, now: Now) -> Effects:
        """Passes a neighbour's answer on to the nodes that asked through this one."""


class Component:
    """Base class of the parts of a peer. `Assembly` builds and lists them."""

    version: ClassVar[int] = OWN.floor
    """The lowest wire protocol that has `frames`. A node penalises the sender of an unknown frame,
    so `send` and `connected` skip a peer until a greeting has shown that it speaks this one.
    """
    connects_before_greeting: ClassVar[bool] = False
    """Whether `connected` is instead called once for each link, as soon as it opens."""
    frames: ClassVar[tuple[type[Record], ...]] = ()
    """The frame types that are passed to `received`."""
    unbilled_frames: ClassVar[tuple[type[Record], ...]] = ()
    """The frame types for which the sender is not charged the bytes of the replies."""
    linkless_frames: ClassVar[tuple[type[Record], ...]] = ()
    """Those of `frames` that a contact without a link may send in a `DISSEMINATION` datagram."""
    takes_other_frames: ClassVar[bool] = False
    """Whether the frames that no component declares are passed to `received_raw`."""
    datagrams: ClassVar[tuple[int, ...]] = ()
    """The kinds of sealed datagrams that are passed to `datagram`."""
    commands: ClassVar[tuple[type[Command], ...]] = ()
    """The command types that are passed to `asked`."""
    events: ClassVar[tuple[type[Event], ...]] = ()
    """The transport's events about contacts that are passed to `notified`."""
    has_upkeep: ClassVar[bool] = False
    """Whether `ticked` also has periodic work without a deadline; see `peer.UPKEEP_US`."""
    sees_all_stores: ClassVar[bool] = False
    """Whether `stored` is called for every write, such as those of ingress."""

    def __init__(self, core: Core) -> None:
        self.core = core

    def reschedule(self) -> None:
        """Has `deadline` read again after the current event."""
        self.core.timers.reschedule(self)

    def store_token(self) -> Token:
        """The token for one `Store` effect. Once that is durable, it is passed to `stored`."""
        return self.core.tokens.route_store(self)

    def send(self, peer: PeerId, message: Record) -> Effects:
        """The frame, or nothing if the peer is not connected or does not speak `version`."""
        if peer not in self.core.connected or not self.core.contacts.speaks(peer, self.version):
            return []
        return [SendFrame(peer, message.to_body())]

    # Messages and commands: called on the component that declares them.

    def cost(self, message: Record) -> Cost | None:
        """What a frame costs its sender; None if the component charges for the content itself."""
        return 1, 0

    def received(self, message: Record, sender: PeerId, now: Now) -> Effects:
        """One of `frames` has arrived. It is well-formed, but its content is untrusted."""
        raise NotImplementedError(message.LABEL)

    def received_by_datagram(self, message: Record, sender: PeerId, now: Now) -> Effects:
        """Like `received`, for a frame in a datagram. Reply by datagram to keep the link idle."""
        return self.received(message, sender, now)

    def received_raw(
        self, untrusted: bytes, sender: PeerId, now: Now, *, by_datagram: bool
    ) -> Effects:
        """Handles a frame that no component declares. Its sender has already been charged."""
        raise NotImplementedError

    def datagram_cost(self, event: DatagramOpened) -> Cost | None:
        """What a datagram costs its sender; None if it is read even beyond the rate limit."""
        return REQUEST_DATAGRAM

    def datagram(self, event: DatagramOpened, now: Now) -> Effects:
        """One of `datagrams` has arrived. Its payload is not decoded yet."""
        raise NotImplementedError(event.kind)

    def asked(self, request: RequestId, command: Command, now: Now) -> Effects:
        """One of `commands` was issued. Answer with one `Reply`, now or later."""
        raise NotImplementedError(type(command).__name__)

    def notified(self, event: Event, now: Now) -> Effects:
        """One of `events` has happened."""
        raise NotImplementedError(type(event).__name__)

    # Results: called on the component that asked for them.

    def signed(self, token: Token, signature: bytes, now: Now) -> Effects:
        """Handles the result of `core.sign`. The signature is empty if signing failed."""
        return []

    def verified(self, token: Token, verdicts: tuple[bool, ...], now: Now) -> Effects:
        """Handles one verdict per check, or none if a datagram's sender was over its rate limit."""
        return []

    def stored(self, token: Token, now: Now) -> Effects:
        """The write with this `store_token` is durable. See also `sees_all_stores`."""
        return []

    # Called on every component, in the order of `Assembly.components`.

    def load(self, now: Now) -> None:
        """The first phase of a start: loads what other components need for `recover`."""

    def recover(self, now: Now) -> None:
        """The second phase of a start. Trust records, withdrawals and quotas are loaded by now."""

    @property
    def deadline(self) -> MonotonicUs | None:
        """The latest time at which `ticked` must be called."""
        return None

    def ticked(self, now: Now) -> Effects:
        """Called once `deadline` has passed and, with `has_upkeep`, periodically."""
        return []

    def connected(self, peer: PeerId, now: Now) -> Effects:
        """A link to the peer is open, and the peer speaks `version`.

        It is called again after each later greeting. See also `connects_before_greeting`.
        """
        return []

    def disconnected(self, peer: PeerId, now: Now) -> Effects:
        """The link to a peer of any version has closed, or could not be opened."""
        return []

    def changed(self, namespace: str, stamp: Hlc | None, now: Now) -> Effects:
        """A stored write changed a namespace at timestamp `stamp`, or anywhere if it is None."""
        return []

    def store_failed(self, token: Token, refusal: Refusal, now: Now) -> Effects:
        """A `Store` effect of any component failed, and the effects after it were dropped."""
        return []

    def after_event(self, now: Now) -> Effects:
        """Called at the end of every event, so keep it to one comparison when there is no work."""
        return []
