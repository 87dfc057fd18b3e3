"""`hive show`."""

from __future__ import annotations

import click

from ..command import command
from ..inputs import DELTA_ID
from ..output import outline
from ..session import Session


@command("show", example="hive show 3f9a1c77")
@click.argument("id", type=DELTA_ID)
def show(session: Session, id: str) -> None:
    """Show a memory with its log position, receipt and trust chain.

    ID is the full id or a unique prefix of at least six digits.
    """
    found = session.call("show", id=id)
    session.emit(found, outline(found))
