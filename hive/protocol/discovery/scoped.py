"""A separate DHT for the peers that may hold a restricted namespace (its *admissible set*).

A restricted namespace has no record in the global DHT (invariant P7). Its providers are found
through one `ScopedDiscovery` per admissible set, which adds three rules:

- A contact is added only if its verified record places it in the set. Any other peer counts as
  unreachable, so nothing is requested from it or stored at it.
- Every message is checked again, in both directions, so a peer that leaves the set is cut off. Like
  all datagrams, the messages are encrypted end to end.
- Each message ends with the tag of its set, because a node may be in several.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Final

from hive.lazy_dataclass import dataclass
from hive.protocol.discovery.contact import Contact
from hive.protocol.discovery.events import (
    ContactDied,
    ContactVerified,
    DiscoveryEffect,
    DiscoveryEvent,
)
from hive.protocol.discovery.kademlia import Discovery
from hive.protocol.discovery.records import KeyBook
from hive.protocol.machine import Received, Send
from hive.protocol.settings.discovery import DiscoveryConfig
from hive.wire.clock import Now
from hive.wire.codec import encode
from hive.wire.ids import PeerId, digest
from hive.wire.randomness import Stream

TAG_BYTES: Final = 8


@dataclass(frozen=True, slots=True)
class Scope:
    """An admissible set, given by its sorted regions. With no regions it admits every peer.

    `region_of` returns the region in a peer's current verified record, or None if it is unknown.
    """

    regions: tuple[str, ...]
    region_of: Callable[[PeerId], str | None]

    @property
    def tag(self) -> bytes:
        """The suffix of this set's messages. Empty for the global DHT."""
        return digest("hive/scope", encode(self.regions))[:TAG_BYTES] if self.regions else b""

    def admits(self, peer: PeerId) -> bool:
        """Whether the peer is in the set."""
        return not self.regions or self.region_of(peer) in self.regions

    def excludes(self, peer: PeerId) -> bool:
        """Whether the peer's region is known and outside the set."""
        return self.region_of(peer) is not None and not self.admits(peer)


class ScopedDiscovery(Discovery):
    """One admissible set's DHT."""

    def __init__(
        self,
        own: PeerId,
        config: DiscoveryConfig,
        key_book: KeyBook,
        stream: Stream,
        scope: Scope,
        contact_of: Callable[[PeerId], Contact | None],
    ) -> None:
        room = min(config.answer_bytes_max, DiscoveryConfig().answer_bytes_max - TAG_BYTES)
        config = replace(config, answer_bytes_max=room)
        super().__init__(own, config, key_book, stream, contact_of)
        self._scope = scope
        self._tag = scope.tag

    def handle(self, event: DiscoveryEvent, now: Now) -> list[DiscoveryEffect]:
        """Handles one event, dropping contacts and messages that are outside the set."""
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
