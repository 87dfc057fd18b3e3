"""`hive list`, `get`, `history`, `namespaces` and `changes`."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any, Final

import click

from hive.errors import NotFound

from ..common.command import command
from ..common.flags import warn_ignored
from ..common.inputs import DELTA_ID, Seconds, next_page_options
from ..common.output import counted, facts, first_few, joined, line, table, whose
from ..common.session import Session
from ..common.times import moment
from .log import shown as log_table
from .options import (
    count_option,
    cursor_option,
    filter_options,
    given,
    history_options,
    key_options,
    must_see_option,
    offset_option,
    prefix_option,
    shown,
    viewing_agent,
    where_options,
    with_source_paths,
)
from .reach import check_reach, reach_option, reach_options, say_reach
from .watch import event_line

SUMMARY_WIDTH: Final = 60


@command("list", example="hive list --tag maintenance --since 2026-05-01")
@viewing_agent
@count_option(20)
@cursor_option
@offset_option
@filter_options
@history_options
def list_(session: Session, **options: Any) -> None:
    """List memories, most recently written first."""
    page = session.call("list", **with_source_paths(given(options)))
    rows = [
        (
            each["id"][:12],
            each["namespace"],
            moment(each["created_at_ms"]),
            whose(each["author_name"], each["org_name"]),
            _labels(each) + line(each["title"] or each["text"], SUMMARY_WIDTH),
        )
        for each in page["memories"]
    ]
    count = _count(session, len(rows), options) if page["cursor"] and not session.is_json else ""
    _emit_page(session, page, table(rows), "No memories found.", count)
    if not rows and options["prefix"] and not options["cursor"] and not session.is_json:
        _say_other_namespaces(session, options["prefix"], options["agent"])


def _count(session: Session, listed: int, options: Mapping[str, Any]) -> str:
    """How much of a long list was shown. The node has a total only for whole namespaces."""
    scope = given({name: options[name] for name in ("prefix", "agent")})
    if any(value for name, value in options.items() if name not in (*scope, "count")):
        return f"Listed {counted(listed, 'memory', 'memories')}."
    total = session.call("taxonomy", **scope)["total"]
    return f"Listed {listed:,} of {counted(total, 'memory', 'memories')}."


def _say_other_namespaces(session: Session, prefix: str, agent: str | None) -> None:
    """If the listed namespace is empty, names the readable namespaces that have memories."""
    found = session.call("taxonomy", **given({"agent": agent}))["namespaces"]
    names = [entry["namespace"] for entry in found if entry["count"]]
    if names and not any(f"{name}/".startswith(f"{prefix}/") for name in names):
        session.say(f"These namespaces have memories: {first_few(names)}.")


def _labels(memory: Mapping[str, Any]) -> str:
    labels = {
        "invalidated": "invalidated_from_ms" in memory,
        "upcoming": memory.get("state") == "upcoming",
        "ended": memory.get("state") == "ended",
        "superseded": memory.get("state") == "superseded",
        "disputed": memory.get("disputed_by"),
        "doubtful source": memory.get("rests_on"),
    }
    return "".join(f"({label}) " for label, applies in labels.items() if applies)


@command("get", example="hive get 3f9a1c77")
@click.argument("id", type=DELTA_ID, required=False)
@key_options
@viewing_agent
@reach_options
@must_see_option
def get(session: Session, **options: Any) -> None:
    """Show the current version of a memory, given its key or the id of any version."""
    check_reach(options)
    memory = _look_up(session, "get", options)
    others = [f"{x['id'][:12]} by {x['author_name']}" for x in memory.get("conflicts", ())]
    metadata = json.dumps(memory["metadata"], ensure_ascii=False) if memory["metadata"] else ""
    key = memory.get("key") or ()
    rows = [
        ("Key", key if isinstance(key, str) else joined(key)),
        ("Tags", joined(memory["tags"])),
        ("Kind", memory["kind"]),
        ("Priority", memory["priority"] or None),
        ("Confidence", memory["confidence"]),
        ("Metadata", metadata),
        ("Replaces", (memory["supersedes"] or "")[:12]),
        ("Conflicts", f"{joined(others)} (see `hive history`)" if others else ""),
    ]
    session.emit(memory, f"{shown(memory)}\n{facts(rows)}".rstrip())
    say_reach(session, memory)


@command("history", example="hive history 3f9a1c77")
@click.argument("id", type=DELTA_ID, required=False)
@key_options
@viewing_agent
@count_option(100)
@cursor_option
@must_see_option
def history(session: Session, **options: Any) -> None:
    """Show the versions of a memory, the current one first."""
    page = _look_up(session, "history", options)
    _emit_page(session, page, "\n\n".join(map(shown, page["memories"])), "No more versions.")


@command("namespaces", example="hive namespaces --depth 2")
@viewing_agent
@prefix_option
@click.option("--depth", type=click.IntRange(1, 8), help="How many levels to list.")
def namespaces(session: Session, **options: Any) -> None:
    """List the tree of namespaces with the number of memories in each."""
    found = session.call("taxonomy", **given(options))
    session.warn(found)
    rows = [(n["namespace"], n["count"], n["subtree_count"]) for n in found["namespaces"]]
    session.emit(found, table([("namespace", "memories", "with children"), *rows]))
    if not rows:
        session.say_nothing_found()


@command("changes", example="hive changes --wait 30")
@viewing_agent
@prefix_option
@count_option(100)
@cursor_option
@click.option("--wait", "wait_s", type=Seconds(0, 60), help="Seconds to wait for one.")
@click.option("--from-start", is_flag=True, help="Start at the oldest change instead of now.")
@click.option("--query", help="Only memories, disputes and retractions relevant to this.")
@reach_option
@where_options
def changes(session: Session, **options: Any) -> None:
    """List what reached this node after a cursor, in order of arrival."""
    if options["cursor"]:
        warn_ignored("with --cursor", "--from-start")
    with session.client() as client:
        page = client.call("changes", **given(options))
        while page.get("has_more") and not page["changes"]:
            page = client.call("changes", **given(options) | {"cursor": page["cursor"]})
    if options["query"] or options["where"] or options["key_prefix"]:
        text = "\n".join(map(event_line, page["changes"]))
    else:
        text = log_table({"entries": page["changes"], "forks": [], "healed_forks": []})
    _emit_page(session, page, text, "No changes.")
    say_reach(session, page)


def _look_up(session: Session, operation: str, options: Mapping[str, Any]) -> dict[str, Any]:
    if (options["id"] is None) == (options.get("key") is None):
        raise click.UsageError("give either an ID or --key")
    try:
        return session.call(operation, **given(options))
    except NotFound:
        session.say_nothing_found()
        raise


def _emit_page(
    session: Session, page: Mapping[str, Any], text: str, if_empty: str, count: str = ""
) -> None:
    session.emit(page, text)
    if count:
        session.say(count)
    if not text:
        session.say_nothing_found(if_empty)
    if not session.is_json and page.get("final"):
        session.say("Final: nothing will be added at or before that time.")
    if not session.is_json and page["cursor"]:
        session.say(f"To continue, add: {next_page_options(page['cursor'])}")
