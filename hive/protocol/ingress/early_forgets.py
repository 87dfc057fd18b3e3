"""Hides the targets of verified forgets that are not in their logs on this node yet.

A log has no gaps, so whatever keeps one delta out also keeps the later forgets out: a backlog, a
quota, a disk that fails, an interest that no longer covers the namespace, or a partner's
`residency` rule that this node lacks. Such an *early forget* has passed every ingress check except
those that decide whether its log can take it. It may still prove to be forked, cut off by a seal or
void. It therefore erases nothing, and only hides its targets in `HiddenDeltas`.

Each early forget is checked again regularly. It leaves the table when the stored log reaches its
position, or when a check refuses it. Its targets are then either erased or readable again.

A forget may cite a policy or an approval that this node does not know. It hides its targets only
while the node has no lease, since the node may then be the one that is behind.

The table is bounded, and the organisation with the largest share loses its oldest forget. Forgets
whose targets have not arrived have a table of their own, so they never evict one that hides a body.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Sequence
from dataclasses import field, replace
from typing import Final

from hive.lazy_dataclass import dataclass
from hive.memory.deltas.delta import Delta, Header, Kind
from hive.memory.deltas.log import State
from hive.memory.deltas.run import Run
from hive.protocol.ingress import checks
from hive.protocol.ingress.batches import forgets_in
from hive.protocol.ingress.checks import Ingress
from hive.protocol.ingress.verdicts import Judgement, Passed, Step, View, Waiting
from hive.protocol.limits.bounded import BoundedMap, SharedMap
from hive.protocol.ports import Forget, PutForget
from hive.protocol.refusals import Refusal
from hive.protocol.state.hidden import HiddenDeltas
from hive.wire.clock import SECOND_US, MonotonicUs, Now
from hive.wire.ids import DeltaId, Digest, PeerId

COUNT_MAX: Final = 8_192
BYTES_MAX: Final = 32 * 1024 * 1024
"""The limits of each of the two tables. One holds about 60,000 targets."""
TARGET_BYTES: Final = 512
"""An estimate of the memory that one target takes."""
EVICTED_COUNT_MAX: Final = 64
REVIEW_US: Final = SECOND_US // 2
REVIEWED_COUNT: Final = 128
"""Forgets that one review checks again."""

_LOG_CHECKS: Final = (
    checks.is_new,
    checks.residency_matches_policy,  # only a stored header restricts its namespace
    checks.log_is_current_for_forget,
    checks.log_is_open,
    checks.continues_log,
)
_POLICY_CHECKS: Final = (
    checks.policy_is_known,
    checks.epochs_are_in_force,
    checks.policy_allows,
    checks.is_within_watermark,
)


@dataclass(slots=True)
class _Entry:
    judgement: Judgement
    org: bytes
    forgets: dict[DeltaId, Forget] = field(default_factory=dict)
    """By target. Empty while the policy does not allow the forget."""
    hidden: dict[DeltaId, None] = field(default_factory=dict)

    @property
    def delta(self) -> Delta:
        return self.judgement.run.opening


class EarlyForgets:
    """The table of early forgets. `checks` verifies a forget without regard to its log.

    `on_added` gets each new forget's header and sender, and `on_hidden` the forgets that have just
    hidden a target.
    """

    def __init__(
        self,
        view: View,
        steps: Sequence[Step],
        hidden: HiddenDeltas,
        on_added: Callable[[Header, PeerId | None], None] = lambda header, sender: None,
        on_hidden: Callable[[Sequence[Forget]], None] = lambda forgets: None,
    ) -> None:
        others = (step for step in steps if step.run not in (*_LOG_CHECKS, *_POLICY_CHECKS))
        self.checks = Ingress(view, tuple(x for x in others if x.number < checks.LAST_STEP))
        self._on_added = on_added
        self._on_hidden = on_hidden
        self._policy_checks = [step.run for step in steps if step.run in _POLICY_CHECKS]
        self._view = view
        self._reader = view.store.reader
        self._hidden = hidden
        self._hiding: SharedMap[DeltaId, _Entry] = SharedMap(COUNT_MAX, BYTES_MAX)
        self._idle: SharedMap[DeltaId, _Entry] = SharedMap(COUNT_MAX, BYTES_MAX)
        self._by_log: dict[Digest, dict[DeltaId, _Entry]] = {}
        self._evicted: BoundedMap[Digest, Judgement] = BoundedMap(EVICTED_COUNT_MAX)
        """The last evicted forget of each log, until the log reaches it."""
        self._storing: dict[DeltaId, Judgement] = {}
        self._unreviewed: deque[DeltaId] = deque()
        self._review_at_us = 0

    def __contains__(self, id: DeltaId) -> bool:
        return id in self._hiding or id in self._idle

    @property
    def deadline(self) -> MonotonicUs | None:
        is_needed = self._by_log or self._storing or len(self._evicted)
        return MonotonicUs(self._review_at_us) if is_needed else None

    def overflowed_namespaces(self) -> list[str]:
        """The namespaces in which an evicted forget has not been stored yet."""
        return sorted({judgement.header.namespace for _, judgement in self._evicted.items()})

    def deltas(self, chain: Digest | None = None) -> list[Delta]:
        """The early forgets of one log, or of all."""
        logs = self._by_log.values() if chain is None else [self._by_log.get(chain, {})]
        return [entry.delta for log in logs for entry in log.values()]

    def _entry(self, id: DeltaId) -> _Entry | None:
        return self._hiding.get(id) or self._idle.get(id)

    # Adding.

    def add(self, judgement: Judgement, now: Now) -> None:
        """Takes a peer's delta whose signatures were checked. It ignores all but valid forgets."""
        run, leaf = judgement.run, judgement.leaf
        if run.first.kind != Kind.FORGET or leaf is None or judgement.is_own:
            return
        if run.ids[0] in self or not run.opening.body or self._is_decided(judgement):
            return
        # The original may still be in the pipeline, which must not see the results of reviews.
        entry = _Entry(_copy_of(judgement), leaf.org)
        if (forgets := self._judge(entry.judgement, now)) is None:
            return
        self._by_log.setdefault(run.chain, {})[run.ids[0]] = entry
        self._apply(entry, forgets)
        has_evicted = self._file(entry)
        if not has_evicted:  # full tables would pass the same forgets back and forth
            self._on_added(run.first, judgement.arrival.sender)

    def storing(self, judgement: Judgement) -> None:
        """Notes an admitted forget. It becomes an early one if its commit fails or is slow."""
        if not self._storing and not self._by_log:
            self._review_at_us = judgement.now.monotonic_us + REVIEW_US
        self._storing[judgement.run.ids[0]] = judgement

    def stored(self) -> None:
        """Must be called after each commit."""
        for id in [id for id in self._storing if self._reader.has(id)]:
            del self._storing[id]

    def admitted(self, runs: Iterable[Run]) -> None:
        """Hides the deltas that arrive after their early forgets, before they are stored."""
        by_target = self._hidden.forgets
        for run in runs if by_target else ():
            for id in filter(by_target.__contains__, run.ids):
                for forget in list(by_target[id].values()):
                    entry = self._entry(forget.forgetting)
                    if entry and self._hide(entry, forget, run.delta(id)):
                        self._on_hidden([forget])
                        self._file(entry)

    def _judge(self, judgement: Judgement, now: Now) -> list[Forget] | None:
        """What a forget may hide now, or None if it is refused."""
        view = self._view
        judgement.snapshot = ()  # makes `conclude` repeat steps 5–9
        verdict = self.checks.conclude(judgement, now)
        if isinstance(verdict, Refusal):
            return None
        leaf, writer = judgement.leaf, judgement.writer
        if not isinstance(verdict, Passed) or leaf is None or writer is None:
            return []
        objection = next(filter(None, (run(judgement, view) for run in self._policy_checks)), None)
        may_be_behind = not view.access.gate.has_lease(judgement.header.namespace, now)
        if objection and not (isinstance(objection, Waiting) and may_be_behind):
            return []
        delta, at_ms = judgement.run.opening, judgement.admitted_at_ms
        writes = forgets_in(delta, leaf, writer.region, at_ms, view.access)
        return [write.forget for write in writes if isinstance(write, PutForget)]

    def _apply(self, entry: _Entry, forgets: Sequence[Forget]) -> None:
        """Makes the entry hide the stored targets of these forgets, and nothing else."""
        for id in entry.hidden:
            self._hidden.remove(id)
        by_target = self._hidden.forgets
        for target, forget in entry.forgets.items():
            del by_target[target][forget.forgetting]
            if not by_target[target]:
                del by_target[target]
        entry.hidden = {}
        entry.forgets = {forget.target: forget for forget in forgets}
        for target, forget in entry.forgets.items():
            by_target.setdefault(target, {})[forget.forgetting] = forget
        hiding = [
            forget
            for forget in forgets
            for delta in self._copies_of(forget.target)
            if self._hide(entry, forget, delta)
        ]
        if hiding:
            self._on_hidden(hiding)

    def _copies_of(self, target: DeltaId) -> list[Delta]:
        """The delta in its log. If it was cut off, that copy and those that restore it."""
        if (delta := self._view.store.delta(target)) is not None:
            return [delta]
        kept = self._reader.cut_off(target)
        restored = filter(None, map(self._reader.delta, self._reader.reissues_of(target)))
        return [*([kept.delta] if kept else []), *(held.delta for held in restored)]

    def _hide(self, entry: _Entry, forget: Forget, delta: Delta) -> bool:
        if not delta.body or delta.id in entry.hidden:
            return False
        if not forget.binds(delta.header, self._view.trust.org_of):
            return False
        entry.hidden[delta.id] = None
        self._hidden.add(delta.id)
        return True

    def _file(self, entry: _Entry) -> bool:
        """Puts the entry into the right table. Returns whether that evicted any."""
        id = entry.delta.id
        table, other = (self._hiding, self._idle) if entry.hidden else (self._idle, self._hiding)
        other.pop(id)
        size = 4 * len(entry.judgement.arrival.untrusted) + TARGET_BYTES * len(entry.forgets)
        evicted = table.put(entry.org, id, entry, size)
        for _, old in evicted:
            self._note_evicted(old)
            self._remove(old)
        return bool(evicted)

    def _note_evicted(self, entry: _Entry) -> None:
        header = entry.judgement.header
        known = self._evicted.get(header.chain)
        is_last = known is None or known.header.sequence < header.sequence
        if is_last and entry.forgets and not self._is_decided(entry.judgement):
            self._evicted.put(header.chain, entry.judgement)

    def _remove(self, entry: _Entry) -> None:
        id, chain = entry.delta.id, entry.judgement.run.chain
        self._apply(entry, ())
        self._hiding.pop(id)
        self._idle.pop(id)
        del self._by_log[chain][id]
        if not self._by_log[chain]:
            del self._by_log[chain]

    # Reviewing.

    def review(self, now: Now) -> None:
        """Checks the next forgets again, and takes over those whose commit is overdue."""
        if self.deadline is None or now.monotonic_us < self._review_at_us:
            return
        self._review_at_us = now.monotonic_us + REVIEW_US
        for id, judgement in list(self._storing.items()):
            if now.monotonic_us >= judgement.now.monotonic_us + REVIEW_US:
                self.add(self._storing.pop(id), now)
        for chain, judgement in self._evicted.items():
            if self._is_decided(judgement) or self._judge(judgement, now) is None:
                self._evicted.pop(chain)
        if not self._unreviewed:
            self._unreviewed.extend(id for log in self._by_log.values() for id in log)
        for _ in range(min(REVIEWED_COUNT, len(self._unreviewed))):
            if entry := self._entry(self._unreviewed.popleft()):
                self._review_one(entry, now)

    def _review_one(self, entry: _Entry, now: Now) -> None:
        judgement = entry.judgement
        forgets = None if self._is_decided(judgement) else self._judge(judgement, now)
        if forgets is None:
            self._remove(entry)
        elif judgement.leaf is None or judgement.writer is None:
            return  # a record that no stored delta cites can be dropped, which is no refusal
        elif {forget.target: forget for forget in forgets} != entry.forgets:
            self._apply(entry, forgets)
            self._file(entry)

    def _is_decided(self, judgement: Judgement) -> bool:
        """Whether the stored log has reached this forget's position, and lacks no body there."""
        run = judgement.run
        head = self._reader.head(run.chain)
        if head is None or head.sequence < run.first.sequence:
            return False
        held = self._reader.delta(run.ids[0])
        return held is None or held.state is not State.LIVE or bool(held.delta.body)


def _copy_of(judgement: Judgement) -> Judgement:
    copy = Judgement(replace(judgement.arrival, is_charged=True), judgement.now)
    assert judgement.undecoded is not None
    copy.decoded(judgement.undecoded)
    copy.is_signed = judgement.is_signed
    copy.is_receipt_signed = judgement.is_receipt_signed
    return copy
