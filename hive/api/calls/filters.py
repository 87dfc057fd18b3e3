"""The one parser of filters. A read and a forget with the same arguments get the same filter.

`unclear_arguments` has already refused a caller's empty values, so here they mean "not given".
"""

from __future__ import annotations

from dataclasses import replace
from datetime import date
from typing import Any, cast

from hive.api.calls.arguments import Filters, HistoryFilters
from hive.api.calls.call import Call
from hive.api.calls.content import checked_key, normalised
from hive.api.calls.schema import ECHO_MAX
from hive.api.calls.times import time_of
from hive.api.calls.where_syntax import require_own_syntax, where_warnings
from hive.errors import ConfigError, NotFound
from hive.memory.queries.filters import NO_FILTER, RecallFilter
from hive.memory.queries.where import compile_where
from hive.node import clocks
from hive.node.presentation import views
from hive.trust.records import OrgRecord
from hive.wire.ids import Inception


def parse_filter(call: Call, arguments: Filters | HistoryFilters) -> RecallFilter:
    """Resolves names and parses times. A name that nobody has is an error, not an empty result.

    `since` and `until` that name the same day, month or year mean all of it.
    """
    given = cast("HistoryFilters", arguments)
    if not (given or call.scope.without_kind):
        return NO_FILTER
    since_ms, until_ms = (
        _time_ms(given.get("since"), "since"),
        _time_ms(given.get("until"), "until"),
    )
    if since_ms is not None and until_ms is not None and until_ms < since_ms:
        raise ConfigError("`until` is before `since`", hint="swap them")
    since, until = given.get("since"), given.get("until")
    if since_ms == until_ms and isinstance(since, str) and isinstance(until, str):
        first, second = _period(since), _period(until)
        until_ms = first[1] if first and first == second else until_ms
    if (on := given.get("on")) is not None:
        if (period := _period(on)) is None:
            raise ConfigError(
                f"`on` {on[:ECHO_MAX]!r} is not a day, month or year",
                hint="use 2026-05-17, 2026-05, 2026, today or yesterday",
            )
        since_ms = period[0] if since_ms is None else max(since_ms, period[0])
        until_ms = period[1] if until_ms is None else min(until_ms, period[1])
    where = compile_where(given.get("where") or {})
    require_own_syntax(given.get("where") or {})
    call.warnings += dict.fromkeys(where_warnings(given.get("where") or {}))
    if given.get("source_paths") and not given.get("source"):
        raise ConfigError("`source_paths` needs `source`", hint="give the path as `source`")
    org, author = given.get("org"), given.get("author")
    return RecallFilter(
        orgs=orgs_named(call, org) if org else (),
        authors=tuple(sorted(views.authors(call.node.trust, author))) if author else (),
        tags=tuple(map(normalised, given.get("tags", ()))),
        kinds=tuple(map(normalised, given.get("kinds", ()))),
        without_kind=call.scope.without_kind,
        source=normalised(given.get("source", "")) or None,
        source_paths=tuple(map(normalised, given.get("source_paths", ()))),
        where=where,
        key_prefix=checked_key(given.get("key_prefix", "")),
        since_ms=since_ms,
        until_ms=until_ms,
        as_of_ms=_time_ms(given.get("as_of"), "as_of"),
        valid_at_ms=_time_ms(given.get("valid_at"), "valid_at"),
        include_superseded=given.get("include_superseded", False),
    )


def _period(text: str) -> tuple[int, int] | None:
    from hive.search.text.dates import named_period

    return named_period(text, clocks.read().wall_us // 1_000)


def _time_ms(value: str | int | date | None, field: str) -> int | None:
    assert not isinstance(value, date)  # clients send it as text
    return time_of(value, field)


def cursor_scope(given: HistoryFilters, parsed: RecallFilter) -> RecallFilter:
    """What must be equal on every page: the filter without its times that are `now`."""
    times = ("since", "until", "as_of", "valid_at")
    moving: dict[str, Any] = {f"{name}_ms": None for name in times if given.get(name) == "now"}
    return replace(parsed, **moving)


def orgs_named(call: Call, name: str) -> tuple[Inception, ...]:
    """The organisations with this name or hex inception; raises `NotFound`."""
    records = (signed.record for signed in call.node.trust.records_of(OrgRecord))
    known = {
        Inception(each.inception): each.name for each in records if isinstance(each, OrgRecord)
    }
    found = tuple(sorted(org for org in known if name in (known[org], org.hex())))
    if not found:
        raise NotFound(
            f"no organisation {name[:ECHO_MAX]!r} is known here",
            hint=f"known: {', '.join(sorted(known.values()))}",
        )
    return found
