"""The DHT of an admissible set: discovery whose world is only those who may hold a namespace.

A restricted namespace has no record in the global DHT (P7). Its providers are found by a machine of
this module, one for each admissible set, that differs from the global one in whom it knows:

1. Contacts enter only where `admits` says that their verified record puts them in the set; whoever
   else a member names counts as unreachable, so nothing is asked of it or stored at it.
2. The same is asked anew of each message, coming and going: who left the set is not heard and
   hears nothing more. Between two members it travels in their own sealed box, as all datagrams do.
3. Each message ends in the tag of its set, as a node may lie in several.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Final

from hive.protocol.discovery.config import DiscoveryConfig
from hive.protocol.discovery.events import (
    ContactDied,
    ContactVerified,
    DiscoveryEffect,
    DiscoveryEvent,
)
from hive.protocol.discovery.kademlia import Discovery
from hive.protocol.discovery.records import KeyBook
from hive.protocol.machine import Received, Send
from hive.wire.clock import Now
from hive.wire.codec import encode
from hive.wire.ids import PeerId, digest
from hive.wire.randomness import Stream

TAG_BYTES: Final = 8


@dataclass(frozen=True, slots=True)
class Scope:
    """An admissible set by its regions, sorted; without any it is everybody.

    `region_of` says where a peer stands at this moment by its verified record; None: unknown.
    """

    regions: tuple[str, ...]
    region_of: Callable[[PeerId], str | None]

    @property
    def tag(self) -> bytes:
        """What its messages end in; those of the global DHT have none."""
        return digest("hive/scope", encode(self.regions))[:TAG_BYTES] if self.regions else b""

    def admits(self, peer: PeerId) -> bool:
        """Whether a peer lies in the set."""
        return not self.regions or self.region_of(peer) in self.regions

    def excludes(self, peer: PeerId) -> bool:
        """Whether a peer is known to stand elsewhere."""
        return self.region_of(peer) is not None and not self.admits(peer)


class ScopedDiscovery(Discovery):
    """One admissible set's DHT."""

    def __init__(
        self, own: PeerId, config: DiscoveryConfig, key_book: KeyBook, stream: Stream, scope: Scope
    ) -> None:
        room = min(config.answer_bytes_max, DiscoveryConfig().answer_bytes_max - TAG_BYTES)
        config = replace(config, answer_bytes_max=room)
        super().__init__(own, config, key_book, stream)
        self._scope = scope
        self._tag = scope.tag

    def handle(self, event: DiscoveryEvent, now: Now) -> list[DiscoveryEffect]:
        """Takes one event; contacts and messages from outside the set go no further."""
        admits = self._scope.admits
        if isinstance(event, Received):
            if not admits(event.sender) or not event.untrusted_payload.endswith(self._tag):
                self.counts.strays += 1
                return []
            event = Received(event.sender, event.untrusted_payload[:-TAG_BYTES])
        elif isinstance(event, ContactVerified) and not admits(event.contact.peer):
            event = ContactDied(event.contact.peer)
        return [
            Send(each.receiver, each.payload + self._tag) if isinstance(each, Send) else each
            for each in super().handle(event, now)
            if not isinstance(each, Send) or admits(each.receiver)
        ]
