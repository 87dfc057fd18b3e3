"""`hive init`."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import click

from ..common.command import command
from ..common.custody import CUSTODY
from ..common.flags import refuse_flags, typed_flags, warn_ignored
from ..common.grants import assertion_option
from ..common.inputs import CELL, NAME, NAMESPACE, OLD_FILE, SEED
from ..common.new_node import (
    ADVERTISE,
    DRY_RUN,
    INTO,
    LISTEN,
    OLD_FORMATS_COST,
    OUTBOX,
    UP,
    UPGRADED,
    YES,
    check_listen,
    finish,
    upgrade_new_home,
)
from ..common.session import Session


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
@UPGRADED
@OUTBOX
@click.option(
    "--move",
    is_flag=True,
    help="Take this home's organisation out of its federation, into a new one.",
)
@INTO
@DRY_RUN
@YES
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
    outbox: bool = False,
    move: bool = False,
    into: str | None = None,
    dry_run: bool = False,
    yes: bool = False,
) -> None:
    """Start a federation, or create the first node of an organisation that was enrolled offline.

    By default this creates a federation with one organisation, which holds the root. Use it alone,
    or add nodes and organisations with `hive invite`. With --founder and --federation it creates
    the first node of an organisation set up with `hive found` or `hive org`.

    With --move, an existing home founds the federation and takes its organisation's memories and
    its agents along. That needs nobody's consent. Names, region and addresses stay unless given.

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
        raise click.UsageError(
            "with --founder, the root's holders decide: use `hive upgrade`, "
            "or `hive found propose --upgraded`"
        )
    if founder is None:
        warn_ignored("without --founder", "--founder-passphrase-fd")
    from hive.node.home import initialise, require_vacant

    founding: dict[str, Any] = {
        "name": name,
        "org_name": org,
        "namespaces": namespaces,
        "assertions": assertions,
        "region": region,
        "zone": zone,
        "cell": cell,
        "listen": listen,
        "advertise": advertise,
        "custody": custody,
    }
    if move:
        from .moving import MoveOptions, found_and_move

        refuse_flags("with --move", "--agent", "--bootstrap", "--founder")
        for kept in ("name", "org_name", "region", "listen", "advertise"):
            if not typed_flags("--" + kept.removesuffix("_name")):
                del founding[kept]
        options = MoveOptions(
            into=into or "", is_dry_run=dry_run, is_confirmed=yes, is_up=is_up, outbox=outbox
        )
        found_and_move(session, founding, options)
        return
    refuse_flags("without --move", "--into", "--dry-run", "--yes")
    require_vacant(session.home)  # fail before prompting for a passphrase
    check_listen(session, listen, bootstrap if founder else (), is_up=is_up)
    if founder is None or federation is None:
        passphrase = session.new_passphrase()
        made = initialise(
            session.home,
            agent_name=agent,
            bootstrap=bootstrap,
            passphrase=passphrase,
            upgraded=is_upgraded,
            **founding,
        )
        if not is_upgraded:
            session.say(OLD_FORMATS_COST)
        if bootstrap:
            session.say(
                "Note: this is a new federation, so --bootstrap reaches only nodes that join it. "
                "To enter an existing one, use `hive join` with an invite."
            )
    else:
        from hive.node.first_node import initialise_member

        from ..federation.ceremonies import founding_charter

        charter = founding_charter(federation)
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
        if charter:
            upgrade_new_home(session, passphrase, charter)
        if org != made.org:
            warn_ignored(f"with --founder, whose keyring belongs to {made.org}", "--org")
    finish(session, made, passphrase, is_up=is_up, outbox=outbox)
