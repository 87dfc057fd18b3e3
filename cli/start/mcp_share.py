"""`hive mcp share` and `hive mcp off`."""

from __future__ import annotations

import sys
import time

import click

from hive.memory.namespaces import is_namespace

from ..common.command import command
from ..common.flags import refuse_flags
from ..common.inputs import ADDRESS, INVITE_BYTES_MAX, NAME, NAMESPACE
from ..common.new_node import ADVERTISE
from ..common.session import Session

_WITH_A_PARTNER = ("--as", "--at", "--listen", "--advertise", "--no-wait")


@command("share", example="hive mcp share bob")
@click.argument("partner", metavar="[NAME | INVITE]", required=False)
@click.option(
    "-n", "--namespace", type=NAMESPACE, help="Bind the project to this existing namespace."
)
@click.option(
    "--as", "own_name", type=NAME, help="Your name, for the others.  [default: your login name]"
)
@click.option(
    "--listen", type=ADDRESS, help="The address of your node.  [default: 0.0.0.0:7440, if free]"
)
@ADVERTISE
@click.option(
    "--at", metavar="HOST[:PORT]", help="NAME is a new always-on server, at this address."
)
@click.option("--no-wait", is_flag=True, help="Exit if you are not approved yet; run again later.")
@click.option("--dry-run", is_flag=True, help="Show who would receive what, and change nothing.")
@click.option("-y", "--yes", is_flag=True, help="Do not ask for confirmation.")
@click.option("--undo", is_flag=True, help="Stop sharing. The others keep what they have.")
def share(
    session: Session,
    partner: str | None,
    namespace: str | None,
    own_name: str | None,
    listen: str | None,
    advertise: str,
    no_wait: bool,
    dry_run: bool,
    yes: bool,
    undo: bool,
    at: str | None = None,
) -> None:
    """Share the memories of this git repository with a colleague or another organisation.

    With a NAME for them, it prints an invite. They pass that INVITE, or `-` for stdin, in their
    clone. Both forms first show who will receive what. Personal memories, conversations and other
    projects stay private. Without arguments, it says with whom the project is shared.

    A server needs no clone: it passes its invite to `hive join`.
    """
    from hive.federation.project_invites import ProjectInvite

    from ..mcp.projects import current_repository
    from .reachability import ensure_running
    from .sharing.accepting import accept
    from .sharing.inviting import invite
    from .sharing.steps import Sharing

    if undo and (partner is not None or namespace):
        raise click.UsageError("--undo stops sharing with everybody: give no name or namespace")
    if at == "":
        raise click.UsageError("--at is empty: give the server's address")
    if partner == "-" or "hive:" in (partner or ""):
        refuse_flags("with an invite, which names you", "--as", "--at")
        text = sys.stdin.read(INVITE_BYTES_MAX) if partner == "-" else str(partner)
        offer = ProjectInvite.from_token(text)  # first, because a server has no repository
        run = Sharing(session, current_repository(), dry_run, yes)
        accept(run, offer, namespace, listen, advertise, no_wait=no_wait)
        return
    run = Sharing(session, current_repository(), dry_run, yes)
    if partner is None:
        refuse_flags("without a name or an invite", *_WITH_A_PARTNER)
    elif "/" in partner or not is_namespace(partner.lower()):  # not echoed: it may be a secret
        raise click.UsageError(
            "give a name of letters and digits, an invite that starts with hive:project:, or "
            "--namespace"
        )
    else:
        refuse_flags("with a name", "--namespace", "--no-wait")
    ensure_running(session)
    if partner:
        invite(run, partner.lower(), own_name or "", listen, advertise, at or "")
    elif namespace:
        run.bind(namespace)
    elif undo:
        run.stop()
    else:
        run.report(run.status())


@command("off", example="hive mcp off")
@click.option("--undo", is_flag=True, help="Turn it on again.")
def off(session: Session, undo: bool) -> None:
    """Turn hive off for this git repository and its clones, here and on your standbys.

    Installed hosts then get, store and capture nothing there. The project's memories stay.
    """
    from hive.node import clocks

    from ..mcp.projects import current_repository
    from .reachability import ensure_running

    repository = current_repository()
    ensure_running(session)
    found = session.call("project_switch", is_off=not undo, repository=repository.as_argument())
    if undo:  # a message that is dated only to this second would count as said while off
        time.sleep(1 - clocks.read().wall_us / 1e6 % 1)
    session.emit(found, f"hive is {'on' if undo else 'off'} in {repository.name}.")
