"""`hive demo`."""

from __future__ import annotations

from pathlib import Path

import click

from ..common.command import command
from ..common.session import Session


@command("demo", example="hive demo --keep /tmp/federation", has_home=False)
@click.option(
    "--keep",
    type=click.Path(path_type=Path, file_okay=False),
    metavar="DIR",
    help="Leave the federation running, with its homes in this directory.",
)
def demo(session: Session, keep: Path | None) -> None:
    """Run, attack and measure a local federation of three organisations and six nodes.

    The exit code is 1 if any check fails.
    """
    from ..demo import run

    click.get_current_context().exit(run(keep, session.is_json))
