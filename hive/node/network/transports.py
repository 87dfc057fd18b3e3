"""The peer's way to the network: its datagrams and links while the ports are open.

The driver runs before the ports open and after they close, and a command never opens them. So the
driver and the listener share this part. While the node is offline, it drops every effect.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from hive.node.network.datagrams import Datagrams
from hive.node.network.links import Links
from hive.protocol import events as ev


class Transports:
    """`datagrams` and `links` are None while the node is offline."""

    def __init__(self) -> None:
        self.datagrams: Datagrams | None = None
        self.links: Links | None = None

    @contextmanager
    def online(self, datagrams: Datagrams, links: Links) -> Iterator[None]:
        """Carries the peer's effects until the block ends."""
        self.datagrams = datagrams
        self.links = links
        try:
            yield
        finally:
            self.datagrams = None
            self.links = None

    def perform(self, effect: ev.Effect) -> None:
        """Performs an effect on the datagrams or on a link's stream, and ignores any other."""
        if self.datagrams is not None and self.datagrams.perform(effect):
            return
        if self.links is None:
            return
        match effect:
            case ev.OpenStream():
                self.links.open(effect)
            case ev.CloseStream():
                self.links.close(effect.peer)
            case ev.TryStream():
                self.links.attempt(effect.peer)
            case ev.RetireContact():
                self.links.retire(effect.peer)
            case _:
                pass
