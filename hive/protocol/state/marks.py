"""Saved positions of the checks that would otherwise read the whole store after each start.

A *mark* says that a check has passed for every log up to a row, except the logs that it lists. It
is stored while the node runs, so it also serves after a kill. A start ignores a mark, and checks
everything, if the mark is damaged or any of these has changed:

- the inputs of the check, which its owner names;
- the node's identity, as in a copied home;
- the delta at the mark's row, as when rows were renumbered;
- the store's *generation*, which a restore, a repair and a truncation change.

`marks/scanned`, `marks/replicated` and `governance/anchored-mark` in `meta` record how far the scan
for damage, the lag probes and the anchor check have got. `marks/generation` holds the generation.
`marks/confirmed` is no mark: see `hive.protocol.durability.confirmations`.
The anchor indexes list their groups by namespace under `path/`; a node adds the entries that its
store lacks.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from typing import Annotated, Final

from hive.errors import MalformedFrame
from hive.protocol.ports import PutMeta, Row, StoreReader
from hive.wire.codec import Array, Integer, Octets
from hive.wire.ids import DIGEST_BYTES, ZERO_DIGEST, Digest, digest
from hive.wire.schema import Record, record

GENERATION_META: Final = "marks/generation"
STEP_COUNT: Final = 256
"""A mark is saved when it spares a start this many checks. A smaller store has no marks."""
PENDING_COUNT_MAX: Final = 4_096
_ID: Final = Octets(DIGEST_BYTES, DIGEST_BYTES)


@record("restart-mark", 1, bytes_max=2**18)
class Mark(Record):
    """`checksum` covers the other fields and everything that the mark depends on."""

    row: Annotated[int, Integer()] = 0
    pending: Annotated[tuple[Digest, ...], Array(_ID, PENDING_COUNT_MAX)] = ()
    at_ms: Annotated[int, Integer()] = 0
    checksum: Annotated[bytes, _ID] = ZERO_DIGEST


def may_have_marks(reader: StoreReader) -> bool:
    return reader.last_row() >= STEP_COUNT


def invalidate_marks(reader: StoreReader) -> tuple[PutMeta, ...]:
    """The writes that start a new generation. Commit them with the change that requires it."""
    if not may_have_marks(reader):
        return ()
    return (PutMeta(GENERATION_META, digest("hive/marks", reader.meta(GENERATION_META) or b"")),)


class Marker:
    """Loads and makes the marks of one check. Its owner stores them.

    It keeps the generation in which it was created, because its owner's knowledge dates from then.
    `inputs` must have the same `repr` in every process.
    """

    def __init__(self, reader: StoreReader, node: bytes, inputs: object = ()) -> None:
        self._reader = reader
        self._basis = repr((reader.meta(GENERATION_META), node, inputs)).encode()
        self.last = Mark()
        """The newest valid mark; without one, a mark at row 0."""

    def load(self, name: str) -> Mark | None:
        """The mark under this metadata name, if it is valid."""
        try:
            mark = Mark.from_body_untrusted(self._reader.meta(name) or b"")
        except MalformedFrame:
            return None
        if mark.row > self._reader.last_row() or mark != self._with_checksum(mark):
            return None
        self.last = mark
        return mark

    def is_due(self, row: int, pending_count: int = 0) -> bool:
        """Whether a mark with this row and this many pending logs is worth a write."""
        spared = row - self.last.row + len(self.last.pending) - pending_count
        return spared >= STEP_COUNT and pending_count <= PENDING_COUNT_MAX

    def make(self, row: int, pending: Iterable[Digest] = (), at_ms: int = 0) -> Mark:
        """The next mark to store. With too many pending logs, it is one that no start accepts."""
        mark = Mark(row, tuple(dict.fromkeys(pending)), at_ms)
        self.last = self._with_checksum(mark) if len(mark.pending) <= PENDING_COUNT_MAX else Mark()
        return self.last

    def _with_checksum(self, mark: Mark) -> Mark:
        found = self._reader.rows_after(Row(mark.row - 1), 1) if mark.row else ()
        id = found[0].delta.id if found and found[0].row == mark.row else ZERO_DIGEST
        content = replace(mark, checksum=id).to_body() + self._basis
        return replace(mark, checksum=digest("hive/mark", content))
