"""Step two: compares time buckets, for differences that heads show only at high cost or not at all.

The initiator sends its top-level buckets. For those that differ, the reply holds their child
buckets if descending is worthwhile (few buckets with many deltas each), or else the responder's
version of the same buckets. Each message thus descends one level. The result is a list of differing
buckets with both sides' counts, which step three (`windows`) compares by id.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import islice

from hive.protocol.limits.slices import Work
from hive.protocol.reconciliation.elements import ChargeWork, numbers_of_untrusted, steps_of
from hive.protocol.reconciliation.messages import BUCKET_DIGEST_BYTES
from hive.protocol.reconciliation.messages import Buckets as BucketsMessage
from hive.protocol.reconciliation.replica import Replica, cut
from hive.protocol.reconciliation.session import Dirty, Session
from hive.protocol.settings.reconciliation import BUCKET_COUNT_MAX, ReconciliationConfig
from hive.protocol.state.digests import (
    FINE,
    LEAF,
    NOTHING,
    TOP,
    Bucket,
    Buckets,
    scan,
    short,
    span_of,
)


class BucketsStep:
    """Compares the time buckets of one namespace, level by level."""

    def __init__(self, config: ReconciliationConfig, replica: Replica) -> None:
        self._config = config
        self._replica = replica

    def opening(self, session: Session, namespace: str) -> Work[BucketsMessage]:
        """The initiator's first message, with its top-level buckets."""
        tree = yield from self._replica.digests.refresh(namespace)
        return self._message(session, namespace, TOP, (), tree.level(TOP))

    def answer(
        self, session: Session, message: BucketsMessage, charge_work: ChargeWork
    ) -> Work[BucketsMessage | None]:
        """The responder's reply: child buckets or the differing ones. None if over budget."""
        parents = numbers_of_untrusted(message.parents, max(0, message.level - 1))
        own = yield from self._own(message.namespace, message.level, parents, charge_work)
        if own is None:
            return None
        dirty = self._differing(session, own, message, own)
        below = self._worth_opening(message.level, dirty)
        if below is None:
            shown = {each.number: own.get(each.number, NOTHING) for each in dirty}
            return self._message(session, message.namespace, message.level, (), shown)
        return (
            yield from self.open(session, message.namespace, message.level + 1, below, charge_work)
        )

    def compare(
        self, session: Session, message: BucketsMessage, charge_work: ChargeWork
    ) -> Work[BucketsMessage | list[Dirty]]:
        """The initiator's next message, or the differing buckets that remain for step three."""
        parents = numbers_of_untrusted(message.parents, max(0, message.level - 1))
        numbers = numbers_of_untrusted(message.numbers, message.level)
        if message.parents:
            own = yield from self._own(message.namespace, message.level, parents, charge_work)
            scope: Iterable[int] = own or ()
        else:
            above = {number >> 5: None for number in numbers} if message.level == FINE else {}
            own = yield from self._own(message.namespace, message.level, tuple(above), charge_work)
            scope = ()
        if own is None:
            return []
        dirty = self._differing(session, own, message, scope)
        below = self._worth_opening(message.level, dirty) if message.parents else None
        if below is None:
            return dirty
        opened = yield from self.open(
            session, message.namespace, message.level + 1, below, charge_work
        )
        return opened if opened is not None else []

    def open(
        self,
        session: Session,
        namespace: str,
        level: int,
        parents: Sequence[int],
        charge_work: ChargeWork,
    ) -> Work[BucketsMessage | None]:
        """A message with the children of `parents`, or None if over budget."""
        own = yield from self._own(namespace, level, parents, charge_work)
        if own is None:
            return None
        return self._message(session, namespace, level, parents, own)

    def _own(
        self, namespace: str, level: int, parents: Sequence[int], charge_work: ChargeWork
    ) -> Work[Buckets | None]:
        tree = yield from self._replica.digests.refresh(namespace)
        if level == TOP:
            return tree.level(TOP)
        if not parents:
            return tree.level(level) if level < FINE else None
        if len(parents) > self._config.descend_max:
            return None
        own: Buckets = {}
        for parent in parents:
            if level < FINE:
                own |= tree.inside(level, parent)
            elif (leaf := tree.level(LEAF).get(parent)) is not None:
                if not charge_work(leaf.count):
                    return None
                reader, slice = self._replica.reader, self._replica.digests.slice
                own |= yield from scan(reader, namespace, *span_of(parent, LEAF), FINE, slice)
        return own

    def _worth_opening(self, level: int, dirty: Sequence[Dirty]) -> list[int] | None:
        """The buckets to descend into, or None if comparing their ids is cheaper than comparing the
        32 child digests of each."""
        if level >= FINE or not dirty:
            return None
        chosen = dirty[: self._config.descend_max]
        if any(each.count > self._config.window_elements for each in dirty):
            return [each.number for each in chosen]
        total = sum(each.count for each in dirty)
        if len(dirty) > len(chosen) or total < self._config.descend_from * len(dirty):
            return None
        return [each.number for each in chosen]

    def _differing(
        self, session: Session, own: Buckets, message: BucketsMessage, scope: Iterable[int]
    ) -> list[Dirty]:
        """The buckets that differ or exist on only one side, in ascending order."""
        numbers = numbers_of_untrusted(message.numbers, message.level)
        digests = cut(message.digests, BUCKET_DIGEST_BYTES)
        theirs = {
            number: (count, key)
            for number, count, key in zip(numbers, message.counts, digests, strict=False)
        }
        found = []
        for number in sorted({**dict.fromkeys(scope), **theirs}):
            ours = own.get(number, NOTHING)
            count, digest = theirs.get(number, (0, b""))
            if ours.count != count or (count and self._short(session, ours) != digest):
                found.append(Dirty(number, ours.count, count))
        return found

    def _message(
        self,
        session: Session,
        namespace: str,
        level: int,
        parents: Sequence[int],
        buckets: Buckets,
    ) -> BucketsMessage:
        shown = {number: buckets[number] for number in islice(sorted(buckets), BUCKET_COUNT_MAX)}
        return BucketsMessage(
            session.id,
            namespace,
            level,
            steps_of(parents),
            steps_of(list(shown)),
            tuple(each.count for each in shown.values()),
            b"".join(self._short(session, each) for each in shown.values()),
        )

    def _short(self, session: Session, bucket: Bucket) -> bytes:
        return short(session.key, bucket.digest, BUCKET_DIGEST_BYTES)
