"""The holder's side: signs a receipt once the requested deltas are synced to a backend."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import field
from typing import Annotated, Final

from hive.lazy_dataclass import dataclass
from hive.memory.deltas.delta import commitment_of
from hive.memory.deltas.log import State
from hive.memory.durability import LMDB
from hive.memory.proofs.storage_receipts import Ids, Namespace, SignedReceipt, StorageReceipt
from hive.protocol.commands import Command, Done
from hive.protocol.component import Component, Cost
from hive.protocol.core import Core, Effects
from hive.protocol.durability.commands import BackendCommitted
from hive.protocol.durability.placement import Placement
from hive.protocol.events import ReceiptNews, Reply, RequestId
from hive.protocol.limits.bounded import BoundedMap, SharedMap
from hive.protocol.machine import Sign, Token
from hive.trust.capability import NAME_BYTES_MAX
from hive.wire.clock import MILLISECOND_US, SECOND_US, Now
from hive.wire.codec import Array, Fields, Text
from hive.wire.ids import DeltaId, PeerId
from hive.wire.schema import Record, record

BACKEND_COUNT_MAX: Final = 4
WATCH_COUNT_MAX: Final = 1_024
WATCH_US: Final = 5 * SECOND_US
"""How long a request waits for its deltas. A writer that is still waiting repeats it sooner."""

_BACKEND: Final = Fields((Text(NAME_BYTES_MAX), Text(NAME_BYTES_MAX)))


@record("want-storage-receipt", 1, bytes_max=16_384)
class WantReceipt(Record):
    """Asks for a receipt from each backend, as soon as it has all of these deltas."""

    namespace: Namespace
    ids: Ids


@record("not-subscribed", 1, bytes_max=512)
class NotSubscribed(Record):
    """The sender does not replicate the namespace, so forgets would not reach a copy there."""

    namespace: Namespace


@record("storage-backends", 1, bytes_max=4_096)
class Backends(Record):
    """The name and zone of the sender's backends other than LMDB."""

    backends: Annotated[tuple[tuple[str, str], ...], Array(_BACKEND, BACKEND_COUNT_MAX)]


@dataclass(slots=True)
class _Watch:
    until_us: int
    rows: list[int] = field(default_factory=list)
    signed_for: list[str] = field(default_factory=list)


class ReceiptSigner(Component):
    """Signs storage receipts for other nodes and for this node's own `ReceiptCollector`."""

    sees_all_stores = True
    frames = (WantReceipt, NotSubscribed, Backends)
    commands = (BackendCommitted,)

    def __init__(
        self,
        core: Core,
        placement: Placement,
        wants: Callable[[str], bool],
        deliver_own: Callable[[SignedReceipt, Now], Effects],
    ) -> None:
        super().__init__(core)
        self._placement, self._wants, self._deliver_own = placement, wants, deliver_own
        self.backends: dict[str, BackendCommitted] = {}
        self._watches: SharedMap[tuple[PeerId, WantReceipt], _Watch] = SharedMap(WATCH_COUNT_MAX, 1)
        self._signing: BoundedMap[Token, tuple[PeerId, StorageReceipt]]
        self._signing = BoundedMap(WATCH_COUNT_MAX)

    def cost(self, message: Record) -> Cost:
        return (1 + len(message.ids) // 4 if isinstance(message, WantReceipt) else 1), 0

    def connected(self, peer: PeerId, now: Now) -> Effects:
        self._placement.invalidate()
        own = self._placement.backends.get(self.core.own.peer)
        return self.send(peer, Backends(own)) if own else []

    def asked(self, request: RequestId, command: Command, now: Now) -> Effects:
        assert isinstance(command, BackendCommitted)
        assert command.backend != LMDB
        core, effects = self.core, Effects()
        self.backends[command.backend] = command
        listed = tuple((name, self._zone(name)) for name in self.backends)
        if listed != self._placement.backends.get(core.own.peer):
            self._placement.backends.put(core.own.peer, listed)
            effects = [each for peer in core.connected for each in self.connected(peer, now)]
        return [*effects, *self._advance_all(now), Reply(request, Done())]

    def received(self, message: Record, sender: PeerId, now: Now) -> Effects:
        match message:
            case Backends():
                self._placement.backends.put(sender, message.backends)
            case NotSubscribed():
                self._placement.note_declined(sender, message.namespace, now)
            case WantReceipt() if message.ids and self.core.access.may_hold(
                sender, message.namespace
            ):
                if not self._wants(message.namespace):
                    return self.send(sender, NotSubscribed(message.namespace))
                return self.watch(sender, message, now)
        return []

    def watch(self, asker: PeerId, wanted: WantReceipt, now: Now) -> Effects:
        """Signs now for the backends that have the deltas, and later for the others."""
        watch = _Watch(now.monotonic_us + WATCH_US)
        self._watches.put(self.core.contacts.org_of(asker) or b"", (asker, wanted), watch)
        return self._advance(asker, wanted, watch, now)

    def stored(self, token: Token, now: Now) -> Effects:
        return self._advance_all(now) if self._watches else []

    def _advance_all(self, now: Now) -> Effects:
        watches = self._watches.items()
        return [each for key, watch in watches for each in self._advance(*key, watch, now)]

    def synced_row(self, id: DeltaId, namespace: str) -> int | None:
        """The delta's row if it is on disk intact, or was erased by a forget or by retention."""
        held = self.core.pending.held(id)
        if held is None or held.state is State.VOID or held.delta.header.namespace != namespace:
            return None
        if body := held.delta.body:
            return held.row if commitment_of(body) == held.delta.header.commitment else None
        is_erased = held.state is State.FORGOTTEN or self.core.pending.has_ended(id)
        return held.row if is_erased else None

    def _zone(self, backend: str) -> str:
        declared = "" if backend == LMDB else self.backends[backend].zone
        return declared or self._placement.zone_of(self.core.own.record)

    def _advance(self, asker: PeerId, wanted: WantReceipt, watch: _Watch, now: Now) -> Effects:
        core, name, effects = self.core, wanted.namespace, Effects()
        if now.monotonic_us > watch.until_us or not core.access.may_hold(core.own.peer, name):
            self._watches.pop((asker, wanted))
            return []
        for id in wanted.ids[len(watch.rows) :]:
            if (row := self.synced_row(id, name)) is None:
                return []
            watch.rows.append(row)
        synced = [each.backend for each in self.backends.values() if each.row >= max(watch.rows)]
        for backend in (LMDB, *synced):
            if backend not in watch.signed_for:
                watch.signed_for.append(backend)
                if asker != core.own.peer:
                    effects.append(ReceiptNews(tuple(watch.rows)))
                zone, at_ms = self._zone(backend), now.wall_us // MILLISECOND_US
                receipt = StorageReceipt(core.own.record, backend, zone, name, wanted.ids, at_ms)
                token = core.tokens.fresh()
                self._signing.put(token, (asker, receipt))
                effects.append(core.sign(self, Sign(token, receipt.LABEL, receipt.subject)))
        if len(watch.signed_for) > len(self.backends):
            self._watches.pop((asker, wanted))
        return effects

    def signed(self, token: Token, signature: bytes, now: Now) -> Effects:
        entry = self._signing.pop(token)
        if entry is None or not signature:
            return []
        asker, signed = entry[0], SignedReceipt(entry[1], signature)
        if asker == self.core.own.peer:
            return self._deliver_own(signed, now)
        return (
            self.send(asker, signed) if self.core.access.may_hold(asker, entry[1].namespace) else []
        )
