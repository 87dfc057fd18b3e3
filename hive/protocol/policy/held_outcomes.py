"""What a node keeps about its held writes after their drafts are gone.

Dropping a draft leaves its bytes in the store's free pages until the next erasure pass. Drops are
therefore numbered, and each pass records the last number that it covered.

The write itself is a `held-write` record. Its version 2 adds the time of the request and each
draft's condition; version 1 is still read. The target of a forget or an `erasure-query` may be the
id of such an action.
"""

from __future__ import annotations

from typing import Annotated, Final

from hive.protocol.ports import PutMeta, StoreReader, noted
from hive.wire.codec import Integer, Octets, Text
from hive.wire.ids import DIGEST_BYTES
from hive.wire.schema import Record, record

SLOT_PREFIX: Final = "held-write/"
NOTE_BYTES_MAX: Final = 1_024
_DROPS_META: Final = "held-write-drops"
_SCRUBBED_META: Final = "held-write-drops-scrubbed"


@record("held-write-outcome", 1, bytes_max=2 * NOTE_BYTES_MAX)
class HeldOutcome(Record):
    """How a held write ended, unless it was simply written. It contains nothing of the drafts."""

    note: Annotated[str, Text(NOTE_BYTES_MAX)] = ""
    drop_number: Annotated[int, Integer()] = 0
    """Set if the drafts were dropped unwritten."""
    follow_up: Annotated[bytes, Octets(0, DIGEST_BYTES)] = b""
    """Of a forget: the action that erases the versions that were added while it waited."""

    @property
    def is_dropped(self) -> bool:
        """Whether the node itself ended the write, as opposed to its approvers or its author."""
        return bool(self.drop_number and self.note)

    @classmethod
    def load(cls, reader: StoreReader, action: bytes) -> HeldOutcome | None:
        return noted(reader, f"{cls.LABEL}/{action.hex()}", cls.from_body_untrusted)

    def to_write(self, action: bytes) -> PutMeta:
        return PutMeta(f"{self.LABEL}/{action.hex()}", self.to_body())


@record("held-write-drops", 1, bytes_max=64)
class Drops(Record):
    """The number of the last drop, and of the last one that erasure receipts must wait for."""

    last: Annotated[int, Integer()] = 0
    last_erasing: Annotated[int, Integer()] = 0

    @classmethod
    def load(cls, reader: StoreReader) -> Drops:
        """A store that has held a write, but has no count, needs one pass."""
        if counted := noted(reader, _DROPS_META, cls.from_body_untrusted):
            return counted
        return cls() if reader.meta(f"{SLOT_PREFIX}0") is None else cls(1, 1)

    def to_write(self) -> PutMeta:
        return PutMeta(_DROPS_META, self.to_body())

    def scrubbed_write(self) -> PutMeta:
        """Records that a pass, begun after these drops were stored, has finished."""
        return PutMeta(_SCRUBBED_META, self.last.to_bytes(8))


def last_scrubbed_drop(reader: StoreReader) -> int:
    return int.from_bytes(reader.meta(_SCRUBBED_META) or b"")
