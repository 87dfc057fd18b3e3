"""`hive lineage`."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import click

from ..command import command
from ..inputs import DELTA_ID
from ..output import line, whose
from ..session import Session


@command("lineage", example="hive lineage 3f9a1c2b --direction up")
@click.argument("id", type=DELTA_ID)
@click.option(
    "--direction",
    type=click.Choice(["up", "down", "both"]),
    default="both",
    show_default=True,
    help="Up to what informed it, down to what it informed, or both.",
)
@click.option("-d", "--depth", type=click.IntRange(1), help="The most generations to follow.")
@click.option("-c", "--count", default=100, show_default=True, help="The most in each direction.")
@click.option("-a", "--agent", help="Act as this agent instead of the default one.")
def lineage(session: Session, **arguments: Any) -> None:
    """Show what informed a memory or link, and what it informed.

    Lineage follows the parents that authors signed: --parent, updates and invalidations. Each line
    starts with its distance from ID.
    """
    found = session.call("lineage", **arguments)
    lines = [_line(found["item"])]
    for key, title in (("ancestors", "Informed by:"), ("descendants", "Informed:")):
        if found[key]:
            lines += [title, *(f"{item['depth']:>3}  {_line(item)}" for item in found[key])]
    session.emit(found, "\n".join(lines))
    if found["truncated"]:
        session.say("Cut short: raise --count or --depth.")


def _line(item: Mapping[str, Any]) -> str:
    if item["state"] == "unavailable":
        return f"{item['id'][:12]}  (not on this node, or not readable)"
    kind = item["kind"] if item["state"] == "live" else f"{item['kind']} ({item['state']})"
    author = whose(item["author_name"], item["org_name"])
    return f"{item['id'][:12]}  {kind}  {author}  {line(item['text'], 100)}".rstrip()
