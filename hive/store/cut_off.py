"""The table of cut-off deltas, kept after a truncation (P17), and the index of their reissues.

Both stores use this code over an ordered map of their own:

    d id            -> erased row, time of the truncation, organisation, envelope
    t hlc, id       -> nothing
    o organisation  -> bytes kept
    c origin, new id-> nothing

Erasing a kept body takes a new row and lists it as erased. That schedules an erasure pass, and
receipts wait for the pass, exactly as for a body in a log.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from itertools import islice, takewhile
from struct import Struct, error
from typing import Final, Protocol

from hive.errors import MalformedFrame
from hive.lazy_dataclass import dataclass
from hive.memory.deltas.authority import OrgOf
from hive.memory.deltas.delta import Delta, Header, commitment_of, parse_delta_untrusted
from hive.memory.reissue import origins_of
from hive.protocol.ports import CutOff, Forget, Position, Row
from hive.wire.ids import DIGEST_BYTES, DeltaId, RecordId

_FIXED: Final = Struct(">QQ32s")
_NO_ORG: Final = bytes(DIGEST_BYTES)


class OrderedMap(Protocol):
    """The storage under the table."""

    def get(self, key: bytes) -> bytes | None: ...

    def put(self, key: bytes, value: bytes) -> None: ...

    def delete(self, key: bytes) -> None: ...

    def keys_from(self, first: bytes) -> Iterator[bytes]:
        """The keys from `first` on, ascending."""


@dataclass(frozen=True, slots=True)
class CutOffReader:
    """Implements the `StoreReader` methods of the same names. Skips damaged entries."""

    entries: OrderedMap

    def cut_off(self, id: DeltaId) -> CutOff | None:
        if (value := self.entries.get(b"d" + id)) is None:
            return None
        try:
            row, cut_at_ms, _ = _FIXED.unpack_from(value)
            delta = parse_delta_untrusted(value[_FIXED.size :])
        except MalformedFrame, error:
            return None
        return CutOff(Row(row), delta, cut_at_ms) if delta.id == id and _is_intact(delta) else None

    def cut_offs(self, count_max: int, after: Position | None = None) -> tuple[CutOff, ...]:
        first = b"" if after is None else after[0].to_bytes(8) + after[1] + b"\0"
        found = (self.cut_off(DeltaId(key[8:])) for key in self._under(b"t", first))
        return tuple(islice(filter(None, found), count_max))

    def cut_off_ids(self, prefix: bytes, count_max: int) -> tuple[DeltaId, ...]:
        rests = islice(self._under(b"d" + prefix), count_max)
        return tuple(DeltaId(prefix + rest) for rest in rests)

    def cut_off_bytes(self) -> dict[bytes, int]:
        return {org: self._bytes_of(org) for org in self._under(b"o")}

    def reissues_of(self, origin: DeltaId) -> tuple[DeltaId, ...]:
        return tuple(map(DeltaId, self._under(b"c" + origin)))

    def restored_pairs(
        self, count_max: int, after: tuple[DeltaId, DeltaId] | None = None
    ) -> tuple[tuple[DeltaId, DeltaId], ...]:
        keys = islice(self._under(b"c", b"".join((*after, b"\0")) if after else b""), count_max)
        return tuple((DeltaId(key[:DIGEST_BYTES]), DeltaId(key[DIGEST_BYTES:])) for key in keys)

    def _bytes_of(self, org: bytes) -> int:
        return int.from_bytes(self.entries.get(b"o" + org) or b"")

    def _under(self, prefix: bytes, first: bytes = b"") -> Iterator[bytes]:
        keys = self.entries.keys_from(prefix + first)
        return (key[len(prefix) :] for key in takewhile(lambda key: key.startswith(prefix), keys))


@dataclass(frozen=True, slots=True)
class CutOffWriter(CutOffReader):
    """Changes the table within a store's transaction."""

    org_of: OrgOf
    erased_row: Callable[[], int]
    """Allocates a row and lists it as erased."""

    def keep(self, delta: Delta, cut_at_ms: int) -> None:
        """Stores a cut-off delta, even without a body, so that its log can be restored without
        gaps.

        The caller has checked that no forget applies to the body.
        """
        if _is_intact(delta) and (delta.body or self.cut_off(delta.id) is None):
            self._remove(delta.id)
            self._put(CutOff(Row(0), delta, cut_at_ms))

    def take_back(self, id: DeltaId) -> bytes:
        """Removes a delta that has re-entered its log. Returns the body that was kept, if any."""
        kept = self.cut_off(id)
        if kept is None:
            return b""
        self._remove(id)
        return kept.delta.body

    def forget(self, forget: Forget) -> None:
        """Erases the target's body if the forget applies to it, or if its entry is damaged."""
        kept = self.cut_off(forget.target)
        if kept is None:
            self.drop(forget.target)
        elif forget.binds(kept.delta.header, self.org_of):
            self.erase_body(forget.target)

    def erase_body(self, id: DeltaId) -> None:
        """Erases a body and keeps its header, for erasure receipts."""
        kept = self.cut_off(id)
        if kept is not None and kept.delta.body:
            self._remove(id)
            self._put(CutOff(Row(self.erased_row()), replace(kept.delta, body=b""), kept.cut_at_ms))

    def drop(self, id: DeltaId) -> None:
        """Erases a body and its header."""
        kept = self.cut_off(id)
        if self._remove(id) and (kept is None or kept.delta.body):
            self.erased_row()

    def index_reissue(self, id: DeltaId, header: Header) -> None:
        """Indexes a delta that enters a log under the deltas that it was restored from."""
        for origin in origins_of(header):
            self.entries.put(b"c" + origin.id + id, b"")

    def unindex_reissue(self, id: DeltaId, header: Header) -> None:
        """Undoes `index_reissue` for a delta that leaves its log."""
        for origin in origins_of(header):
            self.entries.delete(b"c" + origin.id + id)

    def _put(self, kept: CutOff) -> None:
        delta = kept.delta
        org = self.org_of(RecordId(delta.header.leaf)) or _NO_ORG
        value = _FIXED.pack(kept.row, kept.cut_at_ms, org) + delta.to_bytes()
        self.entries.put(b"d" + delta.id, value)
        self.entries.put(b"t" + delta.header.hlc.to_bytes(8) + delta.id, b"")
        self._count(org, len(value))

    def _remove(self, id: DeltaId) -> bool:
        value, kept = self.entries.get(b"d" + id), self.cut_off(id)
        if value is None:
            return False
        stamps = [kept.delta.header.hlc.to_bytes(8) + id] if kept else list(self._under(b"t"))
        for key in stamps:
            if key.endswith(id):
                self.entries.delete(b"t" + key)
        self.entries.delete(b"d" + id)
        self._count(value[_FIXED.size - DIGEST_BYTES : _FIXED.size], -len(value))
        return True

    def _count(self, org: bytes, bytes_count: int) -> None:
        if (total := self._bytes_of(org) + bytes_count) > 0:
            self.entries.put(b"o" + org, total.to_bytes(8))
        else:
            self.entries.delete(b"o" + org)


def _is_intact(delta: Delta) -> bool:
    return not delta.body or commitment_of(delta.body) == delta.header.commitment
