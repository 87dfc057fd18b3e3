"""Keeps the table of early forgets in the store's metadata, so that it survives a restart.

The table in memory decides what is hidden, and this copy follows it. One write is in flight at a
time, and a failed one is repeated. So hiding never waits for the disk, and works on a full one.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from itertools import islice
from typing import Annotated, Final

from hive.memory.deltas.delta import DELTA_BYTES_MAX
from hive.protocol.limits.backoff import Delays, Retry
from hive.protocol.machine import Token
from hive.protocol.ports import DropMeta, PutMeta, StoreReader, Write, noted
from hive.wire.clock import SECOND_US
from hive.wire.codec import Flag, Octets
from hive.wire.ids import DIGEST_BYTES, DeltaId
from hive.wire.schema import Record, record

META_PREFIX: Final = "early-forgets/"
BATCH_COUNT_MAX: Final = 256
_RETRIES: Final = Delays(SECOND_US, 16 * SECOND_US)


@record("early-forget", 1, bytes_max=DELTA_BYTES_MAX + 1_024)
class SavedForget(Record):
    """A verified forget, with the rights that its signer was found to have.

    The rights are saved because the store keeps a partner's trust records only if a delta in a log
    cites them. After a restart, the signer's record may be unknown until a peer sends it.
    """

    envelope: Annotated[bytes, Octets(1, DELTA_BYTES_MAX)]
    sender: Annotated[bytes, Octets(0, DIGEST_BYTES)]
    org: Annotated[bytes, Octets(0, DIGEST_BYTES)]
    """The signer's organisation."""
    target_org: Annotated[bytes, Octets(0, DIGEST_BYTES)]
    """`Forget.org`. It is empty while the policy does not allow the forget."""
    is_any: Annotated[bool, Flag()]
    """`Forget.is_any`, or for an evicted forget `Overflow.is_everywhere`."""
    is_evicted: Annotated[bool, Flag()]
    """Whether it only marks its log as overflowed, and names no targets."""


def saved_forgets(reader: StoreReader) -> Iterator[SavedForget]:
    """Raises `DamagedMetadata` for an entry that does not decode."""
    name = META_PREFIX
    while (entry := reader.meta_after(name)) and (name := entry[0]).startswith(META_PREFIX):
        if saved := noted(reader, name, SavedForget.from_body_untrusted):
            yield saved


class ForgetSaver:
    """Tracks the forgets whose saved copy is out of date.

    `current` returns what should be saved for a forget now, or None if nothing should be.
    """

    def __init__(
        self, reader: StoreReader, current: Callable[[DeltaId], SavedForget | None]
    ) -> None:
        self._reader = reader
        self._current = current
        self._changed: dict[DeltaId, None] = {}
        self._token: Token | None = None
        self._in_flight: dict[DeltaId, None] = {}
        self._retry = Retry(_RETRIES)

    @property
    def deadline(self) -> int | None:
        return self._retry.due_us if self._changed and self._token is None else None

    def changed(self, id: DeltaId) -> None:
        """Notes a change. A forget that ends before it was saved needs no write."""
        is_saved = id in self._in_flight or self._reader.meta(_name_of(id)) is not None
        if is_saved or self._current(id):
            self._changed[id] = None
        else:
            self._changed.pop(id, None)

    def next_batch(
        self, next_token: Callable[[], Token], now_us: int
    ) -> tuple[Token, tuple[Write, ...]] | None:
        """The writes that are due. Their token must be passed to `stored` or `failed`."""
        if self.deadline is None or not self._retry.is_due(now_us):
            return None
        self._in_flight = dict.fromkeys(islice(self._changed, BATCH_COUNT_MAX))
        writes: list[Write] = []
        for id in self._in_flight:
            del self._changed[id]
            saved = self._current(id)
            name = _name_of(id)
            writes.append(PutMeta(name, saved.to_body()) if saved else DropMeta(name))
        self._token = next_token()
        self._retry.attempted(now_us)
        return self._token, tuple(writes)

    def stored(self, token: Token) -> None:
        if token == self._token:
            self._token = None
            self._in_flight = {}
            self._retry.reset()

    def failed(self, token: Token) -> None:
        if token == self._token:
            self._changed = self._in_flight | self._changed
            self._token = None
            self._in_flight = {}


def _name_of(id: DeltaId) -> str:
    return META_PREFIX + id.hex()
