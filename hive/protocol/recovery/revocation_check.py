"""After a restore, asks the peers for their revocations, and records who has confirmed them."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from hive.lazy_dataclass import dataclass
from hive.protocol.commands import Command, Done
from hive.protocol.component import Component
from hive.protocol.core import Core, Effects
from hive.protocol.events import CloseStream, Reply, RequestId, SendFrame, Store
from hive.protocol.messages import WantRevocations
from hive.protocol.persistence.write_queue import WriteQueue
from hive.protocol.ports import PutMeta
from hive.wire.clock import MILLISECOND_US, SECOND_US, Now
from hive.wire.ids import DIGEST_BYTES, Digest, PeerId, RecordId

ASK_INTERVAL_US: Final = 10 * SECOND_US
_WHOLE_LIST: Final = WantRevocations(Digest(bytes(DIGEST_BYTES)))
"""No list has this root, so a peer answers even if it has the same revocations as this node."""


@dataclass(frozen=True, slots=True)
class ConfirmRevocations(Command):
    """The operator states that no revocation is missing. Answered by `Done` once that is stored."""


class RevocationCheck(Component):
    """Maintains `core.access.confirmation`."""

    connects_before_greeting = True
    has_upkeep = True
    commands = (ConfirmRevocations,)

    def __init__(self, core: Core, write_queue: WriteQueue) -> None:
        super().__init__(core)
        self._write_queue, self._state = write_queue, core.access.confirmation
        self._missing: dict[bytes, list[RecordId]] = {}
        """By organisation, what this node still lacks of the last list from one of its nodes."""
        self._ask_at_us = 0

    def load(self, now: Now) -> None:
        self._state.load(self.core.reader)

    def connected(self, peer: PeerId, now: Now) -> Effects:
        is_wanted = self._state.wants_witness(self.core.contacts.org_of(peer))
        return [SendFrame(peer, _WHOLE_LIST.to_body())] if is_wanted else []

    def listed(self, ids: Sequence[RecordId], sender: PeerId) -> None:
        """Takes a peer's complete list. `RecordSync` fetches the revocations in it."""
        org = self.core.contacts.org_of(sender)
        if org and self._state.wants_witness(org):
            self._missing[org] = [id for id in ids if self.core.trust.signed(id) is None]

    def ticked(self, now: Now) -> Effects:
        if not self._state.restored_ms:
            return []
        effects: Effects = []
        for org, missing in list(self._missing.items()):
            if all(map(self.core.trust.signed, missing)):
                del self._missing[org]
                effects += self._add_witness(org)
        if now.monotonic_us >= self._ask_at_us:
            self._ask_at_us = now.monotonic_us + ASK_INTERVAL_US
            effects += [x for peer in self.core.connected for x in self.connected(peer, now)]
        return effects

    def _add_witness(self, org: bytes) -> Effects:
        if not self._state.wants_witness(org):  # its own expulsion may have arrived meanwhile
            return []
        withheld = self._withheld()
        return [self._store(self._state.add_witness(org)), *self._reopen(withheld)]

    def asked(self, request: RequestId, command: Command, now: Now) -> Effects:
        withheld = self._withheld()
        store = self._store(self._state.confirm(now.wall_us // MILLISECOND_US))
        self._write_queue.decline_on_failure(store.token, request)
        return [store, *self._reopen(withheld), Reply(request, Done())]

    def _withheld(self) -> list[PeerId]:
        return list(filter(self.core.access.is_withheld_from, self.core.connected))

    def _reopen(self, withheld: list[PeerId]) -> Effects:
        """Peers agree on what they replicate when their link opens, so these need a new link."""
        return [CloseStream(x) for x in withheld if not self.core.access.is_withheld_from(x)]

    def _store(self, write: PutMeta) -> Store:
        return self._write_queue.store(self.core.tokens.fresh(), (write,))
