"""Links whose datagrams are not encrypted, so that nodes can start as contacts of each other.

A datagram is its kind in one byte and then its payload, and counts with its encrypted size. The
handshake has the steps of `hive.transport.datagrams.handshake`, and both peers verify the other's
record. Loss delays a step instead of dropping it, which stands for its retransmission.
"""

from __future__ import annotations

from typing import Final

from hive.protocol import events as ev
from hive.transport.datagrams.events import OwnIdentity

from ..peers.world.events import Datagram
from ..peers.world.links import Links
from ..peers.world.nodes import Node

SEAL_BYTES: Final = 106
"""What the header and encryption add to a datagram."""

HELLO, COOKIE, CLAIM, WELCOME, CONFIRM, RESET = range(6)
"""The handshake's steps. The kinds of a peer's own datagrams begin at 16."""
_STEP_BYTES: Final = {HELLO: 1_200, COOKIE: 50, CLAIM: 600, WELCOME: 700, CONFIRM: 120, RESET: 30}
"""The approximate size of each step."""


class PlainLinks(Links):
    """Carries datagrams between nodes that have admitted each other. Streams are as in `Links`."""

    def begin(self, node: Node, own: OwnIdentity, seed: bytes) -> None:
        """Does nothing, because `node.admitted` is all the state of this transport."""

    def perform(self, node: Node, effect: ev.Effect) -> bool:
        match effect:
            case ev.SendDatagram():
                self._send_datagram(node, effect)
            case ev.Dial(at):
                if (other := self._by_address.get((at.host, at.port))) is not None:
                    self._send_step(node, other, HELLO)
            case ev.AdmitContact():
                self._accept_greeting(node, effect)
            case _:
                return self._perform_on_stream(node, effect)
        return True

    def _send_datagram(self, node: Node, sent: ev.SendDatagram) -> None:
        world = self._world
        other = world.number_of(sent.receiver)
        if other is None or other not in node.admitted:
            return
        size = len(sent.payload) + SEAL_BYTES
        packet = world.network.packet(node.number, other, size, world.now_us)
        self._carry_datagram(packet, Datagram(bytes([sent.kind]) + sent.payload))

    def _send_step(self, node: Node, other: int, step: int) -> None:
        world = self._world
        packet = world.network.frame(node.number, other, _STEP_BYTES[step], world.now_us)
        if not packet.is_lost:
            self._carry_in_order(packet, Datagram(bytes([step])))

    def _accept_greeting(self, node: Node, effect: ev.AdmitContact) -> None:
        other = self._world.number_of(effect.peer)
        if other is None:
            return
        node.admitted[other] = None
        if effect.conversation[0] == CLAIM:
            self._send_step(node, other, WELCOME)
        else:
            self._send_step(node, other, CONFIRM)
            self._enqueue(node, ev.Reached(effect.peer, effect.endpoint))

    def _datagram(self, node: Node, source: int, event: Datagram) -> None:
        world, kind = self._world, event.payload[0]
        sender = world.nodes[source]
        at = sender.identity.endpoint
        if kind == RESET:
            self._send_step(node, source, HELLO)
        elif kind == HELLO:
            self._send_step(node, source, COOKIE)
        elif kind == COOKIE:
            self._send_step(node, source, CLAIM)
        elif kind in (CLAIM, WELCOME):
            world.handle(node, ev.Greeted(event.payload, at, sender.records[:1], kind == WELCOME))
        elif source not in node.admitted:  # this node has restarted
            self._send_step(node, source, RESET)
        elif kind == CONFIRM:
            world.handle(node, ev.Reached(sender.id, at))
        else:
            world.handle(node, ev.DatagramOpened(sender.id, kind, event.payload[1:]))
