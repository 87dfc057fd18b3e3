"""Checks the arguments of an aggregate query, so that a mistake costs no budget."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from typing import Final

from hive.api.calls.content import normalised
from hive.errors import ConfigError, MalformedFrame, NotPermitted
from hive.memory.queries.filters import RecallFilter
from hive.node import clocks
from hive.policy.grants import (
    AUTHOR,
    DELTA_MIN,
    DELTA_UNITS,
    LABEL_COUNT_MAX,
    MEMORY,
    RHO_UNITS,
    Grant,
    Loss,
)
from hive.protocol.aggregates.messages import COST_RHO_MIN, END_MS, RELATION, TAG, TIME, Query
from hive.wire.clock import iso_time
from hive.wire.ids import DIGEST_BYTES

DEFAULT_QUERY_COUNT: Final = 20
_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_MILLISECOND: Final = timedelta(milliseconds=1)
_HOURS: Final = {"hour": 1, "day": 24, "week": 7 * 24, "month": 31 * 24, "year": 366 * 24}


def labels_for(grant: Grant, by: str, labels: Sequence[str], discover: bool) -> tuple[str, ...]:
    """The labels to report; none where the holder must find them with a threshold."""
    if by not in (TAG, RELATION):
        if labels or discover:
            raise ConfigError(
                "`labels` and `discover` need a histogram", hint="set `by` to tag or relation"
            )
        return ()
    if "" in labels:
        raise ConfigError("a label is empty", hint="name a tag or relation")
    if labels and discover:
        raise ConfigError("`labels` and `discover` exclude each other", hint="give one of them")
    if by == RELATION and grant.unit not in (MEMORY, AUTHOR):
        problem = f"links have no {grant.unit!r} unit, so this grant cannot count them"
        raise NotPermitted(problem, hint="it needs the unit memory or author")
    public = () if discover else labels or (grant.tags if by == TAG else grant.relations)
    if not public and not grant.delta:
        hint = "name the labels to count, or ask the owner to add `delta` to the grant"
        raise NotPermitted(f"the grant does not allow discovering {by}s", hint=hint)
    return tuple(dict.fromkeys(map(normalised, public)))


def make_query(
    namespace: str,
    text: str,
    filter: RecallFilter,
    by: str,
    labels: tuple[str, ...],
    interval: str | None,
) -> Query:
    """Raises `ConfigError`."""
    if interval and by != TIME:
        raise ConfigError("`interval` needs a histogram by time", hint="set `by` to time")
    if by == RELATION and (filter.tags or filter.kinds):
        raise ConfigError("links have no tags or kinds", hint="filter them by text or time")
    first_ms = -END_MS if filter.since_ms is None else filter.since_ms
    end_ms = END_MS if filter.until_ms is None else filter.until_ms + 1
    query = Query(
        salt=clocks.entropy(DIGEST_BYTES),
        namespace=namespace,
        text=normalised(text),
        tags=filter.tags,
        kinds=filter.kinds,
        edges_ms=_edges(filter, interval or "day") if by == TIME else (first_ms, end_ms),
        by=by,
        labels=labels,
    )
    try:
        size = len(query.to_body())
    except MalformedFrame:
        size = Query.BODY_BYTES_MAX
    if size > Query.BODY_BYTES_MAX // 2:
        hint = "the text and each label may have 1 KiB, a tag 128 bytes, and all of them 128 KiB"
        raise ConfigError("the query is too long", hint=hint)
    if text:
        _require_terms(query.text)
    return query


def _require_terms(text: str) -> None:
    from hive.privacy.table import TERM_COUNT_MAX
    from hive.search.text.analysis import analyse_query

    found = analyse_query(text, 4 * TERM_COUNT_MAX).terms
    if not found or found != analyse_query(text, TERM_COUNT_MAX).terms:
        hint = f"give 1 to {TERM_COUNT_MAX} words, or no text to count everything"
        raise ConfigError(f"the text has {'too many' if found else 'no'} words", hint=hint)


def _edges(filter: RecallFilter, interval: str) -> tuple[int, ...]:
    """Calendar buckets in UTC, clipped at both ends. Their range must not come from the data."""
    last_ms = clocks.read().wall_us // 1_000 if filter.until_ms is None else filter.until_ms
    if filter.since_ms is None or filter.since_ms > last_ms:
        hint = "set `since` to a past time, such as 2026-01-01"
        raise ConfigError("a histogram by time needs a start", hint=hint)
    edges = [filter.since_ms]
    while (edge := _next_edge(edges[-1], interval)) < last_ms:
        edges.append(edge)
        if len(edges) > LABEL_COUNT_MAX:
            hint = "use a longer `interval` or a shorter range"
            raise ConfigError(f"the range has more than {LABEL_COUNT_MAX} {interval}s", hint=hint)
    # A memory that has only a date is at midnight, and must not count for the day before.
    return (*edges, min(edge, last_ms + 1))


def _next_edge(at_ms: int, interval: str) -> int:
    try:
        inside = _start(_EPOCH + at_ms * _MILLISECOND, interval) + timedelta(hours=_HOURS[interval])
    except OverflowError:
        return END_MS
    return (_start(inside, interval) - _EPOCH) // _MILLISECOND


def _start(at: datetime, interval: str) -> datetime:
    at = at.replace(hour=at.hour if interval == "hour" else 0, minute=0, second=0, microsecond=0)
    days = {"week": at.weekday(), "month": at.day - 1, "year": at.timetuple().tm_yday - 1}
    return at - timedelta(days=days.get(interval, 0))


def bucket_name(start_ms: int) -> str:
    return iso_time(start_ms)


def cost_of(grant: Grant, query: Query, rho: float | None) -> Loss:
    """A threshold takes the same share of the grant's delta as the query takes of its rho."""
    total = grant.budget
    units = max(COST_RHO_MIN, round(rho * RHO_UNITS) if rho else total.rho // DEFAULT_QUERY_COUNT)
    delta = max(round(DELTA_MIN * DELTA_UNITS), total.delta * units // total.rho)
    return Loss(units, delta if query.needs_threshold else 0)
