"""Connects the datagram state machine to a real or simulated network and to the peer."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from functools import partial

import trio

from hive.addresses import Address, is_numeric
from hive.errors import TransportError
from hive.protocol import events as ev
from hive.protocol.machine import Ticked
from hive.transport.datagrams import events as wire
from hive.transport.datagrams.interfaces import Interfaces
from hive.transport.datagrams.machine import DatagramMachine
from hive.transport.ports import DatagramCarrier
from hive.wire.clock import MonotonicUs, Now


class Datagrams:
    """Runs one datagram machine. `transmit` sends a datagram without blocking, `post` delivers
    events to the peer, and `read` is the clock."""

    def __init__(
        self,
        machine: DatagramMachine,
        transmit: Callable[[Address, bytes], None],
        post: Callable[[ev.Event], None],
        read: Callable[[], Now],
        *,
        on_version_mismatch: Callable[[wire.VersionsApart], None],
        receive_buffer_bytes: int | None,
    ) -> None:
        self.machine = machine
        self.transmit = transmit
        self._post = post
        self._read = read
        self.apart: wire.VersionsApart | None = None
        """The last peer seen that has no protocol version in common with this node."""
        self.on_version_mismatch = on_version_mismatch
        self.receive_buffer_bytes = receive_buffer_bytes
        """The smallest kernel buffer of the sockets; None on a simulated network."""
        self.sent_count = self.sent_bytes = 0
        self.payload_bytes: Counter[int] = Counter()
        """Payload bytes that the peer has sent, by datagram kind."""
        self.received_count = self.received_bytes = 0

    @property
    def deadline(self) -> MonotonicUs | None:
        """The time of the machine's next tick."""
        return self.machine.deadline

    def tick(self) -> None:
        self.feed(Ticked())

    def feed(self, event: wire.Event) -> None:
        """Passes an event to the machine and performs its effects."""
        self._perform(self.machine.handle(event, self._read()))

    def perform(self, effect: ev.Effect) -> bool:
        """Performs a datagram effect. Returns False if the caller must also handle it."""
        match effect:
            case ev.SendDatagram():
                self.payload_bytes[effect.kind] += len(effect.payload)
                self.feed(wire.Outgoing(effect.receiver, effect.kind, effect.payload))
            case ev.Dial() if is_numeric(effect.endpoint.host):
                self.feed(wire.Dialled((effect.endpoint.host, effect.endpoint.port)))
            case ev.Dial():
                pass  # never resolve a name that a peer supplied: DNS would block the socket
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
                            self._endpoint(effect.address),
                            effect.untrusted_records,
                            effect.is_called,
                        )
                    )
                case wire.PeerReached():
                    self._reached(effect)
                case wire.PeerUnreachable():
                    self._unreachable(effect)
                case wire.VersionsApart():
                    self.apart = effect
                    self.on_version_mismatch(effect)

    def _endpoint(self, address: Address) -> ev.Endpoint:
        """The protocol's name for one of the machine's addresses."""
        return ev.Endpoint(*address)

    def _reached(self, reached: wire.PeerReached) -> None:
        if self.apart is not None and self.apart.address == reached.address:
            self.apart = None  # one of the two nodes was upgraded
        self._post(ev.Reached(reached.peer_id, self._endpoint(reached.address), reached.version))

    def _unreachable(self, failed: wire.PeerUnreachable) -> None:
        self._post(ev.Unreachable(failed.peer_id, self._endpoint(failed.address)))

    def handle_datagram(self, address: Address, untrusted: bytes, now: Now) -> Address | None:
        """Handles one datagram. Returns the sender's address if it proved reachable."""
        self.received_count += 1
        self.received_bytes += len(untrusted)
        effects = self.machine.handle(wire.Arrived(address, untrusted), now)
        self._perform(effects)
        first = effects[0] if effects else None
        return first.address if isinstance(first, wire.Greeted | wire.PeerReached) else None

    def _handle_batch(
        self,
        carrier: DatagramCarrier,
        interfaces: Interfaces,
        batch: Sequence[tuple[Address, bytes]],
    ) -> None:
        now = self._read()
        for address, untrusted in batch:
            interfaces.answering(carrier, address)
            shown = self.handle_datagram(address, untrusted, now)
            if shown is not None:
                interfaces.heard(carrier, shown)
        interfaces.answered()

    async def receive(
        self,
        carrier: DatagramCarrier,
        interfaces: Interfaces,
        attend: Callable[[Callable[[], None]], None],
    ) -> None:
        """Reads one socket until it closes. `attend` is given a function that handles one batch,
        and must call it."""
        while True:
            try:
                batch = await carrier.receive()
            except TransportError:
                return
            attend(partial(self._handle_batch, carrier, interfaces, batch))
            await trio.lowlevel.checkpoint()

    async def flush(self, carrier: DatagramCarrier) -> None:
        """Sends the datagrams that the kernel did not accept at once, until the socket closes."""
        try:
            await carrier.flush()
        except TransportError:
            return
