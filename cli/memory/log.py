"""`hive log`."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import click

from ..common.command import command
from ..common.inputs import NAMESPACE
from ..common.output import line, table, unbroken, whose
from ..common.session import Session
from ..common.times import moment
from .options import given, viewing_agent

TEXT_WIDTH = 48


@command("log", example="hive log --namespace acme/research --count 20")
@click.option(
    "-n", "--namespace", type=NAMESPACE, help="Show only this namespace and its children."
)
@click.option("--author", help="Show only agents with this name or hexadecimal inception id.")
@click.option(
    "-c",
    "--count",
    type=click.IntRange(1, 10_000),
    default=50,
    show_default=True,
    help="Maximum number of results.",
)
@click.option("--before", metavar="ID", default="", help="Show only older entries, for paging.")
@viewing_agent
def log(session: Session, **options: Any) -> None:
    """List recent entries from all authors' signed logs, and any proven forks.

    A fork is two entries signed by one author at the same log position; both are shown. Text is
    truncated to 200 characters; use `hive show` to see all of it.
    """
    found = session.call("log", **given(options))
    session.emit(found, shown(found))
    if not found["entries"]:
        session.say_nothing_found()


def shown(found: Mapping[str, Any]) -> str:
    """The entries as a table, then every proven fork."""
    rows = [
        (
            entry["id"][:12],
            entry["namespace"],
            entry["sequence"],
            moment(entry["hlc_ms"]),
            whose(entry["author_name"], entry["org_name"]),
            entry["kind"],
            entry["state"],
            line(entry["text"], TEXT_WIDTH),
        )
        for entry in found["entries"]
    ]
    forks = [f"Fork proven: {_fork(fork)}" for fork in found["forks"]]
    forks += [f"Fork healed after a revert: {_fork(x)}" for x in found["healed_forks"]]
    return "\n\n".join(filter(None, (table(rows), *forks)))


def _fork(fork: Mapping[str, Any]) -> str:
    author = whose(fork["author_name"] or fork["author"][:12], fork["org_name"])
    both = f"both {fork['first'][:12]} and {fork['second'][:12]}"
    return unbroken(f"{author} signed {both} as entry {fork['sequence']} in {fork['namespace']}.")
