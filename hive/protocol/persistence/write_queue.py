"""Tracks store writes in flight and what follows their success or failure.

All writes of one event go into one `Store`, in order. After a failure, deltas are checked again
when resent. Trust records, fork proofs and truncations are already in effect, so they are retried
until durable.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Final, TypeAlias

from hive.lazy_dataclass import dataclass
from hive.memory.deltas.delta import Delta, Header
from hive.memory.deltas.log import State
from hive.memory.proofs.fork import parse_fork_untrusted
from hive.protocol.commands import Authored, Declined, ReadsRecorded
from hive.protocol.component import Component
from hive.protocol.core import Core, Effects
from hive.protocol.erasure.expiry import Expiry, ExpiryConfig
from hive.protocol.events import Effect, IssuersChanged, Reply, RequestId, SendFrame, SignAs, Store
from hive.protocol.gc.record_retention import RecordRetention
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.limits.quota import size_of, size_of_body
from hive.protocol.limits.space import Space
from hive.protocol.machine import Token, Verify
from hive.protocol.persistence.cut_off import CutOffKeeper
from hive.protocol.ports import (
    DropBody,
    Forget,
    PutBody,
    PutDelta,
    PutForget,
    PutFork,
    PutMeta,
    PutRecord,
    PutRun,
    Truncate,
    VoidDelta,
    Write,
    binding_forgets,
)
from hive.protocol.refusals import Refusal
from hive.protocol.state.digests import ChangedLeaves
from hive.protocol.state.marks import invalidate_marks
from hive.protocol.state.rule_table import REGIONS_META
from hive.protocol.state.truncation import CUTS_META, TRUNCATION_BATCH_COUNT
from hive.protocol.state.watermarks import WatermarkCheck
from hive.protocol.state.withdrawn import WITHDRAWAL_META
from hive.wire.clock import SECOND_US, Hlc, Now
from hive.wire.ids import DeltaId, Digest, RecordId

OBSERVE_INTERVAL_US: Final = SECOND_US
"""Time between checks of how full the store is."""
AWAITED_COUNT_MAX: Final = 4_096
"""Forgets remembered for targets that have not arrived, so that those bodies are not charged."""
_PAGE: Final = 256
_NO_END: Final = 2**64

Change: TypeAlias = tuple[str, Hlc | None]
"""A namespace, and the timestamp at which something changed in it (None: anywhere)."""


@dataclass(slots=True)
class _Flight:
    """What follows from one write that is being committed."""

    changes: tuple[Change, ...]
    affected: tuple[DeltaId, ...]
    """See `CutOffKeeper.affected_by`."""
    added_records: tuple[PutRecord, ...]
    """Trust records stored with deltas. Not retried: a resent delta adds them again."""
    charged_bytes: int = 0
    """The bytes that were charged to the quotas for it."""
    retry_writes: tuple[Write, ...] = ()
    is_sweep: bool = False


class WriteQueue(Component):
    """A peer's writes that are not durable yet."""

    has_upkeep = True

    def __init__(
        self,
        core: Core,
        config: ExpiryConfig,
        leaves: RecordRetention,
        watermarks: WatermarkCheck,
        measure_space: Callable[[], Space],
    ) -> None:
        super().__init__(core)
        self._measure_space = measure_space
        self._flights: dict[Token, _Flight] = {}
        self._submitted_bytes = 0
        """`StorageQuotas.charged_bytes` at the latest write."""
        self.expiry = Expiry(core, config, watermarks)
        self.cut_off = CutOffKeeper(core, config, self.expiry)
        self.leaves = leaves
        self._requests: dict[Token, RequestId] = {}
        """Commands whose reply follows a store. The driver bounds how many are open."""
        self._merged: dict[Token, tuple[Token, ...]] = {}
        self._retries: list[Write] = []
        self._truncation_token: Token | None = None
        """The transaction that is removing a batch of a long truncation."""
        self._erased: dict[DeltaId, Token] = {}
        """Bodies whose erasure is being committed, so that each is refunded only once."""
        self._truncated_from: dict[Digest, tuple[int, Token]] = {}
        """The first position that each truncation in progress removes, to avoid a second refund."""
        self._awaited: BoundedMap[tuple[DeltaId, bytes], Forget] = BoundedMap(AWAITED_COUNT_MAX)
        """Forgets whose targets have not arrived, by target and the author or organisation they
        cover.
        """
        self._is_miscounted = False
        """Whether the quota counts are wrong, after a failed write or a truncation of pending
        deltas. The recount waits until no write is in flight: it is costly, and a full store fails
        every write.
        """
        self._observe_at = 0

    def store(self, token: Token, writes: tuple[Write, ...]) -> Store:
        """Builds a `Store`, adding the trust records, metadata and body removals it needs."""
        return self._store(token, self.core.pending.cuts.without_deferred(writes))

    def _store(self, token: Token, writes: tuple[Write, ...]) -> Store:
        quotas, rules = self.core.quotas, self.core.access.rules
        writes = self.expiry.settle(writes)
        others = [write for write in writes if not _is_append(write)]
        if others:
            writes = self.cut_off.keeping(writes)
        brought = self.leaves.dependencies_of(writes)
        flight = _Flight(self._changed_by(writes), self.cut_off.affected_by(writes), brought)
        self._flights[token] = flight
        if others or len(self._awaited):
            self._release(writes, token)
        flight.charged_bytes = quotas.charged_bytes - self._submitted_bytes
        self._submitted_bytes = quotas.charged_bytes
        added: tuple[Write, ...] = quotas.removal_writes()
        if any(map(_rewrites_history, others)):
            added += invalidate_marks(self.core.reader)
        if [header for header in _headers_in(writes) if rules.add_header(header)]:
            added += (rules.signed_regions_write(),)
        if duties := tuple(filter(_must_retry, (*others, *added))):
            flight.retry_writes = self.leaves.dependencies_of(duties) + duties
        if others:
            self.core.pending.cuts.begin(token, others)
        return Store(token, brought + writes + added)

    def _changed_by(self, writes: Sequence[Write]) -> tuple[Change, ...]:
        """The changes to report to reconciliation: the earliest in each leaf of its tree."""
        changes: dict[Change, None] = {}
        leaves = ChangedLeaves()
        forked: dict[Digest, str] = {}
        for write in writes:
            match write:
                case PutDelta():
                    header = write.delta.header
                    leaves.add(header.namespace, header.hlc)
                case PutRun():
                    leaves.add_ascending(write.run.first.namespace, write.run.stamps)
                case PutForget():
                    target = self.core.pending.delta(write.forget.target)
                    if target is not None:
                        header = target.header
                        leaves.add(header.namespace, header.hlc)
                case VoidDelta():
                    changes[write.delta.header.namespace, None] = None
                case PutFork():
                    name = parse_fork_untrusted(write.proof).first.header.namespace
                    forked[write.chain] = name
                    changes[name, None] = None
                case Truncate(chain=chain) if self.core.pending.cuts.is_closed(chain):
                    first = write.last_sequence + 1
                    for held in self.core.reader.chain_slice(chain, first, TRUNCATION_BATCH_COUNT):
                        leaves.add(held.delta.header.namespace, held.delta.header.hlc)
                case Truncate(chain=chain):
                    names = (forked[chain],) if chain in forked else self._truncated_in(chain)
                    changes |= {(name, None): None for name in names}
                case _:
                    pass
        changes |= dict.fromkeys(leaves)
        return tuple(changes)

    def _truncated_in(self, chain: Digest) -> tuple[str, ...]:
        """The namespace of a log being truncated, or all namespaces if its head is gone."""
        head = self.core.reader.head(chain) or self.core.pending.head(chain)
        return (head.namespace,) if head is not None else self.core.reader.namespaces()

    def merge_stores(self, effects: Effects) -> Effects:
        """Merges an event's `Store` effects into one, after the effects that do not depend on it.

        The driver submits a second store only when the first is durable, so a later event's writes
        could overtake it. The driver also drops the effects after a failed store, so requests to
        verify or sign, refusals, issuer changes and relayed deltas go first.
        """
        stores = [effect for effect in effects if isinstance(effect, Store)]
        if not stores:
            return effects
        first: Effects = []
        rest: Effects = []
        for effect in effects:
            if not isinstance(effect, Store):
                (first if _is_independent_of_store(effect) else rest).append(effect)
        if len(stores) == 1:
            return [*first, stores[0], *rest]
        token = self.core.tokens.fresh()
        self._merged[token] = tuple(store.token for store in stores)
        writes = tuple(write for store in stores for write in store.writes)
        return [*first, Store(token, writes), *rest]

    def settled(self, merged: Token) -> list[tuple[Token, tuple[Change, ...]]]:
        """Handles a durable store. Returns each token merged into it, with its changes."""
        done = []
        for token in self._merged.pop(merged, (merged,)):
            self._requests.pop(token, None)
            flight = self._end_flight(token)
            if flight is not None and flight.affected:
                self.cut_off.stored(flight.affected)
            if flight is not None and flight.added_records:
                self.leaves.stored(flight.added_records)
            done.append((token, flight.changes if flight else ()))
        return done

    def _end_flight(self, token: Token) -> _Flight | None:
        """Ends a write that succeeded or failed. None if it did not come from `store`."""
        if token == self._truncation_token:
            self._truncation_token = None
        if self._erased:
            self._erased = {id: by for id, by in self._erased.items() if by != token}
        if self._truncated_from:
            cuts = self._truncated_from.items()
            self._truncated_from = {chain: cut for chain, cut in cuts if cut[1] != token}
        return self._flights.pop(token, None)

    def decline_on_failure(self, token: Token, request: RequestId) -> None:
        """Declines a command if this store fails, because the driver then drops its reply."""
        self._requests[token] = request

    def store_failed(self, token: Token, refusal: Refusal, now: Now) -> Effects:
        request = self._requests.pop(token, None)
        return [] if request is None else [Reply(request, Declined(refusal))]

    def failed(self, merged: Token) -> tuple[Token, ...]:
        """Handles a failed store: queues the writes to retry, and returns the merged tokens."""
        tokens = self._merged.pop(merged, (merged,))
        for flight in filter(None, map(self._end_flight, tokens)):
            if flight.is_sweep:
                self.expiry.reset_sweep()
            self.leaves.refused(flight.added_records)
            self._retries += flight.retry_writes
        self._is_miscounted = True
        return tokens

    def continue_cuts(self) -> Effects:
        """Stores the next batch of deferred truncations, once the previous one is durable."""
        cuts = self.core.pending.cuts
        if self._truncation_token is not None or not (bits := cuts.next_batch()):
            return []
        self.core.timers.reschedule_all()  # other sweeps wait while truncations are backlogged
        self._truncation_token = self.core.tokens.fresh()
        return [self._store(self._truncation_token, (*bits, cuts.note()))]

    def after_commit(self) -> Effects:
        """The writes that follow from those that have just become durable."""
        if self.core.quotas.is_outdated(self.core.trust.org_count):
            self.observe_usage()
        effects = self._store_any(self.cut_off.consequences()) if self.cut_off.has_work else []
        return effects + self.continue_cuts() if self.core.pending.cuts else effects

    def _store_any(self, writes: tuple[Write, ...]) -> Effects:
        return [self.store(self.core.tokens.fresh(), writes)] if writes else []

    # Quotas.

    def load(self, now: Now) -> None:
        """Recomputes the quota usage from the store."""
        self.core.quotas.load(self.core.reader)
        # Store `REGIONS_META` even if it is empty, or every start reads the heads of all logs.
        is_large = self.core.reader.last_row() > _PAGE
        if (self.core.access.rules.signed_regions or is_large) and self.core.reader.meta(
            REGIONS_META
        ) is None:
            self._retries.append(self.core.access.rules.signed_regions_write())
        self.observe_usage()

    def retry_later(self, writes: Iterable[Write]) -> None:
        """Queues writes to be stored on the next tick."""
        self._retries += writes

    def observe_usage(self) -> None:
        """Measures the store, the volume and the indexes for the quotas."""
        reader = self.core.reader
        quotas = self.core.quotas
        quotas.observe(
            reader.usage(),
            self.core.trust.org_count,
            self._measure_space(),
            reader.last_row(),
            in_flight_bytes=sum(flight.charged_bytes for flight in self._flights.values()),
        )
        quotas.cut_off_bytes = reader.cut_off_bytes()

    def _release(self, writes: Sequence[Write], token: Token) -> None:
        """Refunds the quota for forgets and truncations, and charges for bodies that arrive
        late."""
        reader, quotas = self.core.reader, self.core.quotas
        for write in writes:
            match write:
                case PutForget():
                    self._refund_forget_target(write.forget, token)
                case PutDelta(delta=delta, state=State.LIVE) if len(self._awaited):
                    self._refund_forgotten((delta,), token)
                case PutRun() if len(self._awaited):
                    self._refund_forgotten(write.run.deltas, token)
                case DropBody():
                    ended = reader.delta(write.delta)
                    if ended is not None:
                        self._refund(ended.delta, ended.row, token)
                case PutBody():
                    bare = self.core.pending.delta(write.delta)  # may be pending
                    if bare is not None and not bare.body:
                        size = size_of_body(bare.header.kind, len(write.body))
                        quotas.release(bare, -size, is_cut=False)
                        if (held := reader.delta(write.delta)) is not None:
                            quotas.move(held)
                case VoidDelta():
                    self._refund_void(write)
                case Truncate():
                    self._refund_truncated(write, token)
                case _:
                    pass

    def _refund_void(self, void: VoidDelta) -> None:
        """Refunds the body, and accounts for the deltas that move to new rows."""
        reader, quotas, id = self.core.reader, self.core.quotas, void.delta.id
        if (held := reader.delta(id)) is not None:
            quotas.release(held.delta, len(held.delta.body), is_cut=False)
            quotas.move(held)
        for target in filter(None, map(reader.delta, void.targets)):
            forgets = [each.forgetting for each in binding_forgets(reader, target.delta)]
            if target.state is State.FORGOTTEN and forgets == [id]:
                quotas.move(target)

    def _refund_truncated(self, cut: Truncate, token: Token) -> None:
        """Refunds the stored part of a truncation. If other writes are in flight, requests a
        recount."""
        self._is_miscounted |= len(self._flights) > 1
        first, (end, _) = (
            cut.last_sequence + 1,
            self._truncated_from.get(cut.chain, (_NO_END, token)),
        )
        self._truncated_from[cut.chain] = min(first, end), token
        while first < end:
            page = self.core.reader.chain_slice(cut.chain, first, min(_PAGE, end - first))
            if not page:
                return
            for held in page:
                given = len(held.delta.body) if held.delta.id in self._erased else 0
                size = size_of(held.delta) - given
                self.core.quotas.release(held.delta, size, is_cut=True, row=held.row)
            first = page[-1].delta.header.sequence + 1

    def _refund_forget_target(self, forget: Forget, token: Token) -> None:
        """Refunds a forgotten body, whether it is stored, pending or has not arrived."""
        held, pending = self.core.reader.delta(forget.target), self.core.pending
        delta = held.delta if held else pending.delta(forget.target)
        if delta is None:
            self._awaited.put(
                (forget.target, forget.org if forget.is_any else forget.author), forget
            )
        elif forget.binds(delta.header, self.core.trust.org_of):
            state = held.state if held else pending.state(forget.target)
            if state is State.LIVE:
                self._refund(delta, held.row if held else None, token)

    def _refund_forgotten(self, deltas: Sequence[Delta], token: Token) -> None:
        """Refunds the bodies of new deltas that were forgotten before they arrived."""
        for delta in deltas:
            org = self.core.trust.org_of(RecordId(delta.header.leaf)) or b""
            for author in (org, delta.header.author):
                forget = self._awaited.get((delta.id, author))
                if forget is not None and forget.binds(delta.header, self.core.trust.org_of):
                    self._refund(delta, None, token)

    def _refund(self, delta: Delta, row: int | None, token: Token) -> None:
        end, _ = self._truncated_from.get(delta.header.chain, (_NO_END, token))
        if delta.id not in self._erased and delta.header.sequence < end:
            self._erased[delta.id] = token
            self.core.quotas.release(delta, len(delta.body), is_cut=False, row=row)

    def ticked(self, now: Now) -> Effects:
        """Runs retries, deferred truncations and sweeps, and periodically checkpoints the quota
        usage."""
        effects = [
            *self.flush_retries(),
            *self.continue_cuts(),
            *self._store_any(self.cut_off.sweep(now)),
        ]
        if ended := (*self.expiry.sweep(now), *self.expiry.sweep_deadlines(now)):
            token = self.core.tokens.fresh()
            effects.append(self.store(token, ended))
            self._flights[token].is_sweep = True
        if now.monotonic_us >= self._observe_at:
            self._observe_at = now.monotonic_us + OBSERVE_INTERVAL_US
            self.observe_usage()
            if not self._flights and (notes := self._quota_checkpoint()):
                effects.append(self.store(self.core.tokens.fresh(), notes))
        return effects

    def _quota_checkpoint(self) -> tuple[Write, ...]:
        """The writes for a quota checkpoint, if one is due. Call only with no write in flight."""
        if self._is_miscounted:
            self._is_miscounted = False
            self.core.quotas.recover(self.core.reader)
        writes = self.core.quotas.snapshot(self.core.reader)
        if writes and self.core.reader.meta(REGIONS_META) is None:  # see `load`
            return *writes, self.core.access.rules.signed_regions_write()
        return writes

    def flush_retries(self) -> Effects:
        """Stores the writes of `retry_later`, and those that a failed store left undone.

        The peer calls it at the end of every tick.
        """
        if not self._retries:
            return []
        owed, self._retries = tuple(self._retries), []
        return [self.store(self.core.tokens.fresh(), owed)]


def _headers_in(writes: Sequence[Write]) -> Iterator[Header]:
    """The header of each new delta, or the first of a run, whose deltas share their regions."""
    for write in writes:
        match write:
            case PutDelta():
                yield write.delta.header
            case PutRun():
                yield write.run.first
            case _:
                pass


def _is_append(write: Write) -> bool:
    """Whether a write only adds deltas, and so erases and replaces nothing."""
    return isinstance(write, PutRun) or (isinstance(write, PutDelta) and not write.is_repair)


def _rewrites_history(write: Write) -> bool:
    return isinstance(write, Truncate) or (isinstance(write, PutDelta) and write.is_repair)


def _must_retry(write: Write) -> bool:
    if isinstance(write, PutMeta):
        return write.name in (REGIONS_META, CUTS_META) or write.name.startswith(WITHDRAWAL_META)
    return isinstance(write, PutRecord | PutFork)


def _is_independent_of_store(effect: Effect) -> bool:
    """Whether an effect is valid even if the store fails."""
    if isinstance(effect, Reply):
        return isinstance(effect.answer, Authored | Declined | ReadsRecorded)
    if isinstance(effect, SendFrame):
        return effect.is_relayed
    return isinstance(effect, Verify | SignAs | IssuersChanged)
