"""`hive init`."""

from __future__ import annotations

from pathlib import Path

import click

from ..command import command
from ..custody import CUSTODY
from ..flags import warn_ignored
from ..grants import assertion_option
from ..inputs import CELL, NAME, NAMESPACE, OLD_FILE, SEED
from ..new_node import ADVERTISE, LISTEN, UP, check_listen, finish, upgrade_new_home
from ..session import Session


@command("init", example="hive init --org home --agent me")
@click.option("--name", type=NAME, default="laptop", show_default=True, help="The node's name.")
@click.option(
    "--org", default="home", type=NAME, show_default=True, help="The organisation's name."
)
@click.option("--agent", type=NAME, default="me", show_default=True, help="The first agent's name.")
@click.option(
    "-n",
    "--namespace",
    "namespaces",
    type=NAMESPACE,
    multiple=True,
    help="A namespace to own (repeatable).  [default: the org's name, and commons]",
)
@assertion_option(help="An assertion that this issuer may make.")
@click.option("--region", default="local", show_default=True, help="The node's region.")
@click.option("--zone", default="zone-1", show_default=True, help="The node's failure zone.")
@click.option(
    "--cell", type=CELL, default="cell-1", show_default=True, help="The node's membership cell."
)
@LISTEN
@ADVERTISE
@UP
@click.option("--bootstrap", type=SEED, multiple=True, help="The address of a bootstrap node.")
@click.option(
    "--founder",
    type=click.Path(path_type=Path, file_okay=False, exists=True),
    metavar="DIR",
    help="The founder's keyring, for the first node of an organisation.",
)
@click.option("--federation", type=OLD_FILE, help="The federation file; requires --founder.")
@click.option(
    "--founder-passphrase-fd",
    type=click.IntRange(min=0),
    metavar="FD",
    help="Read the founder's passphrase from this file descriptor.",
)
@CUSTODY
@click.option(
    "--upgraded",
    "is_upgraded",
    is_flag=True,
    help="Start on the current formats, as after `hive upgrade`. Older releases cannot join.",
)
def init(
    session: Session,
    name: str,
    org: str,
    agent: str,
    namespaces: tuple[str, ...],
    assertions: tuple[str, ...],
    region: str,
    zone: str,
    cell: str,
    listen: str,
    advertise: str,
    bootstrap: tuple[str, ...],
    founder: Path | None,
    federation: Path | None,
    founder_passphrase_fd: int | None,
    is_up: bool = False,
    custody: str = "",
    is_upgraded: bool = False,
) -> None:
    """Start a federation, or create the first node of an organisation that was enrolled offline.

    By default this creates a federation with one organisation, which holds the root. Use it alone,
    or add nodes and organisations with `hive invite`. With --founder and --federation it creates
    the first node of an organisation set up with `hive found` or `hive org`.

    --custody applies to the root, organisation, issuer and agent keys; with --founder, only the
    agent's is new. The node's own key is always a file.

    A cell is a group of up to 512 nodes in one region that monitor each other. Write it as
    CLUSTER/CELL, such as rhine/a. Super-peers connect cells and clusters.
    """
    if (founder is None) != (federation is None):
        raise click.UsageError("--founder and --federation must be used together")
    if founder and namespaces:
        raise click.UsageError("with --founder, the namespaces come from the federation file")
    if founder and assertions:
        raise click.UsageError("with --founder, the assertions come from the federation file")
    if founder and is_upgraded:
        raise click.UsageError("with --founder, the root's holders decide: use `hive upgrade`")
    if founder is None:
        warn_ignored("without --founder", "--founder-passphrase-fd")
    from hive.node.home import initialise, require_vacant

    require_vacant(session.home)  # before anybody thinks of a passphrase
    check_listen(session, listen, bootstrap if founder else (), is_up=is_up)
    if founder is None or federation is None:
        passphrase = session.new_passphrase()
        made = initialise(
            session.home,
            name=name,
            org_name=org,
            namespaces=namespaces,
            assertions=assertions,
            agent_name=agent,
            region=region,
            zone=zone,
            cell=cell,
            listen=listen,
            advertise=advertise,
            bootstrap=bootstrap,
            passphrase=passphrase,
            custody=custody,
        )
        if is_upgraded:
            upgrade_new_home(session, passphrase)
        if bootstrap:
            session.say(
                "Note: this is a new federation, so --bootstrap reaches only nodes that join it. "
                "To enter an existing one, use `hive join` with an invite."
            )
    else:
        from hive.node.first_node import initialise_member

        founder_passphrase = session.passphrase(founder, founder_passphrase_fd)
        passphrase = session.new_passphrase()
        made = initialise_member(
            session.home,
            founder=founder,
            federation_file=federation,
            name=name,
            region=region,
            zone=zone,
            cell=cell,
            agent_name=agent,
            listen=listen,
            advertise=advertise,
            bootstrap=bootstrap,
            founder_passphrase=founder_passphrase,
            passphrase=passphrase,
            custody=custody,
        )
        if org != made.org:
            warn_ignored(f"with --founder, whose keyring belongs to {made.org}", "--org")
    finish(session, made, passphrase, is_up=is_up)
