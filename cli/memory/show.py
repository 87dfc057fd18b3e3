"""`hive show`."""

from __future__ import annotations

from typing import Any

import click

from ..common.command import command
from ..common.inputs import DELTA_ID
from ..common.output import outline
from ..common.session import Session
from .options import given, viewing_agent


@command("show", example="hive show 3f9a1c77")
@click.argument("id", type=DELTA_ID)
@viewing_agent
def show(session: Session, **options: Any) -> None:
    """Show a memory with its log position, receipt and trust chain.

    ID is the full id or a unique prefix of at least six digits.
    """
    found = session.call("show", **given(options))
    session.emit(found, outline(found))
