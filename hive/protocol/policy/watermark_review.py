"""Makes the stored deltas agree with the policy watermarks, whatever the order of arrival (P9).

A delta is *held* (back) if a later policy refuses it and it is not proved to be within that
policy's watermark; see `hive.policy.watermarks`. It is void in its log, and its body is kept with
the cut-off deltas. Ingress holds arriving deltas. Two reviews correct the stored ones, a page per
tick:

- When a watermark closes, the node holds the deltas beyond it that it had accepted or written
  during a partition. Holding a forget revives its targets, whose bodies are then fetched from
  peers.
- When the node can prove that held deltas are within the watermark, they go through ingress again.

A replica that is catching up holds entries back until it reaches the reported head, and its as-of
answers are not `final` meanwhile. It applies a peer's forget under a policy only while it has a
lease. Otherwise that log waits.

After a reset of the governance log, one more scan holds the writes that it abandoned; see
`hive.protocol.state.abandoned`. Their forgets were permitted, so they stay in effect.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from hive.errors import MalformedFrame
from hive.memory.deltas.bodies import ForgetBody
from hive.memory.deltas.delta import Delta, Header, Kind
from hive.memory.deltas.log import Head, Held, State
from hive.memory.deltas.receipt import parse_receipt_untrusted
from hive.policy.table import PolicyTable
from hive.policy.watermarks import Watermark
from hive.protocol.component import Component
from hive.protocol.core import Effects
from hive.protocol.dispatch import Dispatcher
from hive.protocol.ingress.verdicts import Arrival
from hive.protocol.machine import Token
from hive.protocol.ports import PutCutOff, PutMeta, VoidDelta, Write, all_cut_offs
from hive.protocol.refusals import Refusal
from hive.protocol.seals.head_pages import HeadPages
from hive.protocol.state.abandoned import is_abandoned, record_exclusions
from hive.protocol.state.namespace_scan import namespaces_under
from hive.protocol.state.watermarks import Coverage, WatermarkCheck
from hive.trust.seals.head_tree import HeadRoot
from hive.wire.clock import MILLISECOND_US, SECOND_US, Hlc, MonotonicUs, Now, hlc_wall_ms
from hive.wire.ids import DeltaId, Digest, RecordId

RESET_REVIEWED_META: Final = "policy-cut-reviewed/reset"
UNPROTECTED: Final = b"unprotected"
"""Its value during the scan, on a node that has lost a policy."""
PAGE_COUNT: Final = 256
LISTED_COUNT_MAX: Final = 4_096
STEP_US: Final = SECOND_US // 50
PAUSE_US: Final = SECOND_US // 4
"""The shortest time between two reviews."""
IDLE_US: Final = 5 * SECOND_US
"""The time between reviews while a proof is incomplete and nothing happens."""
PROOF_WAIT_US: Final = 10 * SECOND_US
"""How long accepted deltas stay visible while a proof for them may still arrive."""


class WatermarkReview(Component):
    """Runs the reviews. It is idle without watermarks and resets."""

    def __init__(self, dispatcher: Dispatcher, check: WatermarkCheck, pages: HeadPages) -> None:
        super().__init__(dispatcher.core)
        self._dispatcher, self._check, self._pages = dispatcher, check, pages
        pages.subscribe(self._pages_arrived)
        self.held: tuple[DeltaId, ...] = ()
        """Some of this organisation's deltas that the last review found held."""
        self._review: Iterator[Effects] | None = None
        self._seen: tuple[int, ...] = ()
        self._is_due = False
        self._step_at_us = self._idle_until_us = 0
        self._began_us: dict[int, int] = {}
        """When the review of each closed watermark began."""
        self._writing: dict[Token, None] = {}
        self._has_failed = self._has_run = False
        if self.core.reader.meta(RESET_REVIEWED_META) == UNPROTECTED:
            self.core.policies.note_interrupted_review()

    @property
    def _inputs(self) -> tuple[int, ...]:
        core = self.core
        inputs = core.policies.watermarks.revision, self._check.held_count
        if (reset := core.policies.last_reset()) is None:
            return inputs
        return *inputs, *reset, core.quotas.cut_off_bytes.get(core.own.org, 0)

    @property
    def deadline(self) -> MonotonicUs | None:
        if not self.core.policies.watermarks.all and not self.core.policies.last_reset():
            return None
        if self._review or self._is_due or self._check.wanted or self._seen != self._inputs:
            return MonotonicUs(self._step_at_us)
        return MonotonicUs(self._idle_until_us) if self._check.unsettled else None

    def _pages_arrived(self, root: HeadRoot, now: Now) -> Effects:
        """Starts another review, because a proof may have become complete."""
        self._is_due |= bool(self._check.unsettled)
        self.reschedule()
        return []

    def changed(self, namespace: str, stamp: Hlc | None, now: Now) -> Effects:
        self._is_due |= namespace in self._check.unsettled
        if self._is_due:
            self.reschedule()
        return []

    def ticked(self, now: Now) -> Effects:
        if (deadline := self.deadline) is None or now.monotonic_us < deadline:
            return []
        self._step_at_us = now.monotonic_us + STEP_US
        if self._writing or self.core.policies.is_syncing():
            self._is_due = True
            return []
        if self._review is None:
            self._seen, self._is_due, self._has_failed = self._inputs, False, False
            self._review = self._run()
        if (effects := next(self._review, None)) is None:
            self._review, self._step_at_us = None, now.monotonic_us + PAUSE_US
            self._idle_until_us = now.monotonic_us + IDLE_US
        return effects or []

    def stored(self, token: Token, now: Now) -> Effects:
        if token in self._writing:
            del self._writing[token]
            self.core.pending.clear_caches()
        return []

    def store_failed(self, token: Token, refusal: Refusal, now: Now) -> Effects:
        if token in self._writing:
            del self._writing[token]
            self._is_due = self._has_failed = True
        return []

    @property
    def _now(self) -> Now:
        assert self.core.now is not None
        return self.core.now

    def _run(self) -> Iterator[Effects]:
        unsettled = dict.fromkeys(self._awaiting_commit())
        while self._check.wanted:
            self._fetch(self._check.wanted.popitem()[1])
        for watermark in list(self.core.policies.watermarks.all.values()):
            for (
                root
            ) in watermark.roots:  # after a restart, this loads the stored pages to serve them
                self._pages.heads(root)
            if watermark.closed_index and not self.is_reviewed(watermark):
                yield from self._hold_beyond(watermark, unsettled)
        yield from self._hold_abandoned()
        yield from self._release_covered(unsettled)
        self._has_run = True
        self._check.unsettled = unsettled | (
            self._check.unsettled if self._seen != self._inputs else {}
        )

    def _awaiting_commit(self) -> Iterator[str]:
        """The namespaces with held deltas that are not on disk yet, where a review would miss them.

        They stay unsettled, so that the commit starts another review.
        """
        pending = self.core.pending
        for head in pending.pending_heads():
            if head.namespace in self._check.unsettled and any(
                pending.state(each.id) is State.VOID for each in pending.pending_deltas(head.chain)
            ):
                yield head.namespace

    def is_reviewed(self, watermark: Watermark) -> bool:
        """Whether this node has held all that it had stored beyond a closed watermark."""
        return self.core.reader.meta(_reviewed(watermark).name) == _reviewed(watermark).value

    def is_settled(self, namespace: str) -> bool:
        """Whether no review can still hold or release a stored delta of a namespace."""
        policies = self.core.policies
        if not policies.watermarks.all:
            return namespace not in self._check.unsettled
        watermarks = filter(
            None, (policies.watermarks.of(v.epoch) for v in policies.of(namespace).versions)
        )
        is_reviewed = all(
            self.is_reviewed(watermark) for watermark in watermarks if watermark.closed_index
        )
        return is_reviewed and self._has_run and namespace not in self._check.unsettled

    def required_watermark(self, delta: Delta) -> Watermark | None:
        """The watermark that a stored delta must be within."""
        header, trust = delta.header, self.core.trust
        if not self._check.later_watermarks(header):
            return None
        receipt = parse_receipt_untrusted(delta.receipt).receipt
        ids = RecordId(header.leaf), RecordId(receipt.node_record)
        agent, writer = (trust.chain_of(id) if trust.load(id, 0) else None for id in ids)
        if agent is None or writer is None:
            return None
        at_ms = receipt.admitted_at_ms
        return self._check.required_watermark(header, header.kind, agent, writer.region, at_ms)

    # Holding.

    def _hold_beyond(self, watermark: Watermark, unsettled: dict[str, None]) -> Iterator[Effects]:
        core, is_complete = self.core, True
        versions = (each for each in core.policies.versions if each.epoch in watermark.epochs)
        prefixes = sorted({each.policy.namespace for each in versions})
        self._began_us.setdefault(watermark.epoch, self._now.monotonic_us)
        count = 0
        for name in namespaces_under(core.reader, prefixes):
            # A node that must hand a namespace over needs the bodies, and the receiver checks them.
            is_leaving = core.holding.is_excluded_by_policy(name)
            for head in () if is_leaving else core.reader.heads(name):
                for writes in self._scan(watermark, head):
                    if writes is None:
                        is_complete, unsettled[name] = False, None
                    else:
                        yield self._store(writes)
                if (count := count + 1) % PAGE_COUNT == 0:
                    yield []
        if is_complete and not self._has_failed:
            del self._began_us[watermark.epoch]
            yield self._store([_reviewed(watermark)])

    def _scan(self, watermark: Watermark, head: Head) -> Iterator[list[Write] | None]:
        """The writes for each page beyond the watermark, or None to look at it again later."""
        core, chain = self.core, head.chain
        pending = core.pending.pending_deltas(chain)
        if any(self._check.later_watermarks(each.header) for each in pending):
            yield None
            return
        first, is_waiting = self._covered(watermark, head)
        while page := core.reader.chain_slice(chain, first + 1, PAGE_COUNT):
            first = page[-1].delta.header.sequence
            live = (each for each in page if each.state is not State.VOID)
            beyond = [each for each in live if self.required_watermark(each.delta) == watermark]
            if beyond and is_waiting:
                self._fetch(watermark)
                yield None
                return
            if beyond:
                self._check.note_held(head.namespace)
            at_ms = self._now.wall_us // MILLISECOND_US
            yield [write for each in beyond for write in holding_writes(each.delta, at_ms)]

    def _hold_abandoned(self) -> Iterator[Effects]:
        core = self.core
        if (reset := core.policies.last_reset()) is None:
            return
        done = PutMeta(RESET_REVIEWED_META, reset.generation.to_bytes(8) + reset.at_ms.to_bytes(8))
        if core.reader.meta(done.name) == done.value:
            core.policies.note_reviewed(reset)
            return
        begun = PutMeta(done.name, UNPROTECTED if core.policies.has_unprotected_writes() else b"")
        excluded = record_exclusions(core.reader, core.policies, core.own.region)
        yield self._store([begun, *excluded])  # the deltas in flight are committed first
        writes: list[Write] = []
        for count, held in enumerate(self._stored_deltas(), 1):
            if held.state is not State.VOID and is_abandoned(core.access, core.trust, held.delta):
                at_ms = self._now.wall_us // MILLISECOND_US
                writes += [VoidDelta(held.delta), PutCutOff(held.delta, at_ms)]
            if count % PAGE_COUNT == 0:
                yield self._store(writes)
                writes = []
        yield self._store(writes)
        if not self._has_failed:
            core.policies.note_reviewed(reset)
            yield self._store([done])

    def _stored_deltas(self) -> Iterator[Held]:
        """Reads each delta when it is needed, because it can be erased between two ticks."""
        reader = self.core.reader
        for name in tuple(reader.namespaces()):
            is_leaving = self.core.holding.is_excluded_by_policy(name)
            for head in () if is_leaving else tuple(reader.heads(name)):
                for sequence in range(1, head.sequence + 1):
                    yield from reader.chain_slice(head.chain, sequence, 1)

    def _covered(self, watermark: Watermark, head: Head) -> tuple[int, bool]:
        """The covered length of a log, and whether to wait for a proof of more."""
        length, may_grow = self._check.coverage(watermark, head.namespace, head.chain, None)
        waited_us = self._now.monotonic_us - self._began_us[watermark.epoch]
        return length, may_grow and waited_us < PROOF_WAIT_US

    def _fetch(self, watermark: Watermark) -> None:
        """A node that confirmed needs only its own root, so others are fetched on demand."""
        for root in watermark.roots:
            self._pages.want(root)

    def _store(self, writes: list[Write]) -> Effects:
        if not writes:
            return []
        token = self.store_token()
        self._writing[token] = None
        return [self._dispatcher.write_queue.store(token, tuple(writes))]

    # Releasing.

    def _release_covered(self, unsettled: dict[str, None]) -> Iterator[Effects]:
        core, arrivals, held = self.core, list[Arrival](), list[DeltaId]()
        unproved: dict[int, Watermark] = {}
        known: dict[tuple[int, Digest], Coverage] = {}
        for count, kept in enumerate(all_cut_offs(core.reader), 1):
            delta, header = kept.delta, kept.delta.header
            is_own = core.trust.org_of(RecordId(header.leaf)) == core.own.org
            if is_abandoned(core.access, core.trust, delta):
                if is_own and delta.body and len(held) < LISTED_COUNT_MAX:
                    held.append(delta.id)
            elif watermark := self.holding_watermark(delta):
                if (key := (watermark.epoch, header.chain)) not in known:
                    known[key] = self._check.coverage(
                        watermark, header.namespace, header.chain, None
                    )
                length, may_grow = known[key]
                if header.sequence <= length:
                    arrivals.append(Arrival(delta.to_bytes(), core.own.peer, is_charged=True))
                elif (
                    is_own
                    and watermark.closed_index
                    and delta.body
                    and len(held) < LISTED_COUNT_MAX
                ):
                    held.append(delta.id)
                if header.sequence > length and may_grow:
                    unproved[watermark.epoch] = watermark
                if header.sequence <= length or may_grow:
                    unsettled[header.namespace] = None
            if count % PAGE_COUNT == 0:
                yield self._dispatcher.submit(arrivals, self._now)
                arrivals, known = [], {}
        self.held = tuple(held)
        for watermark in unproved.values():
            self._fetch(watermark)
        if arrivals:
            yield self._dispatcher.submit(arrivals, self._now)

    def holding_watermark(self, kept: Delta) -> Watermark | None:
        """The watermark because of which a kept delta is void in its log."""
        is_void = self.core.pending.state(kept.id) is State.VOID
        is_held = is_void and not is_stale(self.core.policies, kept.header)
        return self.required_watermark(kept) if is_held else None


def is_stale(policies: PolicyTable, header: Header) -> bool:
    """Whether a delta is dated well after its epoch was replaced. No watermark can release it."""
    return policies.of(header.namespace).is_stale(
        max(header.epochs, default=0), hlc_wall_ms(header.hlc)
    )


def _reviewed(watermark: Watermark) -> PutMeta:
    return PutMeta(f"policy-cut-reviewed/{watermark.epoch}", watermark.closed_index.to_bytes(8))


def holding_writes(delta: Delta, at_ms: int) -> list[Write]:
    """Makes a stored delta void in its log, and keeps its body with the cut-off deltas."""
    return [VoidDelta(delta, _targets(delta)), PutCutOff(delta, at_ms)]


def _targets(delta: Delta) -> tuple[DeltaId, ...]:
    if delta.header.kind != Kind.FORGET or not delta.body:
        return ()
    try:
        return tuple(map(DeltaId, ForgetBody.from_body_untrusted(delta.body).targets))
    except MalformedFrame:  # it erased nothing
        return ()
