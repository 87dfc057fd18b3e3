"""`hive init`."""

from __future__ import annotations

from contextlib import nullcontext
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from hive.errors import ConfigError

from ..common.command import command
from ..common.custody import CUSTODY
from ..common.flags import refuse_flags, typed_flags, warn_ignored
from ..common.given_settings import SET, check_settings, parse_settings, save_settings
from ..common.grants import assertion_option
from ..common.inputs import CELL, NAME, NAMESPACE, OLD_FILE, SEED
from ..common.new_node import (
    ADVERTISE,
    DRY_RUN,
    INTO,
    LISTEN,
    OUTBOX,
    UP,
    YES,
    check_listen,
    finish,
    keyring_passphrase,
    start_node,
    warn_of_foreign_home,
)
from ..common.session import Session

if TYPE_CHECKING:
    from hive.custody.passphrase import Passphrase
    from hive.node.home import Made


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
@SET
@OUTBOX
@click.option(
    "--if-missing",
    is_flag=True,
    help="Succeed if the home exists, finish an interrupted one, and keep a config.toml in it.",
)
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
    outbox: bool = False,
    move: bool = False,
    into: str | None = None,
    dry_run: bool = False,
    yes: bool = False,
    if_missing: bool = False,
    assignments: tuple[str, ...] = (),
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
    if founder is None:
        warn_ignored("without --founder", "--founder-passphrase-fd")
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

        refuse_flags("with --move", "--agent", "--bootstrap", "--founder", "--if-missing", "--set")
        for kept in ("name", "org_name", "region", "listen", "advertise"):
            if not typed_flags("--" + kept.removesuffix("_name")):
                del founding[kept]
        options = MoveOptions(
            into=into or "", is_dry_run=dry_run, is_confirmed=yes, is_up=is_up, outbox=outbox
        )
        found_and_move(session, founding, options)
        return
    refuse_flags("without --move", "--into", "--dry-run", "--yes")
    from hive.node.home import Home, require_vacant

    settings = parse_settings(assignments, with_options=("name", "agent"))
    check_settings(session, settings, is_up=is_up)
    founding |= {"agent_name": agent, "bootstrap": bootstrap}
    warn_of_foreign_home(session)
    if if_missing:
        from hive.node.identity.provisioning import provisioning
    with provisioning(Home(session.home)) if if_missing else nullcontext(True) as is_new:
        if not is_new:
            _report_existing(session, settings, is_up=is_up, outbox=outbox)
            return
        if if_missing:
            founding |= _names_in_settings(session, is_founding=founder is None)
        # Fail before prompting for a passphrase.
        require_vacant(session.home)
        check_listen(session, listen, bootstrap if founder else (), is_up=is_up)
        if founder is None or federation is None:
            made, passphrase = _found(session, founding)
        else:
            made, passphrase = _first_node(
                session, founding, founder, federation, founder_passphrase_fd
            )
    more = {"created": True, "changed": True} if if_missing else {}
    finish(session, made, passphrase, is_up=is_up, outbox=outbox, settings=settings, **more)


def _found(session: Session, founding: dict[str, Any]) -> tuple[Made, Passphrase | None]:
    from hive.node.home import initialise

    passphrase = keyring_passphrase(session)
    made = initialise(session.home, passphrase=passphrase, **founding)
    if founding["bootstrap"]:
        session.say(
            "Note: this is a new federation, so --bootstrap reaches only nodes that join it. "
            "To enter an existing one, use `hive join` with an invite."
        )
    return made, passphrase


def _first_node(
    session: Session,
    founding: dict[str, Any],
    founder: Path,
    federation: Path,
    founder_passphrase_fd: int | None,
) -> tuple[Made, Passphrase | None]:
    from hive.node.first_node import initialise_member

    from ..federation.ceremonies import read_founded

    read_founded(federation)  # fail, with the file's name, before prompting for a passphrase
    founder_passphrase = session.passphrase(founder, founder_passphrase_fd)
    passphrase = keyring_passphrase(session)
    in_the_file = "org_name", "namespaces", "assertions"
    made = initialise_member(
        session.home,
        founder=founder,
        federation_file=federation,
        founder_passphrase=founder_passphrase,
        passphrase=passphrase,
        **{name: value for name, value in founding.items() if name not in in_the_file},
    )
    if founding["org_name"] != made.org:
        warn_ignored(f"with --founder, whose keyring belongs to {made.org}", "--org")
    return made, passphrase


def _names_in_settings(session: Session, *, is_founding: bool) -> dict[str, str]:
    """The node's and agent's names from settings that were written first, which override flags."""
    from hive.node.home import Home
    from hive.node.identity.provisioning import given_settings

    given = given_settings(Home(session.home))
    if is_founding and given.get("federation"):
        raise ConfigError(
            f"the settings of {session.home} name a federation, but it has no store",
            hint="restore the node, join with `hive up --join INVITE`, or remove that setting",
        )
    overridden = [x for x in ("name", "agent", "listen", "advertise", "bootstrap") if x in given]
    warn_ignored("where the settings have a value", *(f"--{each}" for each in overridden))
    names = {"name": given.get("name"), "agent_name": given.get("agent")}
    return {argument: value for argument, value in names.items() if value}


def _report_existing(session: Session, given: dict[str, Any], *, is_up: bool, outbox: bool) -> None:
    from hive.node import config
    from hive.node.home import Home

    home = Home(session.home)
    if outbox:  # the first run may have been killed before this step
        config.add_missing(home.config_file, {"outbox": True})
    has_changed = save_settings(session, given)
    settings = home.settings()
    found = {"home": str(home.path), "federation": settings.federation, "node": settings.name}
    started = start_node(session, None) if is_up and not session.is_node_running() else {}
    text = f"{home.path} is already the home of {settings.name}."
    changed = has_changed or bool(started)
    session.emit({**found, "created": False, "changed": changed, **started}, text)
