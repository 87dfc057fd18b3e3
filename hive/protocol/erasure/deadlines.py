"""Finds the memories whose own expiry has passed, and the earlier versions that go with them.

The store has no index by expiry. The schedule keeps the earliest deadline of each block of rows and
reads a block again when that has passed, so it takes 16 bytes per block however many memories
expire. It is saved with the removals, together with the last row that it has read.
"""

from __future__ import annotations

import struct
from collections.abc import Iterable
from itertools import islice
from typing import Final

from hive.errors import MalformedFrame
from hive.memory.deltas.authority import has_authority
from hive.memory.deltas.bodies import content_of, parse_body_untrusted
from hive.memory.deltas.delta import Header, Kind
from hive.memory.deltas.expiry import expires_at_ms, replaced_by
from hive.memory.deltas.log import Held, State
from hive.memory.deltas.receipt import parse_receipt_untrusted
from hive.memory.life_cycle import expiring_with
from hive.policy.decisions import ALLOW
from hive.policy.table import Coordinated, Period
from hive.protocol.core import Core
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.ports import DropBody, PutMeta, Row, Write, is_dropped
from hive.protocol.state.commits import Commits
from hive.protocol.state.watermarks import WatermarkCheck
from hive.trust.capability import FORGET_ANY, FORGET_OWN
from hive.trust.verification.chain import Chain
from hive.wire.ids import DeltaId, RecordId

DEADLINES_META: Final = "expiry-deadlines-2"
"""A schedule under the former name may have passed over earlier versions, so it is not used."""
BLOCK_ROWS: Final = 1_024
RETRY_MS_MIN: Final = 1_000
RETRY_MS_MAX: Final = 600_000
WAITING_COUNT_MAX: Final = 65_536
VERSION_COUNT_MAX: Final = 4_096
"""Earlier versions that one expiry erases. After reading this many, a sweep defers the rest."""

_ENTRY: Final = struct.Struct(">QQ")


def may_expire(
    core: Core, leaf: Chain, region: str, at_ms: int, earlier: Header, epochs: tuple[int, ...] = ()
) -> bool:
    """Whether a memory's expiry erases an earlier version: only if its agent may forget that.

    The policies of `epochs` decide; by default, those in force.
    """
    name, action = earlier.namespace, FORGET_OWN if earlier.author == leaf.identity else FORGET_ANY
    if not leaf.allows(action, name, region, at_ms):
        return False
    if core.access.decide_write(leaf, Kind.FORGET, name, region, at_ms, epochs).effect != ALLOW:
        return False
    return has_authority(core.trust, leaf.leaf, name, earlier)


class Deadlines:
    """The expiry schedule of one store."""

    def __init__(self, core: Core, watermarks: WatermarkCheck) -> None:
        self._core = core
        self._watermarks = watermarks
        self._is_loaded = False
        self._due_ms: dict[int, int] = {}
        """The earliest deadline by block number."""
        self._read_row: int = 0
        self._saved_row = 0
        self._unseen_row = 0
        """Rows up to this one were stored before `note_write` could report them."""
        self._has_writes = False
        self._walked_count = 0
        self._commits: dict[Coordinated | Period, Commits] = {}
        """As loaded in this sweep."""
        self._waiting_since_ms: BoundedMap[DeltaId, int] = BoundedMap(WAITING_COUNT_MAX)
        """When each expiry first had to be retried. The pauses grow with the time since."""

    def note_write(self) -> None:
        """Records a write of an expiring memory. Until there is one, sweeps skip new rows."""
        self._has_writes = True

    def reload(self) -> None:
        """Returns to the saved schedule, after a failed write."""
        self._is_loaded = False

    def has_work(self, now_ms: int) -> bool:
        """Whether a deadline has passed or the schedule may lack a new memory."""
        self._load()
        is_behind = self._has_writes and self._read_row < self._core.reader.last_row()
        return is_behind or any(at_ms <= now_ms for at_ms in self._due_ms.values())

    def may_hold_expired(self, now_ms: int) -> bool:
        """Whether the store may have an expired memory that no sweep has found yet."""
        return self.has_work(now_ms) or self.has_unread_rows

    @property
    def has_unread_rows(self) -> bool:
        return self._read_row < self._unseen_row

    def sweep(self, now_ms: int) -> list[Write]:
        """Reads at most one block of new rows and one that is due."""
        self._load()
        reader, before = self._core.reader, dict(self._due_ms)
        rows: list[Held] = []
        at_ms, block = min(((at, each) for each, at in before.items()), default=(now_ms + 1, 0))
        if at_ms <= now_ms:
            del self._due_ms[block]
            rows += reader.rows_after(Row(block * BLOCK_ROWS), BLOCK_ROWS)
        last: int = reader.last_row()
        if self._read_row < last and (self._has_writes or self.has_unread_rows):
            rows += (new := reader.rows_after(Row(self._read_row), BLOCK_ROWS, with_proof=False))
            last = new[-1].row if new else last
        self._read_row = last
        writes: list[Write] = list(map(DropBody, self._expired_among(rows, now_ms)))
        if self._due_ms != before or last - self._saved_row >= BLOCK_ROWS:
            entries = (_ENTRY.pack(*each) for each in self._due_ms.items())
            writes.append(PutMeta(DEADLINES_META, last.to_bytes(8) + b"".join(entries)))
            self._saved_row = last
        return writes

    def _load(self) -> None:
        if not self._is_loaded:
            saved = self._core.reader.meta(DEADLINES_META) or b""
            if len(saved) % _ENTRY.size != 8:  # absent or damaged: read every row
                saved = b""
            self._read_row = self._saved_row = int.from_bytes(saved[:8])
            self._due_ms = dict(_ENTRY.iter_unpack(saved[8:]))
            self._unseen_row, self._is_loaded = self._core.reader.last_row(), True

    def _expired_among(self, rows: Iterable[Held], now_ms: int) -> list[DeltaId]:
        """The ids whose bodies must be dropped now. Also schedules the rows to read again later."""
        reader, found = self._core.reader, dict[DeltaId, Held]()
        expiring = [held for held in rows if expires_at_ms(held.delta.header)]
        self._walked_count, self._commits = 0, {}
        for held in sorted(expiring, key=self._is_handled):
            at_ms = expires_at_ms(held.delta.header)
            if at_ms <= now_ms:
                found[held.delta.id] = held
                if self._add_earlier_versions(held, found):
                    continue
                since_ms = self._waiting_since_ms.get(held.delta.id) or now_ms
                self._waiting_since_ms.put(held.delta.id, since_ms)
                at_ms = now_ms + min(RETRY_MS_MAX, max(RETRY_MS_MIN, (now_ms - since_ms) // 4))
            block = (held.row - 1) // BLOCK_ROWS
            self._due_ms[block] = min(at_ms, self._due_ms.get(block, at_ms))
        return [
            id
            for id, held in found.items()
            if held.delta.body or (held.state is State.LIVE and not is_dropped(reader, held))
        ]

    def _is_handled(self, held: Held) -> bool:
        """Whether the version that this one replaces is gone, or has yet to arrive."""
        reader, replaced = self._core.reader, replaced_by(held.delta.header)
        earlier = reader.delta(DeltaId(replaced[0])) if replaced else None
        return earlier is None or earlier.state is not State.LIVE or is_dropped(reader, earlier)

    def _add_earlier_versions(self, expired: Held, found: dict[DeltaId, Held]) -> bool:
        """Adds to `found` the earlier versions that expire with `expired`.

        That holds also if `expired` was forgotten since. The forget does not name the versions that
        its own node had already erased.

        Returns False if a retry is needed: a version or a trust record has not arrived, the
        orderer has not confirmed `expired`, or this sweep has reached `VERSION_COUNT_MAX`.
        """
        core, header = self._core, expired.delta.header
        if not replaced_by(header) or expired.state is State.VOID or not expired.delta.receipt:
            return True
        receipt = parse_receipt_untrusted(expired.delta.receipt).receipt
        leaf, writer = (
            core.trust.chain_of(RecordId(x)) for x in (header.leaf, receipt.node_record)
        )
        if leaf is None or writer is None or self._walked_count >= VERSION_COUNT_MAX:
            return False
        if leaf.org != core.own.org and core.now and not core.freshness.is_fresh(core.now):
            return False  # its author may have been revoked
        region, at_ms = writer.region, receipt.admitted_at_ms
        is_own = header.writer == core.own.inception
        if not is_own and not self._watermarks.may_have_forgotten(header, leaf, region, at_ms):
            return False

        def may_erase(earlier: Header) -> bool:
            return may_expire(core, leaf, region, at_ms, earlier, header.epochs)

        is_complete = True
        for held in islice(expiring_with(header, self._find, may_erase), 2 * VERSION_COUNT_MAX):
            self._walked_count += 1
            if held is None or self._may_be_value(held, expired):
                is_complete = False
            else:
                found[held.delta.id] = held
        return is_complete

    def _may_be_value(self, earlier: Held, expired: Held) -> bool:
        """Whether a version of a coordinated key may be replaced only by an uncommitted write."""
        header = expired.delta.header
        policy = self._core.policies.of(header.namespace)
        ended = (each for each in policy.ended_periods if each.covers(header.epochs))
        order: Coordinated | Period | None = next(ended, None) or policy.coordination
        if order is None or max(header.epochs, default=0) < order.epoch or not _has_key(earlier):
            return False
        if order not in self._commits:
            self._commits[order] = Commits.load(self._core.reader, order)
        _, row, uncommitted = self._commits[order]
        is_spared = expired.delta.id in uncommitted and earlier.delta.id not in uncommitted
        return is_spared or row < max(expired.row, earlier.row)

    def _find(self, id: DeltaId) -> list[Held]:
        reader = self._core.reader
        held = reader.delta(id)
        if held and held.state is not State.VOID:
            return [held]
        if kept := reader.cut_off(id):
            held = Held(0, kept.delta, State.VOID)
        return list(filter(None, (held, *map(reader.delta, reader.reissues_of(id)))))


def _has_key(held: Held) -> bool:
    try:
        content = content_of(parse_body_untrusted(held.delta.header.kind, held.delta.body))
    except MalformedFrame:  # it is erased or damaged
        return False
    return content is not None and content.key is not None
