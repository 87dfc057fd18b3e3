"""Applies a node's erasures to a store that a restore or a repair moved aside.

That store may have the last copy of a write, so it loses only the bodies that the node has erased
or that have expired. The file `erased-up-to` in its folder says which erasures it has had, whether
it has texts that the node's own store lacks, and which of those expire first. Without that file,
the next pass reads the whole store again.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Final, NamedTuple

from hive import files
from hive.errors import MalformedFrame, StateError, StoreError
from hive.memory.deltas.authority import OrgOf
from hive.memory.deltas.delta import PERMANENT_KINDS, Delta, Header
from hive.memory.deltas.expiry import expires_at_ms
from hive.memory.deltas.log import Held, State
from hive.memory.reissue import first_signed_ms
from hive.protocol.limits.quota import NOTHING_COUNTED
from hive.protocol.persistence.cut_off import predecessors
from hive.protocol.policy.held_outcomes import SLOT_PREFIX, Drops
from hive.protocol.policy.queued_writes import queued_slots
from hive.protocol.policy.retirement import tombstones
from hive.protocol.ports import DropBody, DropMeta, Row, all_cut_offs, is_dropped
from hive.store.errors import DiskFull, OutOfMemory
from hive.store.lmdb.erasure.rewrite import erased_count, rewrite, unscrubbed_count
from hive.store.lmdb.integrity import require_sound_file, require_sound_pages
from hive.store.lmdb.reader import LmdbReader
from hive.store.lmdb.store import DATA_FILE, LmdbStore
from hive.trust.capability import any_covers_namespace
from hive.wire.ids import DeltaId, RecordId

NOTE_FILE: Final = "erased-up-to"
_PAGE_COUNT: Final = 256

IsExpired = Callable[[Header], bool]
"""Whether a delta's own expiry or its retention period has passed, by the confirmed time."""


class Note(NamedTuple):
    """The contents of `NOTE_FILE`."""

    erasures: str = ""
    """The value of `erasures_of` before the last pass."""
    has_other_text: bool = True
    """Also true for a store that is too damaged to read."""
    first_to_expire: tuple[Header, ...] = ()
    """Of those texts: the one with the earliest expiry, and the oldest of each namespace."""

    @classmethod
    def of(cls, folder: Path) -> Note:
        try:
            erasures, flag, *rest = (folder / NOTE_FILE).read_text("ascii").split(" ")
            headers = tuple(Header.from_body_untrusted(bytes.fromhex(each)) for each in rest)
        except OSError, ValueError, MalformedFrame:
            return cls()
        return cls(erasures, flag != "0", headers)

    def save(self, folder: Path) -> None:
        headers = (header.to_body().hex() for header in self.first_to_expire)
        text = " ".join((self.erasures, f"{self.has_other_text:d}", *headers))
        files.replace_file(folder / NOTE_FILE, text.encode())

    def is_outdated(self, store: LmdbReader, is_expired: IsExpired) -> bool:
        """Whether another pass may have something to erase."""
        return self.erasures != erasures_of(store) or any(map(is_expired, self.first_to_expire))


def erasures_of(store: LmdbReader) -> str:
    """A value that changes whenever the store erases something, or learns of a forget."""
    with store.view() as (txn, tables):
        forget_count = txn.stat(tables.forgets)["entries"]
    counts = erased_count(store), forget_count, len(tombstones(store)), Drops.load(store).last
    return "-".join(map(str, counts))


def erase_in(
    folder: Path,
    store: LmdbStore,
    org_of: OrgOf,
    is_expired: IsExpired,
    checkpoint: Callable[[], None],
) -> None:
    """Erases in a previous store what `store` has erased, and what has expired.

    `checkpoint` runs often, and may raise. Raises `HiveError` and `OSError`.
    """
    data = folder / DATA_FILE
    if data.samefile(store.directory / DATA_FILE):  # a killed restore left a hard link
        return
    erasures = erasures_of(store)
    try:
        require_sound_file(data, was_killed=False)
        require_sound_pages(data)
        with LmdbStore(folder, store.config) as previous:
            erasing = _Pass(previous, store, org_of, is_expired)
            has_other_text = erasing.run(checkpoint)
            note = Note(erasures, has_other_text, erasing.first_to_expire)
    except StateError, DiskFull, OutOfMemory:  # the next pass tries again
        raise
    except StoreError:
        note = Note(erasures)
    note.save(folder)


class _Pass:
    def __init__(
        self, previous: LmdbStore, store: LmdbReader, org_of: OrgOf, is_expired: IsExpired
    ) -> None:
        self._previous = previous
        self._store = store
        self._org_of = org_of
        self._is_expired = is_expired
        self._oldest: dict[str, Header] = {}
        self._earliest_expiry: Header | None = None
        self._retired = list(tombstones(store))
        self._forgotten: dict[DeltaId, tuple[str, bytes | None]] = {}
        """The namespace and organisation of each version that was forgotten since the restore."""

    @property
    def first_to_expire(self) -> tuple[Header, ...]:
        """For `Note`, after `run`."""
        return tuple(filter(None, (self._earliest_expiry, *self._oldest.values())))

    def run(self, checkpoint: Callable[[], None]) -> bool:
        """Returns whether texts remain that the node's store lacks."""
        previous, store = self._previous, self._store
        erased: list[DeltaId] = []
        has_other_text = False
        for delta in self._contents():
            checkpoint()
            own = store.delta_to_show(delta.id)
            found = own or store.cut_off(delta.id)
            has_text = bool(found and found.delta.body)
            is_forgotten = self._is_forgotten(delta, has_text)
            if not delta.body:
                continue
            if is_forgotten or self._has_ended(delta, own, has_text):
                erased.append(delta.id)
            elif not has_text:
                has_other_text = True
                self._note_remaining(delta.header)
        # A restore hands the outbox over, so a write that has left it was sent or erased.
        sent = [slot for slot in queued_slots(previous) if store.meta(slot) is None]
        for start in range(0, len(erased), _PAGE_COUNT):
            ids = erased[start : start + _PAGE_COUNT]
            previous.apply([*map(DropBody, ids), *NOTHING_COUNTED])
        if sent or unscrubbed_count(previous):
            previous.apply(list(map(DropMeta, sent)))
            rewrite(previous, checkpoint=checkpoint)
        draft = previous.meta_after(SLOT_PREFIX)
        return has_other_text or bool(draft and draft[0].startswith(SLOT_PREFIX))

    def _note_remaining(self, header: Header) -> None:
        oldest = self._oldest.get(header.namespace, header)
        self._oldest[header.namespace] = min(oldest, header, key=first_signed_ms)
        if expires_at_ms(header):
            self._earliest_expiry = min(self._earliest_expiry or header, header, key=expires_at_ms)

    def _contents(self) -> Iterator[Delta]:
        """Every delta that can have a text. A version follows the one that it replaces."""
        last = Row(0)
        while page := self._previous.rows_after(last, _PAGE_COUNT, with_proof=False):
            last = Row(page[-1].row)
            yield from (x.delta for x in page if x.delta.header.kind not in PERMANENT_KINDS)
        cut_off = (kept.delta for kept in all_cut_offs(self._previous))
        yield from (delta for delta in cut_off if delta.header.kind not in PERMANENT_KINDS)

    def _is_forgotten(self, delta: Delta, has_text: bool) -> bool:
        """A forget could not name the later versions that only the previous store has.

        `has_text` says whether the node's own store has the delta's body.
        """
        header = delta.header
        place = header.namespace, self._org_of(RecordId(header.leaf))
        is_named = any(x.binds(header, self._org_of) for x in self._store.forgets_of(delta.id))
        is_later = any(self._forgotten.get(id) == place for id in predecessors(header))
        is_forgotten = is_named or (is_later and not has_text)
        if is_forgotten and not self._previous.forgets_of(delta.id):
            self._forgotten[delta.id] = place
        return is_forgotten

    def _has_ended(self, delta: Delta, own: Held | None, has_text: bool) -> bool:
        """Whether the node has erased a delta for another reason, or would if it had it.

        `own` is the delta as the node's own store has it.
        """
        if any_covers_namespace(self._retired, delta.header.namespace):
            return True
        if not has_text and self._is_expired(delta.header):
            return True
        if own:
            return own.state is State.FORGOTTEN or is_dropped(self._store, own)
        kept = self._store.cut_off(delta.id)
        return bool(kept and kept.row)
