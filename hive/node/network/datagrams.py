"""Connects the datagram state machine to a real or simulated network and to the peer."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from functools import partial

import trio

from hive.errors import TransportError
from hive.node import clocks
from hive.protocol import events as ev
from hive.protocol.machine import Ticked
from hive.transport import events as wire
from hive.transport.addresses import Address, is_numeric
from hive.transport.datagram import DatagramMachine
from hive.transport.interfaces import Interfaces
from hive.transport.ports import DatagramCarrier
from hive.wire.clock import MonotonicUs, Now


class Datagrams:
    """One machine; `transmit` sends a datagram to an address and never waits, `post` takes the
    peer's events, `read` gives the time."""

    def __init__(
        self,
        machine: DatagramMachine,
        transmit: Callable[[Address, bytes], None],
        post: Callable[[ev.Event], None],
        read: Callable[[], Now] = clocks.read,
    ) -> None:
        self.machine = machine
        self.transmit = transmit
        self._post = post
        self._read = read
        self.apart: wire.VersionsApart | None = None
        """The last one whose protocol versions do not meet ours."""
        self.told_apart: Callable[[wire.VersionsApart], None] = lambda apart: None
        self.receive_buffer_bytes: int | None = None
        """The smallest kernel buffer of the sockets; None on a simulated network."""
        self.sent_count = self.sent_bytes = 0
        self.said_bytes: Counter[int] = Counter()
        """Payloads that the peer sent, by kind: who of its machines talks how much."""
        self.heard_count = self.heard_bytes = 0

    @property
    def deadline(self) -> MonotonicUs | None:
        """When the machine next wants a tick."""
        return self.machine.deadline

    def tick(self) -> None:
        """The machine's deadline may have passed."""
        self.feed(Ticked())

    def feed(self, event: wire.Event) -> None:
        """Hands the machine an event and carries out what it asks for."""
        self._perform(self.machine.handle(event, self._read()))

    def perform(self, effect: ev.Effect) -> bool:
        """Carries out a peer's effect that is about datagrams; False where it is not."""
        match effect:
            case ev.SendDatagram():
                self.said_bytes[effect.kind] += len(effect.payload)
                self.feed(wire.Outgoing(effect.receiver, effect.kind, effect.payload))
            case ev.Dial() if is_numeric(effect.endpoint.host):
                self.feed(wire.Dialled((effect.endpoint.host, effect.endpoint.port)))
            case ev.Dial():
                pass  # a pointer of a peer's; the socket would wait for somebody's name server
            case ev.AdmitContact():
                address = (effect.endpoint.host, effect.endpoint.port)
                self.feed(
                    wire.ContactAdmitted(
                        effect.conversation, effect.peer, effect.org, address, effect.datagram_key
                    )
                )
            case ev.RefuseContact():
                self.feed(wire.ContactRefused(effect.conversation))
            case ev.WantChain():
                self.feed(wire.RecordsWanted(effect.conversation))
            case ev.RetireContact():
                self.feed(wire.ContactRetired(effect.peer))
                return False
            case _:
                return False
        return True

    def _perform(self, effects: Sequence[wire.Effect]) -> None:
        for effect in effects:
            match effect:
                case wire.Transmit():
                    self.sent_count += 1
                    self.sent_bytes += len(effect.datagram)
                    self.transmit(effect.address, effect.datagram)
                case wire.Opened():
                    self._post(
                        ev.DatagramOpened(effect.peer_id, effect.kind, effect.untrusted_payload)
                    )
                case wire.Greeted():
                    self._post(
                        ev.Greeted(
                            effect.conversation,
                            ev.Endpoint(*effect.address),
                            effect.untrusted_records,
                            effect.is_called,
                        )
                    )
                case wire.PeerReached():
                    self._post(
                        ev.Reached(effect.peer_id, ev.Endpoint(*effect.address), effect.version)
                    )
                case wire.PeerUnreachable():
                    self._post(ev.Unreachable(effect.peer_id, ev.Endpoint(*effect.address)))
                case wire.VersionsApart():
                    self.apart = effect
                    self.told_apart(effect)

    def hear(self, address: Address, untrusted: bytes, now: Now) -> Address | None:
        """One datagram arrived; gives the address at which it showed that somebody receives."""
        self.heard_count += 1
        self.heard_bytes += len(untrusted)
        effects = self.machine.handle(wire.Arrived(address, untrusted), now)
        self._perform(effects)
        first = effects[0] if effects else None
        return first.address if isinstance(first, wire.Greeted | wire.PeerReached) else None

    def _hear_all(
        self,
        carrier: DatagramCarrier,
        interfaces: Interfaces,
        batch: Sequence[tuple[Address, bytes]],
    ) -> None:
        now = self._read()
        for address, untrusted in batch:
            interfaces.answering(carrier, address)
            shown = self.hear(address, untrusted, now)
            if shown is not None:
                interfaces.heard(carrier, shown)
        interfaces.answered()

    async def receive(
        self,
        carrier: DatagramCarrier,
        interfaces: Interfaces,
        attend: Callable[[Callable[[], None]], None],
    ) -> None:
        """Feeds everything that arrives at one socket, until it closes; `attend` runs what does."""
        while True:
            try:
                batch = await carrier.receive()
            except TransportError:
                return
            attend(partial(self._hear_all, carrier, interfaces, batch))
            await trio.lowlevel.checkpoint()

    async def flush(self, carrier: DatagramCarrier) -> None:
        """Sends what the kernel did not take at once, until the socket closes."""
        try:
            await carrier.flush()
        except TransportError:
            return
