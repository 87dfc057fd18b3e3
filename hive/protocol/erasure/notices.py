"""Convergence on erasures that a node cannot derive from the deltas it receives.

There are two kinds, and in both a node that gets the header late would wait for the body for ever:

- A store may hold an *unscoped* forget, which erased another organisation's memory. Today's rules
  give it no such effect, and its date proves nothing about the rules then, as its author chose it.
- An edit that keeps a forgotten text, such as a new tag, is erased although no forget names it.
  Only its body showed that it kept the text.

So a node that serves the bodiless header also states that it erased the body. The receiver accepts
that from a node of the organisation that wrote the memory, or of its own. If it has the body, it
accepts only the first kind, and only from the former.

Accepting it from other nodes would let them erase any organisation's memories. The author's nodes
record such a claim for `hive doctor`, so that their operator can decide.

A node that lies about an erasure harms only its own organisation.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Annotated, Final

from hive.batches import batched
from hive.memory.deltas.delta import Delta, Header
from hive.memory.deltas.expiry import replaced_by
from hive.memory.deltas.log import Held, State
from hive.protocol.component import Component, Cost
from hive.protocol.core import Core, Effects
from hive.protocol.ingress.outcomes import Output, StoreWrites
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.messages import ID_COUNT_MAX, IDS_PER_CHECK
from hive.protocol.ports import DropBody, PutForget, is_dropped
from hive.wire.clock import SECOND_US, MonotonicUs, Now
from hive.wire.codec import Array, Octets
from hive.wire.framing import FRAME_BYTES_MAX
from hive.wire.ids import DIGEST_BYTES, DeltaId, PeerId, RecordId
from hive.wire.schema import Record, record

DISPUTED_COUNT_MAX: Final = 1_024
EDIT_COUNT_MAX: Final = 256
"""How many erased edits may lie between an edit and the forgotten version that it follows."""
EARLY_US: Final = 20 * SECOND_US
EARLY_COUNT_MAX: Final = 1_024
RETRY_US: Final = SECOND_US


@record("already-erased", 1, bytes_max=FRAME_BYTES_MAX)
class AlreadyErased(Record):
    """The sender erased these deltas, although no forget that binds them today names them."""

    ids: Annotated[tuple[bytes, ...], Array(Octets(DIGEST_BYTES, DIGEST_BYTES), ID_COUNT_MAX)]


class ErasureNotices(Component):
    """Sends and checks `AlreadyErased`."""

    frames = (AlreadyErased,)

    def __init__(self, core: Core, dispatch: Callable[[Sequence[Output], Now], Effects]) -> None:
        super().__init__(core)
        self._dispatch = dispatch
        self._disputed: BoundedMap[DeltaId, None] = BoundedMap(DISPUTED_COUNT_MAX)
        self._early: BoundedMap[tuple[DeltaId, bytes], int] = BoundedMap(EARLY_COUNT_MAX)
        """When to give up each notice, by delta and witness, that may have overtaken its delta or
        the forget. The next request for the missing body brings it again."""
        self._retry_at = MonotonicUs(0)

    def disputed(self) -> list[DeltaId]:
        """This organisation's live deltas that another one claims to have erased."""
        stored = (self.core.reader.delta(id) for id, _ in self._disputed.items())
        return [held.delta.id for held in stored if held and held.state is State.LIVE]

    def notices(self, peer: PeerId, served: Sequence[Delta]) -> list[bytes]:
        """The frames that accompany erased deltas served to a peer."""
        ids = tuple(
            delta.id for delta in served if self._has_unscoped_forget(delta) or self._is_edit(delta)
        )
        return [AlreadyErased(page).to_body() for page in batched(ids, ID_COUNT_MAX)]

    def _has_unscoped_forget(self, delta: Delta) -> bool:
        forgets = self.core.reader.forgets_of(delta.id)
        return any(not each.org and each.author != delta.header.author for each in forgets)

    def _is_edit(self, delta: Delta) -> bool:
        reader = self.core.reader
        held = reader.delta(delta.id)
        if held is None or not is_dropped(reader, held) or reader.forgets_of(delta.id):
            return False
        return self._follows_forgotten(delta.header)

    def _follows_forgotten(self, header: Header) -> bool:
        """Whether only updates without bodies lie between this one and a forgotten version."""
        for _ in range(EDIT_COUNT_MAX):
            replaced = replaced_by(header)
            parent = self.core.reader.delta(DeltaId(replaced[0])) if replaced else None
            if parent is None or parent.delta.body:
                return False
            if parent.state is State.FORGOTTEN:
                return True
            header = parent.delta.header
        return False

    def _lacks_body(self, held: Held) -> bool:
        is_erased = held.state is not State.LIVE or is_dropped(self.core.reader, held)
        return not (is_erased or held.delta.body)

    def cost(self, message: Record) -> Cost:
        assert isinstance(message, AlreadyErased)
        return 1 + len(message.ids) // IDS_PER_CHECK, 0

    def received(self, message: Record, sender: PeerId, now: Now) -> Effects:
        assert isinstance(message, AlreadyErased)
        if (witness := self.core.contacts.org_of(sender)) is None:
            return []
        ids = list(map(DeltaId, dict.fromkeys(message.ids)))
        for id in ids:
            held = self.core.pending.held(id)
            if held is None or self._lacks_body(held):
                self._early.put((id, witness), now.monotonic_us + EARLY_US)
        return self._store([write for id in ids for write in self._judge(id, witness)], now)

    @property
    def deadline(self) -> MonotonicUs | None:
        return self._retry_at if self._early else None

    def ticked(self, now: Now) -> Effects:
        if not self._early or now.monotonic_us < self._retry_at:
            return []
        self._retry_at = MonotonicUs(now.monotonic_us + RETRY_US)
        writes: list[PutForget | DropBody] = []
        for notice, until_us in list(self._early.items()):
            writes += (due := self._judge(*notice))
            if due or until_us <= now.monotonic_us:
                self._early.pop(notice)
        return self._store(writes, now)

    def _store(self, writes: Sequence[PutForget | DropBody], now: Now) -> Effects:
        if not writes:
            return []
        return self._dispatch([StoreWrites(self.core.tokens.fresh(), tuple(writes))], now)

    def _judge(self, id: DeltaId, witness: bytes) -> Sequence[PutForget | DropBody]:
        core = self.core
        held = core.pending.held(id)
        if held is None or held.state is not State.LIVE:
            return []
        header = held.delta.header
        owner = core.trust.org_of(RecordId(header.leaf))
        widened = [replace(forget, org=b"") for forget in core.reader.forgets_of(id)]
        writes = [PutForget(forget) for forget in widened if forget.binds(header)][:1]
        if witness == owner or (witness == core.own.org and not held.delta.body):
            is_edit = self._lacks_body(held) and self._follows_forgotten(header)
            return [DropBody(id)] if is_edit and not writes else writes
        if writes and owner == core.own.org:
            self._disputed.put(id, None)
        return []
