"""The message flow of a session: roots, then heads, then buckets, then ids, then `Done`.

The initiator sends requests and the responder only replies, so the initiator knows when everything
has been compared. A namespace's buckets are compared if its heads are too many to list or led to no
transfer; a transfer usually removes the differences in state as well. Ids are compared one
namespace at a time.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import assert_never

from hive.protocol.limits.slices import Work
from hive.protocol.messages import Forks, WantDeltas
from hive.protocol.reconciliation.buckets import BucketsStep
from hive.protocol.reconciliation.elements import ChargeWork
from hive.protocol.reconciliation.fetcher import Fetcher
from hive.protocol.reconciliation.heads import HeadsStep
from hive.protocol.reconciliation.messages import (
    ROOT_COUNT_MAX,
    Buckets,
    CodedSymbols,
    Done,
    Found,
    Heads,
    Ids,
    LaidOut,
    Probe,
    Root,
    Roots,
    Same,
    SessionMessage,
    SkipRoots,
    Slots,
    WantIds,
    WantRoots,
    WantSymbols,
)
from hive.protocol.reconciliation.offers import Offers
from hive.protocol.reconciliation.replica import FEW_NAMESPACES, RANGE_NAMESPACES, Replica
from hive.protocol.reconciliation.session import Comparison, Session, session_key
from hive.protocol.reconciliation.turns import Turn
from hive.protocol.reconciliation.windows import WindowsStep
from hive.protocol.settings.reconciliation import ReconciliationConfig
from hive.wire.clock import MonotonicUs
from hive.wire.ids import PeerId

Outgoing = SessionMessage | Probe | WantDeltas | Forks


class Dialogue:
    """Computes the replies to each message of a session."""

    def __init__(
        self,
        config: ReconciliationConfig,
        replica: Replica,
        fetcher: Fetcher,
        offers: Offers,
        org_of: Callable[[PeerId], bytes],
    ) -> None:
        self._config = config
        self._replica = replica
        self._heads = HeadsStep(config, replica, fetcher)
        self._buckets = BucketsStep(config, replica)
        self.windows = WindowsStep(config, replica, fetcher, offers, org_of)
        self._turns: dict[PeerId, Turn] = {}

    def forget(self, peer: PeerId) -> None:
        """Drops the resume position of a peer that disconnected."""
        self._turns.pop(peer, None)

    def answer(
        self,
        session: Session,
        message: SessionMessage,
        charge_work: ChargeWork,
        now_us: MonotonicUs,
    ) -> Work[list[Outgoing]]:
        """Returns the replies. A message that does not fit the role or the state gets none."""
        if not session.is_own:
            return (yield from self._answer_as_responder(session, message, charge_work, now_us))
        if session.awaiting == 0:
            return []
        replies = yield from self._answer_as_initiator(session, message, charge_work, now_us)
        if session.awaiting == 0:
            replies.append(Done(session.id))
        return replies

    def roots(self, session: Session, after: str, count: int = ROOT_COUNT_MAX) -> Roots:
        """The responder's page of namespaces that sort after `after`."""
        page, is_last = self._replica.page_of_roots(session.peer, session.key, after, count)
        return Roots(session.id, session.salt, after, is_last, page)

    def _answer_as_responder(
        self,
        session: Session,
        message: SessionMessage,
        charge_work: ChargeWork,
        now_us: MonotonicUs,
    ) -> Work[list[Outgoing]]:
        match message:
            case WantRoots():
                yield from self._replica.refresh_page(session.peer, message.after)
                return [self.roots(session, message.after)]
            case SkipRoots():
                return [(yield from self._skip_roots(session, message, charge_work))]
            case Roots() | Same() | Done():
                return []
            case _:
                state = self._begin(session, message.namespace)
                if state is None:
                    is_opening = isinstance(message, Slots | Heads | Buckets)
                    return [self._heads.refusal(session)] if is_opening else []
        match message:
            case Slots() | Heads():
                return self._answer_heads(session, message, state, charge_work, now_us)
            case Buckets():
                answer = yield from self._buckets.answer(session, message, charge_work)
                return [answer if answer is not None else Done(session.id)]
            case _:
                return (yield from self._on_ids_message(session, message, charge_work, now_us))

    def _skip_roots(
        self, session: Session, message: SkipRoots, charge_work: ChargeWork
    ) -> Work[Roots | Done]:
        """A short page, from the first range that differs."""
        replica, slice = self._replica, self._replica.digests.slice
        spent_count = slice.spent_count
        after = replica.skip_equal(session.peer, session.key, message.after, message.ranges)
        if not charge_work(slice.spent_count - spent_count):
            return Done(session.id)
        yield from replica.refresh_page(session.peer, after, RANGE_NAMESPACES)
        return self.roots(session, after, RANGE_NAMESPACES)

    def _answer_heads(
        self,
        session: Session,
        message: Slots | Heads,
        state: Comparison,
        charge_work: ChargeWork,
        now_us: MonotonicUs,
    ) -> list[Outgoing]:
        if isinstance(message, Heads):
            return [*self._heads.answer_heads(session, message, state, charge_work, now_us)]
        if state.has_heads:
            return []
        state.has_heads = True
        return [*self._heads.answer_slots(session, message, charge_work)]

    def _on_ids_message(
        self,
        session: Session,
        message: Ids | WantIds | CodedSymbols | WantSymbols | Found | LaidOut,
        charge_work: ChargeWork,
        now_us: MonotonicUs,
    ) -> Work[list[Outgoing]]:
        """Routes a message of step three to `WindowsStep`, if it fits this side's role."""
        windows = self.windows
        match message:
            case Ids():
                return [*(yield from windows.on_ids(session, message, charge_work, now_us))]
            case Found():
                return [*(yield from windows.on_found(session, message, charge_work, now_us))]
            case LaidOut():
                return [*(yield from windows.on_laid_out(session, message, charge_work, now_us))]
            case WantSymbols():
                if not session.is_own:
                    return []
                return [*(yield from windows.on_want_symbols(session, message, charge_work))]
            case WantIds():
                if session.is_own:
                    return []
                return [*(yield from windows.on_want_ids(session, message, charge_work))]
            case CodedSymbols():
                if session.is_own:
                    return []
                return [*(yield from windows.on_symbols(session, message, charge_work, now_us))]
            case _:
                assert_never(message)

    def _answer_as_initiator(
        self,
        session: Session,
        message: SessionMessage,
        charge_work: ChargeWork,
        now_us: MonotonicUs,
    ) -> Work[list[Outgoing]]:
        match message:
            case Roots():
                return (yield from self._compare_roots(session, message, now_us))
            case Same() | WantRoots() | SkipRoots() | Slots() | Done():
                return []
            case Heads(namespace=""):  # the responder has refused a request
                session.awaiting -= 1
                return []
            case _:
                state = session.namespaces.get(message.namespace)
                if state is None:
                    return []
        match message:
            case Heads():
                return (
                    yield from self._compare_heads(session, message, state, charge_work, now_us)
                )
            case Buckets():
                return (yield from self._compare_buckets(session, message, charge_work))
            case _:
                return (yield from self._on_ids_message(session, message, charge_work, now_us))

    def _compare_heads(
        self,
        session: Session,
        message: Heads,
        state: Comparison,
        charge_work: ChargeWork,
        now_us: MonotonicUs,
    ) -> Work[list[Outgoing]]:
        replies: list[Outgoing] = [
            *self._heads.answer_heads(session, message, state, charge_work, now_us)
        ]
        if not message.is_last:
            return replies
        session.awaiting -= 1
        if state.states_differ and (message.is_declined or not state.moved):
            replies += yield from self._open_buckets(session, message.namespace, state, now_us)
        return replies

    def _compare_buckets(
        self, session: Session, message: Buckets, charge_work: ChargeWork
    ) -> Work[list[Outgoing]]:
        next = yield from self._buckets.compare(session, message, charge_work)
        if isinstance(next, Buckets):
            return [next]
        session.awaiting -= 1
        if next:
            session.dirty.append((message.namespace, message.level, deque(next)))
            if session.window is None:
                return [*(yield from self.windows.start(session, charge_work))]
        return []

    def _compare_roots(
        self, session: Session, message: Roots, now_us: MonotonicUs
    ) -> Work[list[Outgoing]]:
        if not session.key:
            session.salt = message.salt
            session.key = session_key(session.id, message.salt)
        session.awaiting -= 1
        replies: list[Outgoing] = []
        theirs = {root.namespace: root for root in message.roots}
        until = None if message.is_last or not theirs else message.roots[-1].namespace
        turn = self._turns.pop(session.peer, Turn())
        for name in self._names(session, *turn.span(message.after, until), theirs):
            replies += yield from self._compare_root(session, name, theirs.get(name), now_us)
        if len(session.namespaces) >= self._config.session_namespaces_max:
            last = next(reversed(session.namespaces))
            self._turns[session.peer] = turn.left_off(message.after, last)
        elif until is not None and session.is_long(self._config.session_messages_max):
            self._turns[session.peer] = turn.left_off(message.after, until)
        elif (after := turn.next_page(message.after, until)) is not None:
            self._turns[session.peer] = turn
            session.awaiting += 1
            replies.append(self._want_roots(session, turn, after))
        return replies

    def _want_roots(self, session: Session, turn: Turn, after: str) -> WantRoots | SkipRoots:
        ranges = self._replica.name_ranges(session.peer, session.key, after)
        within = tuple(each for each in ranges if turn.may_skip_to(after, each.last))
        return SkipRoots(session.id, after, within) if within else WantRoots(session.id, after)

    def _names(
        self, session: Session, after: str, until: str | None, theirs: dict[str, Root]
    ) -> list[str]:
        own = dict.fromkeys(self._replica.between(session.peer, after, until))
        others = [
            name
            for name in theirs
            if name not in own
            and name > after
            and (until is None or name <= until)
            and self._replica.admissible(session.peer, name)
        ]
        return sorted([*own, *others])

    def _compare_root(
        self, session: Session, name: str, theirs: Root | None, now_us: MonotonicUs
    ) -> Work[list[Outgoing]]:
        if self._replica.shared_counts.get(session.peer, 0) > FEW_NAMESPACES:
            yield from self._replica.digests.refresh_root(name)
        ours = self._replica.session_root(session.key, name)
        if ours == theirs or name in session.namespaces:
            return []
        state = self._begin(session, name)
        if state is None:
            return []
        state.states_differ = theirs is None or theirs.states != ours.states
        opening = None
        if theirs is None or theirs.heads != ours.heads:
            opening = self._heads.opening(session, name)
        if opening is None:
            return (yield from self._open_buckets(session, name, state, now_us))
        session.awaiting += 1
        return [opening]

    def _open_buckets(
        self, session: Session, namespace: str, state: Comparison, now_us: MonotonicUs
    ) -> Work[list[Outgoing]]:
        state.states_differ = False
        session.awaiting += 1
        replies: list[Outgoing] = [*self._heads.all_proofs(session.peer, now_us)]
        replies.append((yield from self._buckets.opening(session, namespace)))
        return replies

    def _begin(self, session: Session, namespace: str) -> Comparison | None:
        """The namespace's comparison state, or None if it is not allowed or the session is full."""
        state = session.namespaces.get(namespace)
        if state is None and self._replica.admissible(session.peer, namespace):
            if len(session.namespaces) >= self._config.session_namespaces_max:
                return None
            state = session.namespaces[namespace] = Comparison()
        return state
