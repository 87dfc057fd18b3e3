"""`hive down`."""

from __future__ import annotations

import click

from ..common.command import command
from ..common.detached import stop_node
from ..common.session import Session


@command("down", example="hive down")
@click.option(
    "--within", type=click.FloatRange(0.1), default=30.0, show_default=True, help="Seconds to wait."
)
def down(session: Session, within: float) -> None:
    """Stop the running node and wait until its data is on disk."""
    stop_node(session, within)
    session.emit({"stopped": True, "home": str(session.home)}, "stopped")
