"""`hive log`."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import click

from ..common.command import command
from ..common.inputs import NAMESPACE
from ..common.output import line, outline, table, whose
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
    forks = [f"fork proven:\n{outline(fork, 1)}" for fork in found["forks"]]
    healed = found.get("healed_forks", ())
    forks += [f"fork healed after a revert:\n{outline(fork, 1)}" for fork in healed]
    return "\n\n".join(filter(None, (table(rows), *forks)))
