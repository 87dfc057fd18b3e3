"""`hive recall` and `hive search`."""

from __future__ import annotations

from typing import Any, Final

import click

from ..common.command import command
from ..common.inputs import checked_prefix, checked_text
from ..common.output import quoted
from ..common.session import Session
from ..common.times import moment
from .options import (
    acting_agent,
    count_option,
    filter_options,
    given,
    history_options,
    offset_option,
    shown,
    with_source_paths,
)
from .reach import check_reach, reach_options, say_reach

CUT_OFF_MS: Final = 900_000
"""Recall warns when the node's knowledge of revocations is older than this."""
_SLOW: Final = (
    "Still searching; it is safe to interrupt. The first search after a large import is slower."
)
_SLOW_REMOTE: Final = "Still searching this node and the federation; it is safe to interrupt."


_budget = click.option(
    "--budget-tokens",
    type=click.IntRange(min=1),
    help="Leave out results that would exceed this many estimated tokens.",
)
_no_fold = click.option(
    "--no-fold", is_flag=True, help="Show each duplicate of a statement as a hit."
)
_strong_only = click.option("--strong-only", is_flag=True, help="Leave out weak matches.")
_exclude_disputed = click.option(
    "--exclude-disputed", is_flag=True, help="Leave out what your own organisation disputes."
)


@command("recall", example='hive recall "which pump was replaced" --count 3')
@click.argument("text")
@acting_agent
@count_option(10)
@offset_option
@click.option(
    "--exact", is_flag=True, help="Use exhaustive search, which ranks the same on every node."
)
@_budget
@_no_fold
@_strong_only
@_exclude_disputed
@reach_options
@filter_options
@history_options
def recall(session: Session, text: str, **options: Any) -> None:
    """Search memories by keyword and meaning, and show their provenance.

    Only namespaces that the agent may recall from are searched. Filters apply before ranking.
    """
    _find(session, "recall", text, given(options))


@command("search", example='hive search "pump seven" --org acme')
@click.argument("text")
@acting_agent
@count_option(10)
@offset_option
@_budget
@_no_fold
@_strong_only
@_exclude_disputed
@reach_options
@filter_options
@history_options
def search(session: Session, text: str, **options: Any) -> None:
    """Find the memories that contain every word of a query."""
    _find(session, "search", text, given(options))


def _find(session: Session, operation: str, text: str, options: dict[str, Any]) -> None:
    text = checked_text(text, "the query")
    checked_prefix(options.get("prefix", ""))
    check_reach(options)
    if options.pop("no_fold", False):
        options["fold"] = False
    notice = _SLOW_REMOTE if options.get("reach") == "federation" else _SLOW
    with session.client() as client, session.explained(notice):
        found = client.call(operation, text=text, **with_source_paths(options))
    session.warn(found)
    hits = found["hits"]
    links = []
    if found.get("links"):
        from .kg_output import link_table

        links = [f"Links:\n{link_table(found['links'])}"]
    others = list(map(shown, found.get("crowded_out", ())))
    heading = ["Also from other organisations:"] if others else []
    session.emit(found, "\n\n".join([*map(shown, hits), *heading, *others, *links]))
    for each in () if session.is_json else found.get("dates", ()):
        period = f"{moment(each['since_ms'])} to {moment(each['until_ms'])}"
        session.say(f"Read {quoted(each['text'])} as {period}.")
    if found.get("match") == "weak" and not session.is_json:
        advice = "see the links" if links else "hive may not know the answer"
        session.say(f"No memory is a strong match: {advice}.")
    if found.get("links_truncated") and not session.is_json:
        session.say("Related links were left out. `hive kg query` lists all links of an entity.")
        for more in found.get("more_links", ()):
            session.say(f"{quoted(more['entity'])} has more {quoted(more['relation'])} links.")
    if found.get("final") and not session.is_json:
        session.say("Final: nothing will be added at or before that time.")
    if found.get("omitted") and not session.is_json:
        session.say(f"Results left out by the token budget: {found['omitted']}.")
    elif not (hits or links):
        session.say_nothing_found("No memories found.")
    say_reach(session, found)
    if (age_ms := found["freshness_age_ms"] or 0) > CUT_OFF_MS:
        session.say(cut_off(age_ms))


def cut_off(age_ms: int) -> str:
    """The warning of a disconnected node."""
    return (
        f"This node has been disconnected for {age_ms // 60_000} min and may be missing recent "
        "writes, forgets and revocations. See `hive doctor`."
    )
