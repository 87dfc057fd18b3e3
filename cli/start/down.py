"""`hive down`."""

from __future__ import annotations

import click

from hive.errors import TransportError

from ..common.command import command
from ..common.detached import stop_node
from ..common.inputs import Seconds
from ..common.session import NO_NODE, Session


@command("down", example="hive down")
@click.option(
    "--within", type=Seconds(0.1), default=30.0, show_default=True, help="Seconds to wait."
)
def down(session: Session, within: float) -> None:
    """Stop the running node and wait until its data is on disk."""
    try:
        stop_node(session, within)
    except TransportError as error:
        if str(error).startswith(NO_NODE):
            error.hint = "there is nothing to stop, unless you meant another home: see `--home`"
        raise
    text = f"Stopped the node in {session.home}."
    session.emit({"stopped": True, "home": str(session.home)}, text)
