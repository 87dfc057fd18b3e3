"""Brings the cut-off deltas of a log back once its fork is withdrawn.

A pass walks the cut-off deltas in order of (hlc, id), so a delta comes after those that it refers
to. It has two phases. Every holder submits the deltas that continue their logs to ingress. Then the
writer re-issues whatever is still missing of its own logs. A reissue refers to its original, so
each delta is re-issued only once, even across a restart or another revert.

A reissue is a new write, so the node can forbid it. The delta is then *withheld*: it stays cut off
until the node allows the reissue, or restores it elsewhere and drops it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from typing import Final, TypeAlias

from hive.errors import MalformedFrame
from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.bodies import TARGET_COUNT_MAX, ForgetBody
from hive.memory.deltas.delta import BATCH_COUNT_MAX, Delta, Header, Kind
from hive.memory.deltas.log import Continuation, Head, continuation, head_after
from hive.memory.deltas.receipt import parse_receipt_untrusted
from hive.memory.reissue import origins_of, references, reissue_draft
from hive.protocol.commands import Author
from hive.protocol.core import Core, Effects
from hive.protocol.dispatch import Dispatcher
from hive.protocol.ingress.verdicts import Arrival
from hive.protocol.persistence.cut_off import current_id, restored_reissues
from hive.protocol.ports import CutOff, Position
from hive.wire.clock import Now
from hive.wire.ids import DeltaId, Digest, Inception, RecordId

PAGE_COUNT: Final = 256

Step: TypeAlias = Callable[[Now], Effects]
"""One bounded piece of a pass. The next one starts when `Replay.is_ready`."""


class Replay:
    """Runs the passes. `must_wait` is true while a local log is forked or still being fetched."""

    def __init__(
        self,
        core: Core,
        dispatcher: Dispatcher,
        must_wait: Callable[[Header], bool],
        may_reissue: Callable[[Header], bool],
    ) -> None:
        self._core, self._dispatcher, self._must_wait = core, dispatcher, must_wait
        self._may_reissue = may_reissue
        self._writing: Author | None = None
        self._updates: dict[str, list[tuple[DeltaId, bytes]]] = {}
        self.unfinished: dict[Digest, None] = {}
        """The logs for which the current pass found work."""
        self.withheld: dict[DeltaId, None] = {}
        """The deltas that `may_reissue` refused, and that were cut off when this pass began."""

    @property
    def is_ready(self) -> bool:
        """Whether the previous step is durable."""
        core, command = self._core, self._writing
        if command and self._dispatcher.authoring.is_reissuing(command.agent, command.namespace):
            return False
        return not core.pending.cuts and not self._dispatcher.ingress.is_judging(core.own.peer)

    def steps(self) -> Iterator[Step]:
        """The steps of one pass."""
        self.unfinished, self._updates = {}, {}
        self.withheld = dict.fromkeys(filter(self._core.reader.cut_off, self.withheld))
        for page in self._pages():
            yield self._readmit(page)
        for page in self._pages():
            own = [each for each in page if each.delta.header.writer == self._core.own.inception]
            while own:
                yield self._reissue(own)
            yield _nothing

    def _pages(self) -> Iterator[list[CutOff]]:
        after: Position | None = None
        while page := self._core.reader.cut_offs(PAGE_COUNT, after):
            yield [each for each in page if self._is_of_healed_fork(each.delta)]
            after = page[-1].position

    def _is_of_healed_fork(self, delta: Delta) -> bool:
        """Whether the delta was cut off by a fork that is now healed, and is not revoked."""
        trust, header = self._core.trust, delta.header
        first = self._core.quarantine.withdrawn.first_sequence(header.chain)
        if first is None or header.sequence < first:
            return False
        records = header.leaf, parse_receipt_untrusted(delta.receipt).receipt.node_record
        return all(
            chain and trust.local_standing(chain, header.chain, header.sequence, delta.id).is_good
            for chain in (trust.chain_of(RecordId(each)) for each in records)
        )

    # Every holder.

    def _readmit(self, page: list[CutOff]) -> Step:
        core, heads, arrivals = self._core, dict[Digest, Head](), list[Arrival]()
        for delta in (each.delta for each in page):
            header = delta.header
            head = heads.get(header.chain) or core.pending.head(header.chain)
            is_next = continuation(delta.id, header, head, None) is Continuation.NEXT
            if is_next and not self._dispatcher.fork_proofs.is_excluded(header):
                heads[header.chain], self.unfinished[header.chain] = head_after(delta), None
                arrivals.append(Arrival(delta.to_bytes(), core.own.peer, is_charged=True))
        if not arrivals:
            return _nothing
        return lambda now: self._dispatcher.submit(arrivals, now)

    # The writer.

    def _reissue(self, queue: list[CutOff]) -> Step:
        """Dequeues one batch to re-issue: deltas of one log and kind, none referring to another."""
        batch: list[Draft] = []
        taken: dict[DeltaId, None] = {}
        first: Header | None = None
        while queue and len(batch) < BATCH_COUNT_MAX:
            delta = queue[0].delta
            header = delta.header
            named = _references(delta) if self._is_missing(queue[0]) else None
            if named is not None:
                is_alike = not first or (first.chain, first.kind) == (header.chain, header.kind)
                if not is_alike or any(id in taken for id in (*named, *_lineage(delta))):
                    break
                self.unfinished[header.chain] = None
                is_due = not self._must_wait(header)
                if is_due and not self._may_reissue(header):
                    self.withheld[delta.id] = None
                elif is_due and not self._awaits_any(named, header):
                    first = first or header
                    batch.append(self._draft(delta))
                    taken |= dict.fromkeys(_lineage(delta))
            queue.pop(0)
        if first is None:
            return _nothing
        self._writing = command = Author(Inception(first.author), first.namespace, tuple(batch))
        return lambda now: self._dispatcher.authoring.reissue(command, now)

    def _draft(self, delta: Delta) -> Draft:
        """The draft of a delta's reissue. A forget is extended to the updates that the revert
        lost."""
        draft = reissue_draft(delta, partial(self._current_id, like=delta.header))
        if not isinstance(draft.body, ForgetBody):
            return draft
        targets = dict.fromkeys(draft.body.targets)
        for update, replaced in self._updates_in(delta.header.namespace):
            if replaced in targets:
                targets[update] = None
        return replace(draft, body=replace(draft.body, targets=tuple(targets)[:TARGET_COUNT_MAX]))

    def _updates_in(self, namespace: str) -> list[tuple[DeltaId, bytes]]:
        """The updates in this node's healed logs with what they replace, oldest first."""
        if namespace not in self._updates:
            core, found = self._core, list[tuple[int, DeltaId, bytes]]()
            for head in core.reader.heads(namespace):
                first = core.quarantine.withdrawn.first_sequence(head.chain)
                if first is None or head.writer != core.own.inception:
                    continue
                for start in range(first, head.sequence + 1, PAGE_COUNT):
                    page = core.reader.chain_slice(head.chain, start, PAGE_COUNT)
                    found += [
                        (each.header.hlc, each.id, each.header.parents[0])
                        for each in (held.delta for held in page)
                        if each.header.kind == Kind.SUPERSEDE and each.header.parents
                    ]
            self._updates[namespace] = [(id, replaced) for _, id, replaced in sorted(found)]
        return self._updates[namespace]

    def _current_id(self, id: DeltaId, like: Header) -> DeltaId:
        """The id that now stands for `id`. A withdrawn reissue is resolved through its original."""
        kept = self._core.reader.cut_off(id)
        found = (
            current_id(self._core, each, like) for each in (_lineage(kept.delta) if kept else [id])
        )
        return next(filter(self._core.pending.has, found), id)

    def _is_missing(self, kept: CutOff) -> bool:
        """Whether a delta is restorable, and no log has it, its original or a reissue of either."""
        core, header = self._core, kept.delta.header
        lineage = _lineage(kept.delta)
        if any(core.pending.has(id) or restored_reissues(core, id, header) for id in lineage):
            return False
        return self._dispatcher.write_queue.cut_off.is_restorable(kept)

    def _awaits_any(self, named: list[DeltaId], header: Header) -> bool:
        """Whether a delta in `named` must be re-issued first, because that changes its id.

        A forget need not wait, because it also applies to later reissues of its targets.
        """
        if header.kind == Kind.FORGET:
            return False
        own = self._core.own.inception
        found = filter(None, map(self._core.reader.cut_off, named))
        return any(
            (self._is_of_healed_fork(kept.delta) or self._must_wait(kept.delta.header))
            and self._is_missing(kept)
            for kept in found
            if kept.delta.header.writer == own
        )


def _lineage(delta: Delta) -> list[DeltaId]:
    return [delta.id, *(each.id for each in origins_of(delta.header))]


def _references(delta: Delta) -> list[DeltaId] | None:
    """The ids that a delta refers to, or None if its body does not parse; it then stays cut off."""
    try:
        return list(references(delta))
    except MalformedFrame:
        return None


def _nothing(now: Now) -> Effects:
    return []
