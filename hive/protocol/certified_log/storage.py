"""The log's durable values. A message or signature that depends on them waits for the disk."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Final, TypeAlias, TypeVar

from hive.lazy_dataclass import dataclass
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.ports import DropMeta, PutMeta, StoreReader, noted
from hive.wire.ids import Digest, PeerId
from hive.wire.schema import Record, label_of_untrusted

PREFIX: Final = "governance/"
HELD_COUNT_MAX: Final = 8_192
"""The most outputs that may wait for a write. Further ones are dropped and later retransmitted."""
DECODED_COUNT_MAX: Final = 2_048
DECODED_BYTES_MAX: Final = 512
"""Recently written values up to this size are not decoded again. New anchors are read often."""

R = TypeVar("R", bound=Record)


@dataclass(frozen=True, slots=True)
class SignRequest:
    """Asks for a signature by the node's key. `done` is not called if signing fails."""

    label: str
    digest: Digest
    done: Callable[[bytes], None]


Output: TypeAlias = tuple[PeerId, Record] | SignRequest


class Storage:
    """Named records in the store's meta table, written in one batch at a time."""

    def __init__(self, reader: StoreReader) -> None:
        self._reader = reader
        self._dirty: dict[str, Record | None] = {}
        self._writing: dict[str, Record | None] = {}
        self._held: list[Output] = []
        self._behind_write: list[Output] = []
        self._ready: list[Output] = []
        self._waiters: list[Callable[[], None]] = []
        self._decoded: BoundedMap[bytes, Record] = BoundedMap(DECODED_COUNT_MAX)
        self.retry_at_us: int | None = None

    def get(self, name: str, cls: type[R]) -> R | None:
        """The newest value, durable or not. Raises `StoreError` if it is damaged."""
        for batch in (self._dirty, self._writing):
            if name in batch and ((value := batch[name]) is None or isinstance(value, cls)):
                return value
        return noted(self._reader, PREFIX + name, partial(self._decode, cls), PREFIX)

    def _decode(self, cls: type[R], body: bytes) -> R:
        known = self._decoded.get(body) if len(body) <= DECODED_BYTES_MAX else None
        return known if isinstance(known, cls) else cls.from_body_untrusted(body)

    def _encode(self, value: Record) -> bytes:
        body = value.to_body()
        if len(body) <= DECODED_BYTES_MAX:
            self._decoded.put(body, value)
        return body

    def may_contain(self, name: str, octets: bytes) -> bool:
        """False if the value's encoding lacks these bytes. Cheaper than decoding it."""
        return self.is_pending(name) or octets in (self._reader.meta(PREFIX + name) or octets)

    def is_stored_as(self, name: str, cls: type[Record]) -> bool:
        """Whether the durable value is a record of this type."""
        return label_of_untrusted(self._reader.meta(PREFIX + name) or b"") == cls.LABEL

    def put(self, name: str, value: Record) -> None:
        """Adds a value to the next batch."""
        self._dirty[name] = value

    def drop(self, name: str) -> None:
        """Adds a deletion to the next batch."""
        self._dirty[name] = None

    def emit(self, output: Output) -> None:
        """Queues an output until every value that is put before the next `flush` is durable."""
        if len(self._held) + len(self._behind_write) < HELD_COUNT_MAX:
            self._held.append(output)

    def send(self, peer: PeerId, message: Record) -> None:
        """Queues a message."""
        self.emit((peer, message))

    def send_now(self, peer: PeerId, message: Record) -> None:
        """Queues a message that does not depend on any pending write."""
        self._ready.append((peer, message))

    def is_pending(self, name: str) -> bool:
        """Whether the newest value is not yet durable."""
        return name in self._dirty or name in self._writing

    def when_durable(self, done: Callable[[], None]) -> None:
        """Registers `done`, which the first `flush` with nothing left to write calls."""
        self._waiters.append(done)

    def flush(self, now_us: int) -> tuple[list[Output], tuple[PutMeta | DropMeta, ...]]:
        """Returns the outputs that may be performed now, and the batch to write, if any."""
        writes: tuple[PutMeta | DropMeta, ...] = ()
        if self._dirty and not self._writing and now_us >= (self.retry_at_us or 0):
            self._writing, self._dirty, self.retry_at_us = self._dirty, {}, None
            writes = tuple(
                PutMeta(PREFIX + name, self._encode(value)) if value else DropMeta(PREFIX + name)
                for name, value in self._writing.items()
            )
        if not self._dirty:
            (self._behind_write if self._writing else self._ready).extend(self._held)
            self._held = []
        while self._waiters and not self._dirty and not self._writing:
            self._waiters.pop(0)()
        ready, self._ready = self._ready, []
        return ready, writes

    def stored(self) -> None:
        """The batch is durable."""
        self._ready += self._behind_write
        self._writing, self._behind_write = {}, []

    def failed(self, retry_at_us: int) -> None:
        """The write failed. Drops the waiting outputs, and sends nothing until a retry succeeds."""
        self._dirty = self._writing | self._dirty
        self._writing, self._behind_write, self._held = {}, [], []
        self.retry_at_us = retry_at_us
