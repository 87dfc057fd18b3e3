"""`hive join`."""

from __future__ import annotations

from pathlib import Path

import click

from ..command import command
from ..inputs import ADDRESS, CELL, INVITE_BYTES_MAX, NAMESPACE, read_file_bounded
from ..session import Session
from ..views import emit_made


@command("join", example="hive join berlin.invite --home hive-berlin --listen 192.0.2.7:7440")
@click.argument("invite", type=click.Path(path_type=Path, dir_okay=False, allow_dash=True))
@click.option("--name", type=NAMESPACE, help="The node's name.  [default: from the invite]")
@click.option("--zone", default="", help="The node's failure zone.  [default: from the invite]")
@click.option(
    "--cell", type=CELL, help="The node's cell.  [default: from the invite, or one with room]"
)
@click.option(
    "--listen",
    type=ADDRESS,
    default="127.0.0.1:7440",
    show_default=True,
    help="The address to listen on.",
)
@click.option("--advertise", default="", help="The IP address that peers should use.")
def join(
    session: Session,
    invite: Path,
    name: str | None,
    zone: str,
    cell: str | None,
    listen: str,
    advertise: str,
) -> None:
    """Create a node's home and join a federation with an invite.

    INVITE is a file created by `hive invite`, or `-` for stdin. It can be used once, and the
    inviting node must be running. The invite sets the region, and may also set the zone and cell.
    """
    untrusted = read_file_bounded(invite, INVITE_BYTES_MAX)
    from hive.node.home import Home, require_vacant
    from hive.node.issuer.enrolment import join as enrol

    if Home(session.home).exists:  # keys alone are those of a try that goes on
        require_vacant(session.home)
    made = enrol(
        session.home,
        untrusted.decode("utf-8", "replace"),
        name=name or "",
        zone=zone,
        cell=cell or "",
        listen=listen,
        advertise=advertise,
        passphrase=session.new_passphrase(),
    )
    emit_made(session, made)
