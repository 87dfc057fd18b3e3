"""Keeps the deltas that truncation removes from a log, until they are deliberately erased (P17).

A log is truncated after a fork or a revocation. The store keeps the removed deltas, with the
time of the truncation. Their bodies are erased when they are dropped, when expiry, retention or
residency requires it, when any version or reissue of the memory is forgotten, or at the end of a
keep period that the operator has set. A forget of an original also applies to its reissues, in
whatever order they arrive. After a forget by content, a later version's new text gets a held copy
first (`hive.memory.held_edits`).

The header of a forgotten delta stays, as in a log, because it links the memory's versions. That of
a dropped or expired delta goes after `HEADER_KEEP_MS`, so that a thief's entries leave nothing.

These erasures are derived from durable state: immediately after the write that causes them, and
again by a periodic sweep, which covers crashes and failed writes.
"""

from __future__ import annotations

from collections.abc import Container, Iterator, Sequence
from dataclasses import replace
from functools import cache
from typing import Final

from hive.errors import MalformedFrame
from hive.memory.deltas.authority import has_authority
from hive.memory.deltas.bodies import parse_body_untrusted
from hive.memory.deltas.delta import Header, Kind
from hive.memory.deltas.expiry import replaced_by
from hive.memory.deltas.log import Head, Held, State
from hive.memory.deltas.version_hints import is_marked_update
from hive.memory.life_cycle import version_of
from hive.memory.reissue import drop_target, first_signed_ms, has_reissues, origins_of
from hive.protocol.core import Core
from hive.protocol.erasure.by_content import held_copies_for, is_forgotten_by_content
from hive.protocol.erasure.expiry import Expiry, ExpiryConfig
from hive.protocol.erasure.held_for_others import is_held_for_others
from hive.protocol.ports import (
    CutOff,
    DropBody,
    DropCutOff,
    Forget,
    Position,
    PutCutOff,
    PutDelta,
    PutForget,
    PutMeta,
    PutRun,
    StoreReader,
    Truncate,
    Write,
)
from hive.protocol.state.abandoned import is_abandoned
from hive.protocol.state.handed_over import with_handed_over
from hive.trust.identity.departures import departures
from hive.trust.records import DAY_MS
from hive.trust.verification.state import TrustState
from hive.wire.clock import MILLISECOND_US, SECOND_US, Now, hlc_wall_ms
from hive.wire.ids import DeltaId, RecordId

DROPPED_META: Final = "dropped/"
HEADER_KEEP_MS: Final = 30 * DAY_MS
PAGE_COUNT: Final = 512
"""Cut-off deltas, and reissues, that one step of the sweep looks at."""


def restored_reissues(core: Core, origin: DeltaId, like: Header | None = None) -> list[Held]:
    """The reissues of a delta that are in logs, oldest first.

    Any delta can claim to be a reissue, so only reissues in the namespace and by the organisation
    of `like` count. It defaults to the original's header; if that is unknown, the caller must check
    them. An expelled organisation can restore nothing, so any writer in the namespace does it.
    """
    if not (ids := core.reader.reissues_of(origin)):
        return []
    like = like or header_of(core, origin)
    found = [held for id in ids if (held := core.pending.held(id)) and held.state is not State.VOID]
    if like and _is_orphaned(core, origin, like):
        found = [held for held in found if held.delta.header.namespace == like.namespace]
    elif like:
        found = [held for held in found if _are_peers(core, held.delta.header, like)]
    return sorted(found, key=lambda held: (held.delta.header.hlc, held.delta.id))


def _is_orphaned(core: Core, id: DeltaId, like: Header) -> bool:
    """Whether a delta in the namespace of `like` is cut off, and its organisation was expelled."""
    kept = core.reader.cut_off(id)
    if kept is None or core.reader.has(id) or kept.delta.header.namespace != like.namespace:
        return False
    return is_by_expelled(core.trust, kept.delta.header)


def is_by_expelled(trust: TrustState, header: Header) -> bool:
    org = trust.org_of(RecordId(header.leaf))
    departure = departures(trust).get(org) if org else None
    return departure is not None and departure.is_expelled


def current_id(core: Core, id: DeltaId, like: Header | None = None) -> DeltaId:
    """The id of the oldest reissue if the delta was cut off and restored, else `id`."""
    if core.pending.state(id) not in (None, State.VOID):
        return id
    like = header_of(core, id) or like
    reissues = restored_reissues(core, id, like) if like else []
    return reissues[0].delta.id if reissues else id


def header_of(core: Core, id: DeltaId) -> Header | None:
    """The header of a delta that is in a log or cut off."""
    found = core.reader.delta(id) or core.reader.cut_off(id)
    return found.delta.header if found else None


def _are_peers(core: Core, one: Header, other: Header) -> bool:
    """Whether one organisation wrote both deltas, in one namespace."""
    return has_authority(core.trust, one.leaf, one.namespace, replace(other, kind=Kind.MEMORY))


def predecessors(header: Header) -> list[DeltaId]:
    """The deltas that this one was restored from, and the version that it replaces."""
    replaced = header.parents[:1] if header.kind == Kind.SUPERSEDE else ()
    return [*(each.id for each in origins_of(header)), *map(DeltaId, replaced)]


def was_dropped(reader: StoreReader, header: Header) -> bool:
    """Whether this node has dropped the cut-off deltas of a log up to this one."""
    return header.sequence <= int.from_bytes(reader.meta(DROPPED_META + header.chain.hex()) or b"")


def drop_notes(reader: StoreReader, dropped: Sequence[CutOff]) -> list[PutMeta]:
    """The writes that keep this node from fetching these deltas again from other holders."""
    headers = sorted((each.delta.header for each in dropped), key=lambda each: each.sequence)
    last = {each.chain: each.sequence for each in headers if not was_dropped(reader, each)}
    return [PutMeta(DROPPED_META + chain.hex(), at.to_bytes(8)) for chain, at in last.items()]


class CutOffKeeper:
    """Decides which cut-off deltas are kept, and when they are erased."""

    def __init__(self, core: Core, config: ExpiryConfig, expiry: Expiry) -> None:
        self._core, self._config, self._expiry = core, config, expiry
        self._sweep_at_us = 0
        self._is_sweep_requested = False
        self._after: Position | None = None
        self._after_pair: tuple[DeltaId, DeltaId] | None = None
        self._to_check: dict[DeltaId, None] = {}

    def keeping(self, writes: tuple[Write, ...]) -> tuple[Write, ...]:
        """Sets `keep_at_ms` on each `Truncate`, except for logs that this node must erase."""
        reader = self._core.reader
        handed_over = cache(lambda: {x.chain: x.sequence for x in with_handed_over(reader, ())})

        def stamped(cut: Truncate) -> Truncate:
            head = reader.head(cut.chain)
            if head is not None and self._must_erase(head):
                return cut
            is_lost = head is not None and self._core.holding.is_lost(head.namespace)
            if head and is_lost and head.sequence <= handed_over().get(cut.chain, 0):
                return cut
            return replace(cut, keep_at_ms=max(1, self._expiry.wall_us // MILLISECOND_US))

        return tuple([stamped(each) if isinstance(each, Truncate) else each for each in writes])

    def _must_erase(self, entry: Head | Header) -> bool:
        core = self._core
        return core.policies.is_retired(entry.namespace) or is_held_for_others(core, entry)

    def kept_until_ms(self, kept: CutOff) -> int | None:
        """When the keep period ends; None without one. A clock that was behind at the truncation
        does not shorten it. Nobody chose to cut off an abandoned write, so that is kept until it
        is restored."""
        if not self._config.cut_off_keep_ms:
            return None
        core = self._core
        delta = kept.delta
        since_ms = max(kept.cut_at_ms, hlc_wall_ms(delta.header.hlc))
        is_undecided = bool(delta.header.lease) and core.policies.is_syncing()
        may_be_abandoned = is_undecided or is_abandoned(core.access, core.trust, delta)
        if delta.body and may_be_abandoned and not restored_reissues(core, delta.id, delta.header):
            since_ms = max(since_ms, self._expiry.wall_us // MILLISECOND_US)
        return since_ms + self._config.cut_off_keep_ms

    def is_restorable(self, kept: CutOff) -> bool:
        """Whether a cut-off delta has its body and is not due to be erased."""
        return bool(kept.delta.body) and self._erasure_of(kept, ()) is None

    def _erasure_of(self, kept: CutOff, erased: Container[DeltaId]) -> Write | None:
        is_over = self._is_over(kept) or self._is_spent_header(kept)
        if self._must_erase(kept.delta.header) or (is_over and not self._marks_replaced(kept)):
            return DropCutOff(kept.delta.id)
        if not kept.delta.body:
            return None
        is_due = self._goes_alone(kept) or self._is_forgotten(kept, erased)
        return DropBody(kept.delta.id) if is_due else None

    def has_timed_out(self, kept: CutOff, now_ms: int) -> bool:
        """Whether a sweep would erase the delta for its age, once the clock is confirmed."""
        until_ms = self.kept_until_ms(kept)
        if until_ms is not None and until_ms <= now_ms:
            return True
        return bool(kept.delta.body) and self._expiry.is_hidden(kept.delta.header)

    def _is_over(self, kept: CutOff) -> bool:
        until_ms = self.kept_until_ms(kept)
        return until_ms is not None and self._expiry.is_past(until_ms)

    def _is_spent_header(self, kept: CutOff) -> bool:
        if kept.delta.body or self._config.cut_off_keep_ms:
            return False
        return self._expiry.is_past(kept.cut_at_ms + HEADER_KEEP_MS) and self._goes_alone(kept)

    def _marks_replaced(self, kept: CutOff) -> bool:
        """Whether the header alone shows that a version in a log was replaced, and so must stay."""
        core, header = self._core, kept.delta.header
        ids = (current_id(core, DeltaId(id), header) for id in replaced_by(header)[:1])
        has_text = any(held.delta.body for held in map(core.reader.delta, ids) if held)
        is_settled = core.reader.has(kept.delta.id) or restored_reissues(
            core, kept.delta.id, header
        )
        return has_text and not is_settled

    def _goes_alone(self, kept: CutOff) -> bool:
        """Whether a cut-off delta expired or was dropped by id. Neither erases later versions."""
        header = replace(kept.delta.header, kind=Kind.MEMORY)  # a cut-off forget can be dropped
        is_dropped = self._is_named_by_forget(drop_target(kept.delta.id), header)
        return is_dropped or self._is_over(kept) or self._expiry.has_ended(kept.delta.header)

    def _is_forgotten(self, kept: CutOff, erased: Container[DeltaId]) -> bool:
        return self._is_forgotten_itself(kept) or self._builds_on_forgotten(kept, erased)

    def _is_forgotten_itself(self, kept: CutOff) -> bool:
        """Whether a forget names the delta, its original or its reissue."""
        id = kept.delta.id
        header = kept.delta.header
        if self._is_named_by_forget(id, header):
            return True
        if any(each.state is State.FORGOTTEN for each in restored_reissues(self._core, id, header)):
            return True
        return self._inherited_forget(id, header) is not None

    def _builds_on_forgotten(self, kept: CutOff, erased: Container[DeltaId]) -> bool:
        header = kept.delta.header
        return header.kind == Kind.SUPERSEDE and any(
            self._is_forgotten_version(each, header, erased) and not self._reuses_key(kept, each)
            for each in map(DeltaId, header.parents[:1])
        )

    def _held_copies(self, erased: Sequence[CutOff], now: Now) -> list[PutCutOff]:
        """For those that go only because they build on a forgotten version, and have no reissue."""
        edits = [
            kept.delta
            for kept in erased
            if kept.delta.header.kind == Kind.SUPERSEDE
            if not (self._goes_alone(kept) or self._is_forgotten_itself(kept))
            if not restored_reissues(self._core, kept.delta.id, kept.delta.header)
        ]
        at_ms = now.wall_us // MILLISECOND_US
        return [PutCutOff(copy, at_ms) for copy in held_copies_for(self._core, edits)]

    def _reuses_key(self, kept: CutOff, replaced: DeltaId) -> bool:
        """Whether `kept` gives a key a new text, after every forget of the version it replaces.

        Such a write is kept: had its author seen the forget, it would have begun a new memory under
        the same key. After a forget by content, an earlier put is kept too.
        """
        core, signed_ms = self._core, first_signed_ms(kept.delta.header)
        forgets = [header_of(core, each.forgetting) for each in core.reader.forgets_of(replaced)]
        if is_forgotten_by_content(core, replaced, kept.delta.header):
            if is_marked_update(kept.delta):
                return False
        elif not forgets or not all(each and first_signed_ms(each) < signed_ms for each in forgets):
            return False
        try:
            body = parse_body_untrusted(kept.delta.header.kind, kept.delta.body)
        except MalformedFrame:
            return False
        version = version_of(kept.delta, body)
        return bool(version.key_digest) and not version.text_hint

    def _is_named_by_forget(self, id: DeltaId, header: Header) -> bool:
        core = self._core
        return any(each.binds(header, core.trust.org_of) for each in core.reader.forgets_of(id))

    def _is_forgotten_version(self, id: DeltaId, of: Header, erased: Container[DeltaId]) -> bool:
        """Whether `id`, the version that `of` replaces, is forgotten, perhaps concurrently."""
        held, kept = self._core.reader.delta(id), self._core.reader.cut_off(id)
        if held is not None and held.state is State.FORGOTTEN:
            return _are_peers(self._core, of, held.delta.header)
        if held is None and self._is_named_by_forget(id, kept.delta.header if kept else of):
            return True
        if kept is None:
            return False
        is_erased = id in erased or bool(kept.row)
        is_peer = _are_peers(self._core, of, kept.delta.header)
        return is_erased and is_peer and not self._goes_alone(kept)

    def _inherited_forget(self, reissue: DeltaId, header: Header) -> Forget | None:
        """The original's forget, retargeted at its reissue, if it had the authority."""
        org_of = self._core.trust.org_of
        for origin in origins_of(header):
            for forget in self._core.reader.forgets_of(origin.id):
                is_own = bool(forget.org) and forget.author.startswith(origin.author)
                inherited = replace(forget, target=reissue, is_any=forget.is_any or is_own)
                if inherited.binds(header, org_of):
                    return inherited
        return None

    def _erasure_of_reissue(self, id: DeltaId) -> Iterator[Write]:
        held = self._core.pending.held(id)
        if held is None or held.state is not State.LIVE or not origins_of(held.delta.header):
            return
        if forget := self._inherited_forget(id, held.delta.header):
            yield PutForget(forget)
        elif held.delta.body and self._expiry.has_ended(held.delta.header):
            yield DropBody(id)

    # After a write.

    def affected_by(self, writes: Sequence[Write]) -> tuple[DeltaId, ...]:
        """The ids to pass to `stored` once these writes are durable."""
        ids: list[DeltaId] = []
        for write in writes:
            if isinstance(write, PutForget):
                ids.append(write.forget.target)
            elif isinstance(write, PutDelta) and origins_of(write.delta.header):
                ids.append(write.delta.id)
            elif isinstance(write, PutRun) and has_reissues(write.run):
                ids += write.run.ids
        return tuple(ids)

    def stored(self, affected: Sequence[DeltaId]) -> None:
        """Queues the ids from `affected_by` for `consequences`, once their writes are durable."""
        reader = self._core.reader
        if affected and (reader.cut_off_ids(b"", 1) or reader.restored_pairs(1)):
            self._to_check.update(dict.fromkeys(affected))

    @property
    def has_work(self) -> bool:
        """Whether `consequences` has ids to check."""
        return bool(self._to_check)

    def consequences(self) -> tuple[Write, ...]:
        """The erasures that follow from what was stored since the last call."""
        ids, self._to_check, writes = self._to_check, {}, dict[Write, None]()
        for id in ids:
            for each in (id, *self._core.reader.reissues_of(id)):
                writes.update(dict.fromkeys(self._erasure_of_reissue(each)))
            if self._core.reader.forgets_of(id):
                # Only a sweep finds the later versions and the `drop_target` that it also erases.
                self._is_sweep_requested = True
            if header := self._forgotten_header(id):
                writes.update(dict.fromkeys(self._erasure_of_predecessors(header)))
        return tuple(writes)

    def _forgotten_header(self, id: DeltaId) -> Header | None:
        if (held := self._core.reader.delta(id)) is not None:
            return held.delta.header if held.state is State.FORGOTTEN else None
        kept = self._core.reader.cut_off(id)
        return (
            kept.delta.header if kept and self._is_named_by_forget(id, kept.delta.header) else None
        )

    def _erasure_of_predecessors(self, forgotten: Header) -> Iterator[Write]:
        ids, seen = predecessors(forgotten), dict[DeltaId, None]()
        while ids:
            kept = None if (id := ids.pop()) in seen else self._core.reader.cut_off(id)
            seen[id] = None
            if kept and kept.delta.body and _are_peers(self._core, forgotten, kept.delta.header):
                ids += predecessors(kept.delta.header)
                yield DropBody(id)

    # The sweep.

    @property
    def is_sweeping(self) -> bool:
        """Whether a pass over the kept deltas is under way or requested."""
        return self._is_sweep_requested or bool(self._after or self._after_pair)

    def request_sweep(self) -> None:
        """Requests a new pass, which starts when the current one has ended."""
        self._is_sweep_requested = True

    def hurry(self) -> None:
        """Makes the next tick continue the pass."""
        self._sweep_at_us = 0

    def sweep(self, now: Now) -> tuple[Write, ...]:
        """The erasures that are due in the next page."""
        is_new_pass = not (self._after or self._after_pair)
        if now.monotonic_us < self._sweep_at_us and not (is_new_pass and self._is_sweep_requested):
            return ()
        self._is_sweep_requested &= not is_new_pass
        reader, erasures = self._core.reader, dict[DeltaId, Write]()
        page = reader.cut_offs(PAGE_COUNT, self._after) if is_new_pass or self._after else ()
        has_pairs = is_new_pass or self._after_pair
        pairs = reader.restored_pairs(PAGE_COUNT, self._after_pair) if has_pairs else ()
        bodiless: dict[DeltaId, None] = {}
        for kept in page:
            if erasure := self._erasure_of(kept, bodiless):
                erasures[kept.delta.id] = erasure
            if isinstance(erasure, DropBody):
                bodiless[kept.delta.id] = None
        for _, reissue in pairs:
            erasures.update((reissue, erasure) for erasure in self._erasure_of_reissue(reissue))
        self._after = page[-1].position if len(page) == PAGE_COUNT else None
        self._after_pair = pairs[-1] if len(pairs) == PAGE_COUNT else None
        has_more = self._after or self._after_pair
        interval_us = self._config.sweep_interval_us
        if keep_ms := self._config.cut_off_keep_ms:
            interval_us = min(interval_us, keep_ms * MILLISECOND_US)
        self._sweep_at_us = now.monotonic_us + (SECOND_US if has_more else interval_us)
        dropped = [
            each
            for each in page
            if isinstance(erasures.get(each.delta.id), DropCutOff)
            if self._core.trust.org_of(RecordId(each.delta.header.leaf)) == self._core.own.org
        ]
        copies = self._held_copies([kept for kept in page if kept.delta.id in bodiless], now)
        return *copies, *erasures.values(), *drop_notes(reader, dropped)
