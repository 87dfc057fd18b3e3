"""`hive watch`."""

from __future__ import annotations

import json
import time
from collections.abc import Mapping
from typing import Any, Final

import click

from hive.client.watching import jitter
from hive.errors import HiveError
from hive.node import clocks

from ..common.command import command
from ..common.inputs import Seconds, checked_text
from ..common.output import line, unbroken, whose
from ..common.session import Session
from ..common.times import moment
from .options import cursor_option, given, prefix_option, viewing_agent, where_options
from .reach import reach_option, say_reach

WAIT_S: Final = 10
PAUSE_S: Final = 1
"""The mean poll interval while no node runs. The store is closed between polls."""
TEXT_WIDTH: Final = 200


@command("watch", example='hive watch "valve nine"')
@click.argument("query", required=False)
@viewing_agent
@prefix_option
@click.option("-c", "--count", type=click.IntRange(1), help="Stop after this many events.")
@click.option("--wait", "wait_s", type=Seconds(0), help="Stop after this many seconds.")
@click.option("--from-start", is_flag=True, help="Start at the oldest change instead of now.")
@cursor_option
@reach_option
@where_options
def watch(
    session: Session, query: str | None, count: int | None, wait_s: float | None, **options: Any
) -> None:
    """Print relevant memories, disputes and retractions as they arrive.

    Give a QUERY, --where or --key-prefix. It runs until interrupted, and outlasts a restart of the
    node. With --json it prints one object on each line.
    """
    asked = given(options)
    if query is not None:
        asked["query"] = checked_text(query, "the query")
    elif not (options["where"] or options["key_prefix"]):
        raise click.UsageError("give a QUERY, --where or --key-prefix")
    end_s = _seconds() + (float("inf") if wait_s is None else wait_s)
    left, is_started = count or float("inf"), False
    try:
        while left:
            patience_s = max(0, min(WAIT_S, end_s - _seconds())) if is_started else 0
            page = _poll(session, asked | {"count": min(left, 100)}, patience_s, is_started)
            session.warn(page)
            if page and not is_started:
                say_reach(session, page)
                session.say("Watching; press Ctrl-C to stop.")
            for change in page.get("changes", ()):
                click.echo(json.dumps(change) if session.is_json else event_line(change))
                left -= 1
            asked["cursor"], is_started = page.get("cursor") or asked["cursor"], True
            if _seconds() >= end_s and _is_idle(page):
                break
    except KeyboardInterrupt:
        click.echo(err=True)
    if is_started:
        session.say(f"To continue, add: --cursor {asked['cursor']}")


def _is_idle(page: Mapping[str, Any]) -> bool:
    return not (page.get("changes") or page.get("has_more"))


def _seconds() -> float:
    return clocks.read().monotonic_us / 1e6


def _poll(
    session: Session, asked: Mapping[str, Any], wait_s: float, is_started: bool
) -> dict[str, Any]:
    """The next page; empty if the node went away."""
    try:
        with session.client() as client:
            is_embedded = client.is_embedded
            page = client.call("changes", wait_s=0 if is_embedded else wait_s, **asked)
    except HiveError as error:
        if not (is_started and error.is_retryable):
            raise
        session.say(f"Trying again: {error}")
        is_embedded, page = True, {}
    if is_embedded and _is_idle(page):
        time.sleep(min(wait_s, PAUSE_S * (0.5 + jitter())))
    return page


def event_line(change: Mapping[str, Any]) -> str:
    """Formats one change for the terminal."""
    who = whose(change["author_name"], change["org_name"])
    head = f"{change['id'][:12]}  {change['namespace']}  {moment(change['hlc_ms'])}  {who}"
    event = change.get("event") or ("memory" if "metadata" in change else change["kind"])
    if event in ("memory", "link"):
        key = f" [{line(change['key'], TEXT_WIDTH // 2)}]" if "key" in change else ""
        key += " (superseded)" if change.get("state") == "superseded" else ""
        return f"{unbroken(head)}  {event}{key}: {line(change['text'], TEXT_WIDTH)}"
    targets = ", ".join(id[:12] for id in change["targets"])
    about = f' "{line(change["about"]["text"], TEXT_WIDTH // 2)}"' if "about" in change else ""
    reason = change.get("reason", "") and f": {line(change['reason'], TEXT_WIDTH)}"
    return f"{unbroken(head)}  {event} of {targets}{about}{reason}"
