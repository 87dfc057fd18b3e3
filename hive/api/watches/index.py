"""Finds the waiting watches that a batch of deltas may concern.

Watches are grouped by namespace prefix, and within a group by query or filter. Each delta is read,
analysed and embedded once, with the operator's view. That view has every target that an agent's
has, so the result can include a watch too many but never omits one. A woken watch then reads the
delta with its own rights.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator, Sequence
from functools import partial
from itertools import accumulate, filterfalse
from typing import TYPE_CHECKING, Final, NamedTuple

import trio

from hive.api.calls.call import Call
from hive.api.calls.watch_states import WatchState, short_id
from hive.api.watches.events import Event, EventReader, plain_event
from hive.api.watches.feed_filter import anchors_of, versions_of
from hive.api.watches.waiter import Examined, Verdicts, Waiter
from hive.memory.deltas.bodies import ForgetBody
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.log import Held
from hive.node.concurrency.pacing import paced_map
from hive.node.coordination.outcomes import REMOVAL_REASON
from hive.node.presentation import views

if TYPE_CHECKING:
    from hive.search.ranking.matcher_set import MatcherSet
    from hive.search.ranking.question import Matcher

YIELD_COUNT: Final = 8
"""The deltas that are matched with the watches in one pass of the event loop."""

Waiters = dict[Waiter, None]


class _Group:
    """The watches of one prefix."""

    def __init__(self, prefix: str) -> None:
        self.prefix = prefix
        self.all: Waiters = {}
        self.plain: Waiters = {}
        self.by_anchor: dict[Hashable, Waiters] = {}
        self.by_matcher: dict[Matcher, Waiters] = {}
        self.matchers: MatcherSet | None = None

    def add(self, waiter: Waiter) -> None:
        self.all[waiter] = None
        if matcher := waiter.matcher:
            from hive.search.ranking.matcher_set import MatcherSet

            self.matchers = self.matchers or MatcherSet(len(matcher.vector))
            if matcher not in self.by_matcher:
                self.matchers.add(matcher)
            self.by_matcher.setdefault(matcher, {})[waiter] = None
        elif waiter.only and not waiter.topic:
            for anchor in waiter.only.anchors:
                self.by_anchor.setdefault(anchor, {})[waiter] = None
        else:
            self.plain[waiter] = None

    def remove(self, waiter: Waiter) -> None:
        del self.all[waiter]
        if waiter.matcher:
            _discard(self.by_matcher, waiter.matcher, waiter)
            if self.matchers and waiter.matcher not in self.by_matcher:
                self.matchers.remove(waiter.matcher)
        elif waiter.only and not waiter.topic:
            for anchor in waiter.only.anchors:
                _discard(self.by_anchor, anchor, waiter)
        else:
            del self.plain[waiter]


def _discard[K: Hashable](table: dict[K, Waiters], key: K, waiter: Waiter) -> None:
    del table[key][waiter]
    if not table[key]:
        del table[key]


class _Arrival(NamedTuple):
    held: Held
    groups: list[_Group]
    event: Event | None
    """What it means to a query; None if nothing, or if no group has a query."""
    texts: list[str]


class WatchIndex:
    """It must not change during `examine`. `operator` is a call that sees everything."""

    def __init__(self, operator: Call, row: int) -> None:
        self.row = row
        """The last row that was examined."""
        self.waiters: Waiters = {}
        self._call = operator
        self._events = EventReader(operator, WatchState())
        self._groups: dict[str, _Group] = {}

    def add(self, waiter: Waiter) -> None:
        self.waiters[waiter] = None
        for prefix in waiter.prefixes:
            if prefix not in self._groups:
                self._groups[prefix] = _Group(prefix)
            self._groups[prefix].add(waiter)

    def discard(self, waiter: Waiter) -> None:
        if waiter not in self.waiters:
            return
        del self.waiters[waiter]
        for prefix in waiter.prefixes:
            self._groups[prefix].remove(waiter)
            if not self._groups[prefix].all:
                del self._groups[prefix]

    async def examine(self, batch: Sequence[Held]) -> tuple[dict[Waiter, int], Examined]:
        """The first row that may concern each watch."""
        arrivals = list(filter(None, await paced_map(self._arrival, batch)))
        verdicts: dict[str, Verdicts] = {}
        if any(arrival.texts for arrival in arrivals):
            verdicts = await self._call.node.storage.vectoriser.compare(partial(_compare, arrivals))
        first_rows: dict[Waiter, int] = {}

        checked: set[tuple[Waiter, str]] = set()

        def note(held: Held, waiter: Waiter) -> None:
            namespace = held.delta.header.namespace
            if waiter.row < held.row and (waiter, namespace) not in checked:
                checked.add((waiter, namespace))
                if waiter.may_read(namespace):
                    first_rows[waiter] = held.row

        for number, arrival in enumerate(arrivals):
            if number and not number % YIELD_COUNT:
                await trio.lowlevel.checkpoint()
            new = filterfalse(first_rows.__contains__, self._concerned(arrival, verdicts))
            await paced_map(partial(note, arrival.held), new)
        return first_rows, Examined(batch[-1].row, verdicts, {})

    def _arrival(self, held: Held) -> _Arrival | None:
        header = held.delta.header
        prefixes = ("", *accumulate(header.namespace.split("/"), "{}/{}".format))
        groups = list(filter(None, map(self._groups.get, prefixes)))
        if not groups or header.kind == Kind.READS:
            return None
        event = self._events.event(held) if any(group.by_matcher for group in groups) else None
        return _Arrival(held, groups, event, self._events.deciding_texts(event) if event else [])

    def _concerned(self, arrival: _Arrival, verdicts: dict[str, Verdicts]) -> Iterator[Waiter]:
        for group in arrival.groups:
            if _removes_key(arrival.held):  # only the orderer's answer says which versions
                yield from group.all
                continue
            yield from group.plain
            if group.by_anchor:
                yield from self._filtered(group, arrival.held)
            if group.by_matcher and arrival.event:
                for text in arrival.texts:
                    for matcher in verdicts[group.prefix][text]:
                        yield from group.by_matcher[matcher]
                if targets := frozenset(map(short_id, arrival.event.targets)):
                    for waiter in group.all:
                        topic = waiter.topic
                        if topic and (
                            topic.is_blind_to(arrival.held) or topic.state.matched.has_any(targets)
                        ):
                            yield waiter

    def _filtered(self, group: _Group, held: Held) -> Iterator[Waiter]:
        targets = plain_event(self._call, held).targets
        if held.delta.header.kind == Kind.FORGET:
            ids = frozenset(map(short_id, targets))
            for waiter in group.all:
                only = None if waiter.topic else waiter.only
                if only and (only.is_blind_to(held) or only.state.matched.has_any(ids)):
                    yield waiter
            return
        for version in versions_of(self._call, held, targets, None):
            accepted: dict[bytes, bool] = {}
            for anchor in anchors_of(version):
                for waiter in group.by_anchor.get(anchor, ()):
                    assert waiter.only
                    if waiter.only.name not in accepted:
                        accepted[waiter.only.name] = waiter.only.accepts(version)
                    if accepted[waiter.only.name]:
                        yield waiter


def _removes_key(held: Held) -> bool:
    body = views.body_of(held.delta) if held.delta.header.kind == Kind.FORGET else None
    return isinstance(body, ForgetBody) and body.reason == REMOVAL_REASON


def _compare(arrivals: Iterable[_Arrival]) -> dict[str, Verdicts]:
    """Runs in a worker thread."""
    from hive.search.ranking.question import analyse_texts

    pairs = dict.fromkeys(
        (group, text)
        for arrival in arrivals
        for group in arrival.groups
        for text in arrival.texts
        if group.by_matcher
    )
    texts = list(dict.fromkeys(text for _, text in pairs))
    embedder = next(matcher.embedder for group, _ in pairs for matcher in group.by_matcher)
    analysed = dict(zip(texts, analyse_texts(embedder, texts), strict=True))
    verdicts: dict[str, Verdicts] = {}
    for group, text in pairs:
        assert group.matchers
        strong = dict.fromkeys(group.matchers.matching(analysed[text]))
        verdicts.setdefault(group.prefix, {})[text] = strong
    return verdicts
