"""Lets watches that catch up share one examination of the rows that they have missed.

After a restart, thousands of watches read the same rows, each at its own time. The first one
decodes, analyses and embeds a row. The others only test that summary against their filter or query.

Like the dispatcher, a summary only rules rows out. A watch reads the remaining rows from the store,
with its own rights. Summaries hold text, so all are dropped at any erasure, and after `KEEP_S`.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property, partial
from typing import TYPE_CHECKING, Final

import trio

from hive.api.calls.call import Call
from hive.api.calls.watch_states import WatchState
from hive.api.watches.events import EventReader
from hive.api.watches.feed_filter import FeedFilter, Version, versions_of
from hive.api.watches.topic import Topic
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.log import Held
from hive.node.concurrency.pacing import paced_map
from hive.node.concurrency.signal import Signal
from hive.protocol.ports import Row

if TYPE_CHECKING:
    from hive.search.ranking.question import AnalysedText, Matcher

KEEP_S: Final = 10
ROW_COUNT_MAX: Final = 8_192
BODY_BYTES_MAX: Final = 4 * 2**20
"""A full cache takes no more rows. Evicting would drop those that the next watch reads first."""


class Summary:
    """What filters and queries test of one row. Each part is computed on first use."""

    def __init__(self, operator: Call, held: Held) -> None:
        self._operator = operator
        self.held = held
        self.analysed: list[AnalysedText] = []

    @cached_property
    def version(self) -> Version | None:
        """None unless the row is a version of a memory."""
        return next(versions_of(self._operator, self.held, (), None), None)

    @cached_property
    def subject(self) -> tuple[Sequence[str], Sequence[bytes]]:
        """The texts and targets that can make it relevant. No texts if these cannot decide."""
        kind = self.held.delta.header.kind
        reader = EventReader(self._operator, WatchState())
        event = None if kind == Kind.FORGET else reader.event(self.held)
        if event is None or (kind == Kind.SUPERSEDE and not event.targets):
            return (), ()
        if not all(map(reader.text, event.targets)):  # a target may yet arrive
            return (), ()
        return reader.deciding_texts(event), event.targets


class SummaryCache:
    """The summaries of one node. `operator` is a call that sees everything."""

    def __init__(self, operator: Call) -> None:
        self._operator = operator
        self._node = operator.node
        self._by_row: dict[int, Summary] = {}
        self._body_bytes = 0
        self._erasure_count = 0
        """The node's count when the oldest summary was made."""
        self._filled = Signal()

    def after(self, row: int, count: int) -> list[Summary]:
        """Like the store's `rows_after`, but it may return fewer rows."""
        found: list[Summary] = []
        while len(found) < count and (summary := self._by_row.get(row + len(found) + 1)):
            found.append(summary)
        return found or list(map(self._summary, self._node.store.rows_after(Row(row), count)))

    def _summary(self, held: Held) -> Summary:
        if known := self._by_row.get(held.row):
            return known
        summary = Summary(self._operator, held)
        if not self._by_row:
            self._erasure_count = self._node.indexer.erasure_count
            self._filled.notify()
        if len(self._by_row) < ROW_COUNT_MAX and self._body_bytes < BODY_BYTES_MAX:
            self._by_row[held.row] = summary
            self._body_bytes += len(held.delta.body or b"")
        return summary

    async def expire(self) -> None:
        """Drops the summaries whenever they are due, until cancelled."""
        while True:
            if not self._by_row:
                await self._filled.wait()
            await self._node.driver.followers.committed.until(
                lambda: self._node.indexer.erasure_count != self._erasure_count,
                trio.current_time() + KEEP_S,
            )
            self._by_row = {}
            self._body_bytes = 0


async def may_pass(only: FeedFilter, summaries: Sequence[Summary]) -> list[bool]:
    """For each row, False if the filter certainly rejects it."""
    return await paced_map(
        lambda summary: summary.version is None or only.accepts(summary.version), summaries
    )


async def may_be_relevant(call: Call, topic: Topic, summaries: Sequence[Summary]) -> list[bool]:
    """For each row, False if it certainly does not concern the query. Sets `topic.verdicts`."""
    subjects = await paced_map(lambda summary: summary.subject, summaries)
    strong: set[str] = set()
    if compared := [text for texts, _ in subjects for text in texts]:
        matcher = await topic.load_matcher()
        strong = await _strong_texts(call, matcher, summaries)
        topic.verdicts = {text: [matcher] if text in strong else [] for text in compared}
    # A row's target may be an earlier one of these, which the watch has not yet matched.
    kept: set[bytes] = set()
    for summary, (texts, targets) in zip(summaries, subjects, strict=True):
        is_followed = any(id in kept or id in topic.state.matched for id in targets)
        if not texts or is_followed or not strong.isdisjoint(texts):
            kept.add(summary.held.delta.id)
        else:
            topic.compared_characters += sum(map(len, texts))
    return [summary.held.delta.id in kept for summary in summaries]


async def _strong_texts(call: Call, matcher: Matcher, summaries: Sequence[Summary]) -> set[str]:
    from hive.search.ranking.matcher_set import candidates
    from hive.search.ranking.question import analyse_texts

    compare = call.node.storage.vectoriser.compare
    new = {summary: summary.subject[0] for summary in summaries if not summary.analysed}
    if unique := list(dict.fromkeys(text for texts in new.values() for text in texts)):
        analysed = await compare(partial(analyse_texts, matcher.embedder, unique))
        by_text = dict(zip(unique, analysed, strict=True))
        for summary, texts in new.items():
            summary.analysed = [by_text[text] for text in texts]
    close = candidates(matcher, [text for summary in summaries for text in summary.analysed])
    if not close:
        return set()
    return await compare(
        lambda: {text.text for text, similarity in close if matcher.is_strong(text, similarity)}
    )
