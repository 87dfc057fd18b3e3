"""The part of the driver that facades use. The driver builds them, so they cannot import it."""

from __future__ import annotations

from typing import Protocol

from hive.protocol.commands import Answer, Command
from hive.protocol.machine import Ticked
from hive.protocol.peer import Peer


class Driving(Protocol):
    peer: Peer

    def post(self, event: Ticked) -> None:
        """Queues an event for the peer."""

    async def ask(self, command: Command) -> Answer:
        """Queues a command and waits for its answer."""
