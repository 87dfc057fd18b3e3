"""`hive log`."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import click

from ..command import command
from ..inputs import NAMESPACE
from ..output import line, outline, table, whose
from ..session import Session
from ..times import moment

TEXT_WIDTH = 48


@command("log", example="hive log --namespace acme/research --count 20")
@click.option("-n", "--namespace", type=NAMESPACE, help="Only this namespace and those below it.")
@click.option("--author", help="Only agents of this name, or the hex of one's inception.")
@click.option("-c", "--count", type=click.IntRange(1, 10_000), default=50, show_default=True)
@click.option(
    "--before", metavar="ID", default="", help="Only what is older: to read on from there."
)
def log(
    session: Session, namespace: str | None, author: str | None, count: int, before: str
) -> None:
    """List what was written last: every author's signed log, and the forks that were proven.

    A fork is two signed entries of one author at one place; both are shown.
    Texts are cut at 200 characters; `hive show` gives them whole.
    """
    found = session.call("log", namespace=namespace, author=author, count=count, before=before)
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
    return "\n\n".join(filter(None, (table(rows), *forks)))
