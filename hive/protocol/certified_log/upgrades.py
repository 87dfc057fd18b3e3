"""The oldest wire protocol that may take part in the log.

A node of protocol 5 skips a command or a policy that it cannot parse, and keeps taking leases as if
it had applied it. So an `upgrade` command is committed before any entry that needs a newer
protocol. From then on, older nodes receive no governance frames. They see a network partition,
which policies already tolerate.

An upgrade to `NEW_FORMATS` concerns the whole federation: it also switches on new trust records,
and older nodes are then refused at the handshake. Without a log, the root's holders decide it with
a charter. A log that is enabled or reset later repeats the decision as a command.

When a proposal raises the log to protocol 6, this happens to a node of protocol 5 (commit
`dfe5b32`):

- A voter, or any node that the leader knows to be old: the proposal is refused and names it.
  Upgrade or revoke it. A voter that the leader has not heard from blocks it too.
- One that was stopped, or joins later: it gets neither the log nor data under a policy, like a node
  that is partitioned. `hive governance status` on its peers names it. It catches up once upgraded.
- One rolled back after the upgrade: it refuses to open its store, and calls `governance/position`
  damaged. The store is intact: install the newer release again.

After the switch to protocol 7, an older node that joins with an invite is told to upgrade hive. One
that connects reports `versions_apart` with both ranges, in its log and in `hive doctor`. One that
opens the store of a node that knew of the switch reports "the governance log needs protocol 7",
also where there is no log.

After the switch, as-of answers become final again once every known node has anchored its history.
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
from hive.protocol.certified_log.charter import SignedCharter, verify_upgrade
from hive.protocol.certified_log.entries import Command
from hive.protocol.certified_log.ledger import Ledger, first_position
from hive.protocol.certified_log.members import Members
from hive.protocol.certified_log.reconfiguration import Reconfiguration
from hive.protocol.certified_log.storage import PREFIX, Storage
from hive.protocol.core import Core
from hive.protocol.ports import PutMeta
from hive.trust.verification.state import TrustState
from hive.wire.clock import SECOND_US, Now
from hive.wire.ids import RecordId, peer_id
from hive.wire.version import EXTENSIONS, NEW_FORMATS, OWN

UPGRADE: Final = "upgrade"
"""The payload is the protocol version, as one byte."""
CHARTER_NAME: Final = "upgrade-charter"
RETRY_US: Final = 5 * SECOND_US


class _Log(Proposer, Protocol):
    storage: Storage

    @property
    def is_leader(self) -> bool: ...


def founding_writes(untrusted: SignedCharter, trust: TrustState) -> list[PutMeta]:
    """What `Upgrades.adopt` would store, for a new home whose node has never run."""
    verify_upgrade(untrusted, trust)
    return [PutMeta(PREFIX + CHARTER_NAME, untrusted.to_body()), first_position(NEW_FORMATS)]


class Upgrades(Application):
    """Applies `upgrade` commands, which raise `Ledger.protocol`."""

    name = UPGRADE
    kinds = (UPGRADE,)

    def __init__(
        self,
        core: Core,
        ledger: Ledger,
        members: Members,
        reconfiguration: Reconfiguration,
        log: _Log | None = None,
    ) -> None:
        self._core, self._ledger, self._log = core, ledger, log
        self._members, self._reconfiguration = members, reconfiguration
        self._is_proposing = False

    @property
    def charter(self) -> SignedCharter | None:
        """The root holders' decision to upgrade, if this node has it."""
        log = self._log if self._core.formats.is_upgraded else None
        return log.storage.get(CHARTER_NAME, SignedCharter) if log else None

    def adopt(self, untrusted: SignedCharter) -> None:
        """Switches on the new formats. Raises `StateError` unless the root's holders signed it."""
        if self._log and not self._core.formats.is_upgraded:
            verify_upgrade(untrusted, self._core.trust)
            self._core.formats.raise_to(NEW_FORMATS)
            self._log.storage.put(CHARTER_NAME, untrusted)
            self._ledger.save_protocol()

    def poll(self, now: Now) -> None:
        log, protocol = self._log, self._core.formats.protocol
        if log is None or protocol <= self._ledger.protocol:
            self.deadline = None
        elif now.monotonic_us >= (self.deadline or 0):
            self.deadline = now.monotonic_us + (RETRY_US if log.is_leader else SECOND_US)
            if log.is_leader and not self._is_proposing:
                self._is_proposing = True
                log.propose(UPGRADE, bytes([protocol]), now, self._proposed)

    def _proposed(self, outcome: Outcome) -> None:
        self._is_proposing = False

    def outdated(self, protocol: int, now: Now) -> list[str]:
        """The valid nodes that are known to use the log with an older protocol."""
        return sorted(
            each.name
            for each in self._members.nodes.values()
            if (contact := self._core.contacts.get(peer_id(each.node, each.org)))
            and EXTENSIONS <= contact.version < protocol
            and self._core.member_chain(RecordId(each.record), now)
        )

    def validate(self, command: Command, check: Validation) -> str:
        if len(command.payload) != 1 or not EXTENSIONS < command.payload[0] <= OWN.newest:
            return "the voters do not support this protocol"
        core, protocol = self._core, command.payload[0]
        if not check.is_leader or protocol <= max(self._ledger.protocol, core.formats.protocol):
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
