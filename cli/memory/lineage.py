"""`hive lineage`."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import click

from ..common.command import command
from ..common.flags import warn_ignored
from ..common.inputs import DELTA_ID
from ..common.output import line, whose
from ..common.session import Session
from .options import acting_agent, given
from .reach import check_reach, reach_options, say_reach


@command("lineage", example="hive lineage 3f9a1c2b --direction up")
@click.argument("id", type=DELTA_ID, required=False)
@click.option("--author", help="Instead of ID: list what rests on anything this agent wrote.")
@click.option("--dependents", is_flag=True, help="List only the current memories that rest on ID.")
@click.option("--kind", help="With --author or --dependents: only this kind, such as decision.")
@click.option(
    "--direction",
    type=click.Choice(["up", "down", "both"]),
    default="both",
    show_default=True,
    help="Up to what informed it, down to what it informed, or both.",
)
@click.option("-d", "--depth", type=click.IntRange(1), help="The most generations to follow.")
@click.option("-c", "--count", default=100, show_default=True, help="The most in each direction.")
@acting_agent
@reach_options
def lineage(session: Session, dependents: bool, **arguments: Any) -> None:
    """Show what informed a memory or link, and what it informed.

    Lineage follows the parents that authors signed: --parent, updates and invalidations. Each line
    starts with its distance from ID.
    """
    check_reach(arguments)
    if bool(arguments["id"]) == bool(arguments["author"]):
        raise click.UsageError("give either an ID or --author")
    if dependents or arguments["author"]:
        _list_dependents(session, arguments)
        return
    warn_ignored("without --dependents", "--kind")
    found = session.call("lineage", **given(arguments | {"kind": None}))
    lines = [_line(found["item"])]
    for key, title in (("ancestors", "Informed by:"), ("descendants", "Informed:")):
        if found[key]:
            lines += [title, *(f"{item['depth']:>3}  {_line(item)}" for item in found[key])]
    session.emit(found, "\n".join(lines))
    if found["truncated"]:
        session.say("Truncated: raise --count or --depth.")
    say_reach(session, found)


def _list_dependents(session: Session, arguments: dict[str, Any]) -> None:
    warn_ignored("with --author or --dependents", "--direction", "--depth")
    found = session.call("dependents", **given(arguments | {"direction": None, "depth": None}))
    session.emit(found, "\n".join(f"{x['depth']:>3}  {_line(x)}" for x in found["dependents"]))
    if found["truncated"]:
        session.say("Truncated: raise --count, or name a --kind.")
    elif not found["dependents"]:
        session.say_nothing_found("No current memory rests on it.")
    say_reach(session, found)


def _line(item: Mapping[str, Any]) -> str:
    if item["state"] == "unavailable":
        return f"{item['id'][:12]}  (not on this node, or not readable)"
    states = ", ".join(item.get("states", [item["state"]]))
    disputes = item["disputed_by"] if item["state"] == "disputed" else [item]
    if reason := disputes[0].get("reason"):
        states += f": {line(reason, 100)}"
    if "kind" not in item:
        return f"{item['id'][:12]}  ({states})"
    kind = item["kind"] if item["state"] == "live" else f"{item['kind']} ({states})"
    author = whose(item["author_name"], item["org_name"])
    return f"{item['id'][:12]}  {kind}  {author}  {line(item['text'], 100)}".rstrip()
