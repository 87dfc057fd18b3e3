"""`hive dispute` and `hive confirm`."""

from __future__ import annotations

from typing import Any

import click

from ..common.command import command
from ..common.inputs import DELTA_ID, NAMESPACE
from ..common.session import Session
from .options import acting_agent, given
from .reach import check_reach, reach_options

_parents = click.option(
    "--parent", "parents", type=DELTA_ID, multiple=True, help="A memory that supports this."
)
_namespace = click.option(
    "-n", "--namespace", type=NAMESPACE, help="Write here.  [default: the memory's namespace]"
)


@command("dispute", example='hive dispute 3f9a1c2b --because "our test failed at 9 bar"')
@click.argument("id", type=DELTA_ID)
@click.option("--because", required=True, metavar="TEXT", help="Why it is wrong.")
@_parents
@_namespace
@acting_agent
@reach_options
def dispute(session: Session, **options: Any) -> None:
    """Say that a memory of any organisation is wrong.

    The dispute is a signed link. Readers see it with the memory, which keeps its rank. To withdraw
    it, confirm the memory, or run `hive kg invalidate` on the id that this command prints.
    """
    _write(session, "dispute", options)


@command("confirm", example="hive confirm 3f9a1c2b")
@click.argument("id", type=DELTA_ID)
@click.option("--because", metavar="TEXT", help="How you know.")
@_parents
@_namespace
@acting_agent
@reach_options
def confirm(session: Session, **options: Any) -> None:
    """Say that a memory of any organisation is right.

    The confirmation is a signed link, which readers see with the memory.
    """
    _write(session, "confirm", options)


def _write(session: Session, operation: str, options: dict[str, Any]) -> None:
    check_reach(options)
    written = session.call(operation, **given(options))
    session.emit(written, written["id"])
