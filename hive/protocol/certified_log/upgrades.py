"""The oldest wire protocol that may take part in the log.

A log's entries are signed, so they cannot be migrated. Every log therefore starts under the rules
of protocol 5, and an `upgrade` command raises its protocol for the entries that follow. Reaching
`NEW_FORMATS` is *the switch*: from there on the log takes anchor roots and policy watermarks, and
nodes prune it.

Every node proposes the command while the log is below `Formats.protocol`. That needs no root key,
because the handshake already refuses older nodes. The command is one entry, so a crash leaves the
log on one side of it, and the next start proposes it again if necessary.

The proposal fails while there is no quorum. An older leader also refuses it while it knows a
still older node, or has not heard from a voter. Until the switch this node anchors nothing.
After it, as-of answers become final again once every known node has anchored its history.
"""

from __future__ import annotations

from typing import Final, Protocol

from hive.protocol.certified_log.application import (
    Application,
    Applied,
    Outcome,
    Proposer,
    Validation,
)
from hive.protocol.certified_log.entries import Command
from hive.protocol.certified_log.ledger import Ledger
from hive.protocol.core import Core
from hive.wire.clock import SECOND_US, Now
from hive.wire.version import EXTENSIONS

UPGRADE: Final = "upgrade"
"""The payload is the protocol version, as one byte."""
RETRY_US: Final = 5 * SECOND_US
"""The time between two proposals. Other nodes give the leader as long to make the first."""


class _Log(Proposer, Protocol):
    @property
    def is_leader(self) -> bool: ...

    @property
    def is_catching_up(self) -> bool: ...


class Upgrades(Application):
    """Proposes and applies `upgrade` commands, which raise `Ledger.protocol`."""

    name = UPGRADE
    kinds = (UPGRADE,)

    def __init__(self, core: Core, ledger: Ledger, log: _Log) -> None:
        self._core = core
        self._ledger = ledger
        self._log = log
        self._due_us: int | None = None
        self._is_proposing = False
        self._outcome: Outcome | None = None

    @property
    def refusal(self) -> str:
        """Why the leader refused this node's last proposal; empty if it did not."""
        outcome = self._outcome
        return outcome.refusal if outcome and not outcome.is_unavailable else ""

    def poll(self, now: Now) -> None:
        protocol = self._core.formats.protocol
        if protocol <= self._ledger.protocol:
            self.deadline = self._due_us = self._outcome = None
            return
        self.deadline = now.monotonic_us + SECOND_US
        if self._due_us is None or self._log.is_catching_up:
            self._due_us = now.monotonic_us + RETRY_US
        is_first = self._log.is_leader and self._outcome is None
        if not self._is_proposing and (is_first or now.monotonic_us >= self._due_us):
            self._is_proposing = True
            self._due_us = now.monotonic_us + RETRY_US
            self._log.propose(UPGRADE, bytes([protocol]), now, self._proposed)

    def _proposed(self, outcome: Outcome) -> None:
        self._is_proposing = False
        self._outcome = outcome

    def validate(self, command: Command, check: Validation) -> str:
        # Every node that this one admits speaks such a protocol, so the command strands none.
        payload = command.payload
        is_supported = len(payload) == 1 and EXTENSIONS < payload[0] <= self._core.formats.protocol
        return "" if is_supported else "the voters do not support this protocol"

    def apply(self, command: Command, at: Applied) -> str:
        self._set(max((self._ledger.protocol, *command.payload)))
        return ""

    def snapshot(self) -> bytes:
        return bytes([self._ledger.protocol]) if self._ledger.protocol > EXTENSIONS else b""

    def restore(self, state: bytes) -> None:
        self._set(state[0] if state else EXTENSIONS)

    def _set(self, protocol: int) -> None:
        self._ledger.protocol = self._core.policies.protocol = protocol
        self._core.formats.raise_to(protocol)
