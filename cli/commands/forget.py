"""`hive forget`."""

from __future__ import annotations

import click

from ..command import command
from ..inputs import DELTA_ID, SOURCE_BYTES_MAX, checked_label
from ..output import outline
from ..session import Session


@command("forget", example='hive forget 3f9a1c77 --reason "asked by its subject" --dry-run')
@click.argument("ids", type=DELTA_ID, nargs=-1, required=True)
@click.option("-a", "--agent", help="The agent to act as.  [default: the home's agent]")
@click.option("-r", "--reason", default="", help="The reason, stored permanently with the proof.")
@click.option(
    "--dry-run", is_flag=True, help="Show what would be forgotten without changing anything."
)
def forget(
    session: Session, ids: tuple[str, ...], agent: str | None, reason: str, dry_run: bool
) -> None:
    """Permanently forget memories on every node.

    This cannot be undone, even by importing an old copy. Nodes stop returning the text and keep
    only the proof that it was forgotten. Run `hive compact` to remove its bytes from disk. Earlier
    backups and exports still contain it.
    """
    label = checked_label(reason, "the reason", SOURCE_BYTES_MAX)
    done = session.call("forget", agent=agent, ids=list(ids), reason=label, dry_run=dry_run)
    session.emit(done, outline(done))
    if dry_run:
        session.say("Nothing was changed.")
