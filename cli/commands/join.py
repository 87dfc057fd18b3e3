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
@click.option("--name", type=NAMESPACE, help="The node's; the invite's otherwise.")
@click.option("--zone", default="", help="What fails together with it.  [default: the invite's]")
@click.option("--cell", type=CELL, help="The invite's, or one with room, otherwise.")
@click.option("--listen", type=ADDRESS, default="127.0.0.1:7440", show_default=True)
@click.option("--advertise", default="", help="The numeric address that peers should use.")
def join(
    session: Session,
    invite: Path,
    name: str | None,
    zone: str,
    cell: str | None,
    listen: str,
    advertise: str,
) -> None:
    """Make a node's home with nothing but an invite, and enrol the node.

    INVITE is the file that `hive invite` made, or `-` for stdin. The inviting node must be up; an
    invite serves once. The region is the invite's; so are zone and cell where it binds them.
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
