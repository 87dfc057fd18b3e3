"""`hive remember`."""

from __future__ import annotations

import click

from ..command import command
from ..inputs import (
    DELTA_ID,
    MOMENT,
    NAMESPACE,
    SOURCE_BYTES_MAX,
    checked_label,
    checked_tags,
    read_text,
)
from ..session import Session


@command("remember", example='hive remember "The pump was replaced in May" --tag maintenance')
@click.argument("text")
@click.option(
    "-n",
    "--namespace",
    type=NAMESPACE,
    help="The namespace to write to.  [default: the home's namespace]",
)
@click.option("-a", "--agent", help="The agent to write as.  [default: the home's agent]")
@click.option("-s", "--source", default="", help="Where the text comes from.")
@click.option("-t", "--tag", "tags", multiple=True, help="Add a tag (repeatable).")
@click.option(
    "--parent",
    "parents",
    type=DELTA_ID,
    multiple=True,
    help="The id of a memory that this one is derived from.",
)
@click.option("--valid-from", type=MOMENT, default=0, help="When the fact became true.")
@click.option("--valid-until", type=MOMENT, default=0, help="When the fact stopped being true.")
@click.option(
    "--once",
    is_flag=True,
    help="Make retries idempotent: return the existing id if this agent recently wrote the same "
    "memory.",
)
def remember(
    session: Session,
    text: str,
    namespace: str | None,
    agent: str | None,
    source: str,
    tags: tuple[str, ...],
    parents: tuple[str, ...],
    valid_from: int,
    valid_until: int,
    once: bool,
) -> None:
    """Store a signed memory and print its id.

    The memory is durable when the command returns. TEXT is limited to 64 KiB; use `-` to read it
    from stdin.
    """
    if valid_from and valid_until and valid_until <= valid_from:
        raise click.BadParameter("it expires before it becomes valid", param_hint="--valid-until")
    checked = read_text(text)
    label = checked_label(source, "the source", SOURCE_BYTES_MAX)
    done = session.call(
        "remember",
        agent=agent,
        namespace=namespace,
        text=checked,
        source=label,
        tags=checked_tags(tags),
        parents=list(parents),
        valid_from_ms=valid_from,
        valid_until_ms=valid_until,
        once=once,
    )
    session.emit(done, done["id"])
