"""Records when a void delta became live, so that finalised answers stay unchanged (P10).

An anchor in the governance log commits to a delta but not to its admission receipt. So a dishonest
writer can anchor a delta with a receipt that voids it, and send a valid receipt after that time has
been finalised.
"""

from __future__ import annotations

from hive.memory.deltas.delta import Delta
from hive.protocol.ports import PutMeta, StoreReader
from hive.wire.clock import HLC_AHEAD_MS_MAX, MILLISECOND_US, Now


def note_revival(delta: Delta, now: Now) -> list[PutMeta]:
    """The writes to store with a revived delta. The time includes a margin for a slow clock."""
    value = (now.wall_us // MILLISECOND_US + HLC_AHEAD_MS_MAX).to_bytes(8)
    return [PutMeta(f"revived/{id.hex()}", value) for id in (delta.id, delta.header.chain)]


def revived_at_ms(reader: StoreReader, id: bytes) -> int:
    """When a delta was revived or, for an author log, the last of its deltas; 0 if never."""
    return int.from_bytes(reader.meta(f"revived/{id.hex()}") or b"")
