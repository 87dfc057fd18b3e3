"""The oldest wire protocol that may take part in the log.

A node of protocol 5 skips a command or a policy that it cannot parse, and keeps taking leases as if
it had applied it. So an `upgrade` command is committed before any entry that needs a newer
protocol. From then on, older nodes receive no governance frames. They see a network partition,
which policies already tolerate.
"""

from __future__ import annotations

from typing import Final

from hive.protocol.consensus.application import Application, Applied, Validation
from hive.protocol.consensus.entries import Command
from hive.protocol.consensus.ledger import Ledger
from hive.protocol.consensus.members import Members
from hive.protocol.consensus.reconfiguration import Reconfiguration
from hive.protocol.core import Core
from hive.wire.clock import Now
from hive.wire.ids import RecordId, peer_id
from hive.wire.version import EXTENSIONS, OWN

UPGRADE: Final = "upgrade"
"""The payload is the protocol version, as one byte."""


class Upgrades(Application):
    """Applies `upgrade` commands, which raise `Ledger.protocol`."""

    name = UPGRADE
    kinds = (UPGRADE,)

    def __init__(
        self, core: Core, ledger: Ledger, members: Members, reconfiguration: Reconfiguration
    ) -> None:
        self._core, self._ledger = core, ledger
        self._members, self._reconfiguration = members, reconfiguration

    def outdated(self, protocol: int, now: Now) -> list[str]:
        """The valid nodes that are known to use the log with an older protocol."""
        return sorted(
            each.name
            for each in self._members.nodes.values()
            if (contact := self._core.contacts.get(peer_id(each.node, each.org)))
            and EXTENSIONS <= contact.version < protocol
            and self._core.live_chain(RecordId(each.record), now)
        )

    def validate(self, command: Command, check: Validation) -> str:
        if len(command.payload) != 1 or not EXTENSIONS < command.payload[0] <= OWN.newest:
            return "the voters do not support this protocol"
        core, protocol = self._core, command.payload[0]
        if not check.is_leader or protocol <= self._ledger.protocol:
            return ""
        # Every node keeps a stream to the leader. A voter whose version the leader does not know
        # may be too old.
        names = self.outdated(protocol, check.now) + [
            each.name
            for each in (*self._ledger.voters.members, *self._reconfiguration.target.voters)
            if each.peer != core.own.peer and not core.contacts.speaks(each.peer, protocol)
        ]
        return f"these nodes are older or stopped: {', '.join(sorted(set(names)))}" if names else ""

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
