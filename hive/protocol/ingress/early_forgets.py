"""Hides the targets of verified forgets that are not in their logs on this node yet.

A log has no gaps, so whatever keeps one delta out also keeps the later forgets out: a backlog, a
quota, a disk that fails, or a partner's `residency` rule that this node lacks. Such an *early
forget* has passed every ingress check except those that decide whether its log can take it. It may
still prove to be forked, cut off by a seal or void. It therefore erases nothing, and only hides its
targets in `HiddenDeltas`.

A former holder never gets the log, and neither does a node whose interest no longer covers it.
There a forget that passes all other checks erases its targets, as it has done on the holders.
`due_outside` lists those forgets. A former holder then drops the forget; the other node keeps it
for its neighbours.

Invariants:

- An early forget leaves the table only when the stored log reaches its position, when a check
  refuses it, or when it is evicted. Its targets are then erased, readable again, or withheld with
  their organisation's other entries (`overflows.py`).
- The table is saved (`saved_forgets.py`), and a start loads it before the first read.
- An early forget is checked again only when an input of its checks changes: a trust record, the
  quarantine, a policy or its log. Only one that waits for the policy is polled.

A forget may cite a policy or an approval that this node does not know. It hides its targets only
while the node has no lease, since the node may then be the one that is behind.

The table is bounded, and the organisation with the largest share loses its oldest forget. Forgets
whose targets have not arrived have a table of their own, so they never evict one that hides a body.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import field, replace
from itertools import islice
from typing import Final, TypeAlias

from hive.errors import MalformedFrame
from hive.lazy_dataclass import dataclass
from hive.memory.deltas.bodies import ForgetBody
from hive.memory.deltas.delta import Delta, Kind
from hive.memory.deltas.log import State
from hive.memory.deltas.run import Run, decode_run_typed
from hive.protocol import refusals
from hive.protocol.ingress import checks
from hive.protocol.ingress.batches import forgets_in
from hive.protocol.ingress.checks import Ingress
from hive.protocol.ingress.overflows import Overflow, Overflows
from hive.protocol.ingress.saved_forgets import ForgetSaver, SavedForget, saved_forgets
from hive.protocol.ingress.verdicts import (
    Arrival,
    Judgement,
    Step,
    Verdict,
    View,
    Voided,
    Waiting,
)
from hive.protocol.limits.backoff import Delays, Retry
from hive.protocol.limits.bounded import SharedMap
from hive.protocol.machine import earliest
from hive.protocol.ports import Forget, PutForget
from hive.protocol.refusals import Refusal
from hive.protocol.state.hidden import HiddenDeltas
from hive.wire.clock import SECOND_US, MonotonicUs, Now
from hive.wire.ids import DeltaId, Digest, Inception, PeerId

COUNT_MAX: Final = 8_192
BYTES_MAX: Final = 32 * 1024 * 1024
"""The limits of each of the two tables. One holds about 60,000 targets."""
TARGET_BYTES: Final = 512
"""An estimate of the memory that one target takes."""
REVIEW_US: Final = SECOND_US // 2
REVIEWED_COUNT: Final = 128
"""Forgets that one review checks again."""
_RESUBMISSIONS: Final = Delays(5 * SECOND_US, 600 * SECOND_US)

_Check: TypeAlias = Callable[[Judgement, View], Verdict | None]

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
_HOLDING_CHECKS: Final = (
    checks.namespace_is_not_retired,
    checks.region_is_admissible,
    checks.organisation_may_hold,
)
"""They decide whether this node may keep a forget. It may while it still stores a target."""
_ARRIVAL_CHECKS: Final = (checks.is_not_from_the_future,)
"""They are not repeated, because a clock that is set back makes no forget invalid."""


@dataclass(slots=True)
class _Entry:
    judgement: Judgement
    org: bytes
    forgets: dict[DeltaId, Forget] = field(default_factory=dict)
    """By target. Empty while the policy does not allow the forget."""
    hidden: dict[DeltaId, None] = field(default_factory=dict)
    is_withheld: bool = False
    """Whether the sender treats this node as a former holder."""
    resubmission: Retry = field(default_factory=lambda: Retry(_RESUBMISSIONS))

    @property
    def delta(self) -> Delta:
        return self.judgement.run.opening


class EarlyForgets:
    """The table of early forgets. `checks` verifies a forget without regard to its log.

    `on_added` gets each new forget and its sender, and `on_hidden` the forgets that have just
    hidden a target. `follows` says whether this node's interest covers a namespace.
    """

    def __init__(
        self,
        view: View,
        steps: Sequence[Step],
        hidden: HiddenDeltas,
        on_added: Callable[[Delta, PeerId | None], None],
        on_hidden: Callable[[Sequence[Forget]], None],
        follows: Callable[[str], bool],
    ) -> None:
        unrelated = (*_LOG_CHECKS, *_POLICY_CHECKS, *_HOLDING_CHECKS)
        first = [x for x in steps if x.run not in unrelated and x.number < checks.LAST_STEP]
        self.checks = Ingress(view, tuple(first))
        self._repeated_checks = [
            x.run for x in first if x.number >= 5 and x.run not in _ARRIVAL_CHECKS
        ]
        self._holding_checks = [step.run for step in steps if step.run in _HOLDING_CHECKS]
        self.saver = ForgetSaver(view.store.reader, self._as_saved)
        self._on_added = on_added
        self._on_hidden = on_hidden
        self._follows = follows
        self._policy_checks = [step.run for step in steps if step.run in _POLICY_CHECKS]
        self._view = view
        self._reader = view.store.reader
        self._hidden = hidden
        self._hiding: SharedMap[DeltaId, _Entry] = SharedMap(COUNT_MAX, BYTES_MAX)
        self._idle: SharedMap[DeltaId, _Entry] = SharedMap(COUNT_MAX, BYTES_MAX)
        self._by_log: dict[Digest, dict[DeltaId, _Entry]] = {}
        self._overflows = Overflows(view.trust, hidden, self.saver.changed)
        self._storing: dict[DeltaId, Judgement] = {}
        self._unreviewed: dict[DeltaId, None] = {}
        self._outside: dict[DeltaId, _Entry] = {}
        """The forgets that hide a body in a namespace whose logs this node does not get."""
        self._has_new_outside = False
        self._review_at_us = 0
        self._reviewed_rules = self._rules_version()
        self._reviewed_row = 0
        self._has_new_rows = False

    def __contains__(self, id: DeltaId) -> bool:
        return id in self._hiding or id in self._idle

    @property
    def deadline(self) -> MonotonicUs | None:
        if self._has_new_outside:  # a burst must be erased before it fills the table
            return MonotonicUs(0)
        return earliest(self._review_at_us if self._needs_review() else None, self.saver.deadline)

    def overflowed_namespaces(self) -> list[str]:
        """The namespaces in which entries are withheld. The empty name stands for all."""
        return sorted({namespace for namespace, _ in self._hidden.withheld})

    def unerased_namespaces(self) -> list[str]:
        """The namespaces outside the interest in which forgotten text is still stored."""
        stored = filter(self._hides_a_body, self._outside.values())
        names = {entry.delta.header.namespace for entry in stored}
        return sorted(name for name in names if not self._follows(name))

    def deltas(self, chain: Digest | None = None) -> list[Delta]:
        """The early forgets of one log, or of all."""
        logs = self._by_log.values() if chain is None else [self._by_log.get(chain, {})]
        return [entry.delta for log in logs for entry in log.values()]

    def _entry(self, id: DeltaId) -> _Entry | None:
        return self._hiding.get(id) or self._idle.get(id)

    # Adding.

    def add(self, judgement: Judgement, now: Now, *, is_withheld: bool = False) -> None:
        """Takes a peer's delta whose signatures were checked. It ignores all but valid forgets."""
        run, leaf = judgement.run, judgement.leaf
        if run.first.kind != Kind.FORGET or leaf is None or judgement.is_own:
            return
        if run.ids[0] in self or not run.opening.body or self._is_decided(judgement):
            return
        # The original may still be in the pipeline, which must not see the results of reviews.
        entry = _Entry(_copy_of(judgement), leaf.org, is_withheld=is_withheld)
        if (forgets := self._judge(entry, now)) is None:
            return
        if self._is_outside(entry):
            if not self._names_a_body(run.opening):
                self._unreviewed.pop(run.ids[0], None)
                return
            self._outside[run.ids[0]] = entry
        has_evicted = self._insert(entry, forgets)
        if run.ids[0] in self._hiding and not self._follows(run.first.namespace):
            self._outside[run.ids[0]] = entry
        self._has_new_outside |= run.ids[0] in self._outside
        self.saver.changed(run.ids[0])
        if not has_evicted:  # full tables would pass the same forgets back and forth
            self._on_added(run.opening, judgement.arrival.sender)

    def _insert(self, entry: _Entry, forgets: Sequence[Forget]) -> bool:
        """Returns whether that evicted another entry."""
        self._by_log.setdefault(entry.judgement.run.chain, {})[entry.delta.id] = entry
        self._apply(entry, forgets)
        return self._file(entry)

    def storing(self, judgement: Judgement) -> None:
        """Notes an admitted forget. It becomes an early one if its commit fails or is slow."""
        if not self._needs_review():
            self._review_at_us = judgement.now.monotonic_us + REVIEW_US
        self._storing[judgement.run.ids[0]] = judgement

    def stored(self) -> None:
        """Must be called after each commit."""
        for id in [id for id in self._storing if self._reader.has(id)]:
            del self._storing[id]
        if self._by_log or self._overflows:
            self._has_new_rows = self._reader.last_row() != self._reviewed_row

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

    def _judge(self, entry: _Entry, now: Now) -> list[Forget] | None:
        """What a forget may hide now, or None if it is refused."""
        view = self._view
        judgement = entry.judgement
        judgement.now = now
        verdict = self._first_objection(self._repeated_checks, judgement)
        if isinstance(verdict, Refusal):
            return None
        leaf, writer = judgement.leaf, judgement.writer
        if leaf is None or writer is None:  # records that no stored delta cites can be dropped
            return list(entry.forgets.values())
        objection = verdict or self._first_objection(self._policy_checks, judgement)
        if _is_undecided(objection):
            self._unreviewed[entry.delta.id] = None
        if verdict:
            return []
        may_be_behind = not view.access.gate.has_lease(judgement.header.namespace, now)
        if objection and not (isinstance(objection, Waiting) and may_be_behind):
            return []
        delta, at_ms = judgement.run.opening, judgement.admitted_at_ms
        writes = forgets_in(delta, leaf, writer.region, at_ms, view.access)
        return [write.forget for write in writes if isinstance(write, PutForget)]

    def _first_objection(self, runs: Sequence[_Check], judgement: Judgement) -> Verdict | None:
        verdicts = (run(judgement, self._view) for run in runs)
        return next((verdict for verdict in verdicts if verdict is not None), None)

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
            self._note_evicted(old, entry.judgement.now)
            self._remove(old)
        return bool(evicted)

    def _note_evicted(self, entry: _Entry, now: Now) -> None:
        """Marks the entry's log as overflowed, unless the eviction reveals nothing.

        Outside the interest no further target arrives, so only the stored ones count there.
        """
        targets = entry.forgets if self._follows(entry.delta.header.namespace) else entry.hidden
        is_applied = all(self._view.store.state(id) is State.FORGOTTEN for id in targets)
        if not (is_applied or self._is_decided(entry.judgement)):
            org = next(iter(entry.forgets.values())).org
            self._overflows.add(Overflow(entry.judgement, org), now)

    def _remove(self, entry: _Entry) -> None:
        id, chain = entry.delta.id, entry.judgement.run.chain
        self._apply(entry, ())
        self._hiding.pop(id)
        self._idle.pop(id)
        del self._by_log[chain][id]
        if not self._by_log[chain]:
            del self._by_log[chain]
        self._unreviewed.pop(id, None)
        self._outside.pop(id, None)
        self.saver.changed(id)

    # Saving.

    def _as_saved(self, id: DeltaId) -> SavedForget | None:
        if overflow := self._overflows.get(id):  # also if a neighbour has sent the forget again
            return overflow.as_saved()
        if (entry := self._entry(id)) is None:
            return None
        forget = next(iter(entry.forgets.values()), None)
        return SavedForget(
            envelope=entry.judgement.arrival.untrusted,
            sender=entry.judgement.arrival.sender or b"",
            org=entry.org,
            target_org=forget.org if forget else b"",
            is_any=bool(forget and forget.is_any),
            is_evicted=False,
        )

    def load(self, now: Now) -> None:
        """Hides what was hidden before the restart. The first review checks each forget again."""
        for saved in saved_forgets(self._reader):
            entry = _Entry(_judgement_of(saved, now), saved.org)
            if saved.is_evicted:
                self._overflows.add(Overflow.of_saved(saved, entry.judgement), now)
            else:
                self._insert(entry, _forgets_of(saved, entry.delta))
        self._reviewed_rules = ()

    # Erasing ahead of the log.

    def due_for_erasure(
        self, is_blocked: Callable[[Judgement], bool], now_us: int
    ) -> list[Arrival]:
        """The forgets in blocked logs that still hide a stored body, to pass through ingress again.

        Ingress erases the targets of a forget whose organisation has exceeded its share.
        """
        arrivals = []
        for log in list(self._by_log.values()):
            if not is_blocked(next(iter(log.values())).judgement):
                continue
            for entry in log.values():
                if entry.resubmission.is_due(now_us) and self._hides_a_body(entry):
                    entry.resubmission.attempted(now_us)
                    arrivals.append(entry.judgement.arrival)
        return arrivals

    def due_outside(self, now: Now) -> list[Judgement]:
        """The forgets whose targets this node should erase now, because it lacks their logs.

        It needs a lease for that, because a policy that it lacks could void the forget.
        """
        self._has_new_outside = False
        due = []
        for entry in [x for x in self._outside.values() if x.resubmission.is_due(now.monotonic_us)]:
            if not self._view.access.gate.has_lease(entry.delta.header.namespace, now):
                continue
            entry.resubmission.attempted(now.monotonic_us)
            self._review_one(entry, now)
            if entry.delta.id in self._outside and self._hides_a_body(entry):
                due.append(entry.judgement)
        return due

    def _is_outside(self, entry: _Entry) -> bool:
        """Whether this node may not hold the forget, by its own rules or by the sender's."""
        objection = self._first_objection(self._holding_checks, entry.judgement)
        namespace = entry.delta.header.namespace
        if self._view.access.policies.is_unreadable(namespace):  # its logs are not reconciled
            return True
        is_resident = self._view.access.is_resident(namespace)
        return entry.is_withheld or objection is not None or not is_resident

    def _names_a_body(self, forget: Delta) -> bool:
        with suppress(MalformedFrame):
            targets = ForgetBody.from_body_untrusted(forget.body).targets
            return any(copy.body for id in targets for copy in self._copies_of(DeltaId(id)))
        return False

    def _hides_a_body(self, entry: _Entry) -> bool:
        return any(copy.body for id in entry.hidden for copy in self._copies_of(id))

    # Reviewing.

    def _rules_version(self) -> tuple[int, ...]:
        view = self._view
        return view.trust.version, view.quarantine.version, view.access.policies.revision

    def _needs_review(self) -> bool:
        if self._storing or self._unreviewed:
            return True
        has_entries = bool(self._by_log or self._overflows)
        return has_entries and (self._has_new_rows or self._reviewed_rules != self._rules_version())

    def review(self, now: Now) -> None:
        """Checks the forgets whose inputs have changed, and takes over overdue commits."""
        if now.monotonic_us < self._review_at_us or not self._needs_review():
            return
        self._review_at_us = now.monotonic_us + REVIEW_US
        for id, judgement in list(self._storing.items()):
            if now.monotonic_us >= judgement.now.monotonic_us + REVIEW_US:
                self.add(self._storing.pop(id), now)
        self._remove_decided(now)
        if self._reviewed_rules != self._rules_version():
            self._reviewed_rules = self._rules_version()
            self._unreviewed |= {id: None for log in self._by_log.values() for id in log}
            self._unreviewed |= {overflow.id: None for overflow in self._overflows.all()}
        invalid: list[Overflow] = []
        for id in list(islice(self._unreviewed, REVIEWED_COUNT)):
            overflow = self._overflows.get(id)
            if overflow and self._judge(_Entry(overflow.judgement, overflow.org), now) is None:
                invalid.append(overflow)
            self._unreviewed.pop(id, None)
            if due := self._entry(id):
                self._review_one(due, now)
        self._overflows.end(invalid, now)

    def _remove_decided(self, now: Now) -> None:
        self._has_new_rows = False
        if self._reviewed_row == self._reader.last_row():
            return
        self._reviewed_row = self._reader.last_row()
        overflows = self._overflows.all()
        self._overflows.end([x for x in overflows if self._is_decided(x.judgement)], now)
        for chain, log in list(self._by_log.items()):
            head = self._reader.head(chain)
            reached = [x for x in log.values() if head and x.delta.header.sequence <= head.sequence]
            for entry in reached:
                if self._is_decided(entry.judgement):
                    self._remove(entry)

    def _review_one(self, entry: _Entry, now: Now) -> None:
        forgets = self._judge(entry, now)
        if forgets is not None and {forget.target: forget for forget in forgets} != entry.forgets:
            self._apply(entry, forgets)
            self._file(entry)
            self.saver.changed(entry.delta.id)
        if entry.delta.id not in self:  # filing has evicted it
            return
        is_outside = self._is_outside(entry)
        is_pending = entry.delta.id in self._unreviewed or self._hides_a_body(entry)
        if forgets is None or (is_outside and not is_pending):
            self._remove(entry)
        elif is_outside or (is_pending and not self._follows(entry.delta.header.namespace)):
            self._outside[entry.delta.id] = entry
        elif self._outside.pop(entry.delta.id, None) and not is_pending:
            self._apply(entry, forgets)  # its targets are erased, so nothing needs hiding
            self._file(entry)

    def _is_decided(self, judgement: Judgement) -> bool:
        """Whether the stored log has reached this forget's position, and lacks no body there."""
        run = judgement.run
        head = self._reader.head(run.chain)
        if head is None or head.sequence < run.first.sequence:
            return False
        held = self._reader.delta(run.ids[0])
        return held is None or held.state is not State.LIVE or bool(held.delta.body)


def _is_undecided(objection: Verdict | None) -> bool:
    """Whether a lease or a proof can end this objection, although no rule has changed."""
    is_beyond_cut = isinstance(objection, Voided) and objection.reason is refusals.BEYOND_POLICY_CUT
    return is_beyond_cut or isinstance(objection, Waiting)


def _judgement_of(saved: SavedForget, now: Now) -> Judgement:
    """The signatures were verified before the forget was saved."""
    arrival = Arrival(saved.envelope, PeerId(saved.sender), is_charged=True)
    judgement = Judgement(arrival, now, is_signed=True, is_receipt_signed=True)
    judgement.decoded(decode_run_typed(saved.envelope))
    return judgement


def _forgets_of(saved: SavedForget, delta: Delta) -> list[Forget]:
    if not saved.target_org:
        return []
    author = Inception(delta.header.author)
    namespace = delta.header.namespace
    return [
        Forget(DeltaId(target), delta.id, author, saved.is_any, namespace, saved.target_org)
        for target in ForgetBody.from_body_untrusted(delta.body).targets
    ]


def _copy_of(judgement: Judgement) -> Judgement:
    copy = Judgement(replace(judgement.arrival, is_charged=True), judgement.now)
    assert judgement.undecoded is not None
    copy.decoded(judgement.undecoded)
    copy.is_signed = judgement.is_signed
    copy.is_receipt_signed = judgement.is_receipt_signed
    return copy
