"""`hive outbox`."""

from __future__ import annotations

from typing import Final

import click

from ..common.command import command, group
from ..common.inputs import DELTA_ID
from ..common.output import quoted, refusal_cause, table
from ..common.session import Session

TEXT_LENGTH: Final = 60


@group("outbox", example="hive outbox list")
def outbox() -> None:
    """Manage the writes that wait for a connection.

    With `outbox = true` in config.toml, or `--queue`, a write that the node cannot admit yet is
    kept here. The running node sends it after reconnecting, and keeps it if it is refused.
    """


@command("list", example="hive outbox list --json")
def list_(session: Session) -> None:
    """List queued and refused writes, oldest first. --json has their whole content."""
    with session.client() as client:
        found = client.call("outbox_list")
        while more := client.call("outbox_list", offset=len(found["entries"]))["entries"]:
            found["entries"] += more
    rows = [
        (
            each["id"][:12],
            each["state"],
            each["namespace"],
            quoted(each["content"].get("text", f"({each['kind']})")[:TEXT_LENGTH]),
            refusal_cause(each["reason"]),
        )
        for each in found["entries"]
    ]
    heading = ("ID", "STATE", "NAMESPACE", "TEXT", "REASON")
    session.emit(found, table([heading, *rows]) if rows else "The outbox is empty.")


@command("retry", example="hive outbox retry 3f9a1c77 --overwrite")
@click.argument("ids", type=DELTA_ID, nargs=-1)
@click.option("--overwrite", is_flag=True, help="Replace the versions that were written meanwhile.")
def retry(session: Session, ids: tuple[str, ...], overwrite: bool) -> None:
    """Queue refused writes again; without IDS, all of them."""
    done = session.call("outbox_retry", ids=list(ids) or None, overwrite=overwrite)
    session.emit(done, f"Queued again: {len(done['ids'])}.")


@command("discard", example="hive outbox discard 3f9a1c77")
@click.argument("ids", type=DELTA_ID, nargs=-1, required=True)
def discard(session: Session, ids: tuple[str, ...]) -> None:
    """Erase queued writes and their later versions. Stored versions stay."""
    done = session.call("outbox_discard", ids=list(ids))
    session.emit(done, f"Discarded: {len(done['ids'])}.")


for _command in (list_, retry, discard):
    outbox.add_command(_command)
