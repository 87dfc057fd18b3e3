"""`hive forget`."""

from __future__ import annotations

from functools import partial
from typing import Any

import click

from ..command import command
from ..inputs import DELTA_ID, SOURCE_BYTES_MAX, checked_label
from ..memories import acting_agent, filter_options, given
from ..output import outline
from ..session import Session


@command("forget", example='hive forget 3f9a1c77 --reason "asked by its subject" --dry-run')
@click.argument("ids", type=DELTA_ID, nargs=-1)
@acting_agent
@click.option("-r", "--reason", default="", help="The reason, stored permanently with the proof.")
@click.option(
    "--dry-run", is_flag=True, help="Show what would be forgotten without changing anything."
)
@filter_options
@click.option("--contains", help="Only memories with this in their text or title, in any case.")
@click.option("-y", "--yes", is_flag=True, help="Forget by filter without asking.")
def forget(
    session: Session,
    ids: tuple[str, ...],
    agent: str | None,
    reason: str,
    dry_run: bool,
    yes: bool,
    **filters: Any,
) -> None:
    """Permanently forget memories on every node.

    Give IDS or filters. Every version of each memory is forgotten.

    This cannot be undone, even by importing an old copy. Nodes stop returning the text and keep
    only the proof that it was forgotten. Run `hive compact` to remove its bytes from disk. Earlier
    backups and exports still contain it.
    """
    label = checked_label(reason, "the reason", SOURCE_BYTES_MAX)
    call, filters = partial(session.call, agent=agent, reason=label), given(filters)
    if bool(ids) == bool(filters):
        raise click.UsageError("give either ids or filters such as --tag")
    if "" in filters.values():
        raise click.UsageError("a filter is empty: is a variable not set?")
    if ids:
        done = call("forget", ids=list(ids), dry_run=dry_run)
    else:
        done = call("forget_matching", dry_run=dry_run or not yes, **filters)
        if done["targets"] and not (dry_run or yes):
            # Forget exactly what was confirmed, not what matches by the time of the answer.
            confirmed = [each["id"] for each in done["targets"]]
            session.confirm(f"Permanently forget {len(confirmed)} memories and versions?")
            done |= call("forget", ids=confirmed)
    session.emit(done, outline(done))
    if done["dry_run"]:
        session.say("Nothing was changed.")
    if done.get("more"):
        session.say("More memories match than one command forgets; repeat it for the rest.")
