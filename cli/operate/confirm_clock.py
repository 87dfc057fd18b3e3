"""`hive confirm-clock`."""

from __future__ import annotations

import click

from ..common.command import command
from ..common.session import Session
from ..common.times import moment


@command("confirm-clock", example="hive confirm-clock --yes")
@click.option("-y", "--yes", is_flag=True, help="Do not ask for confirmation.")
def confirm_clock(session: Session, yes: bool) -> None:
    """State that the clock is right after a jump.

    After a clock jump or a long power-off, a node hides what has expired in the gap but does not
    erase it. A peer or enough running time confirms the clock too, so this is rarely needed.
    """
    with session.client() as client:
        found = client.call("confirm_clock", dry_run=True)
        now = moment(found["now_ms"])
        if not found["jump_ms"]:
            session.emit(found, f"The clock is already confirmed: {now}.")
            return
        if not yes:
            session.confirm(f"Is it {now} now? Everything that has expired by then is erased.")
        session.emit(client.call("confirm_clock"), f"Confirmed the clock: {now}.")
