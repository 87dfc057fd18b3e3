"""`hive upgrade`."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from hive.errors import HiveError

from ..common.builds import is_unknown_to_node
from ..common.command import command
from ..common.flags import warn_ignored
from ..common.inputs import NEW_FILE, OLD_FILE, WholeSeconds
from ..common.output import table
from ..common.session import Session

if TYPE_CHECKING:
    from hive.client.client import Client

_QUESTION = "Switch on the new formats for good, and refuse older nodes from now on?"


@command("upgrade", example="hive upgrade --dry-run")
@click.argument("charters", type=OLD_FILE, nargs=-1)
@click.option("--dry-run", is_flag=True, help="Only check, and show the nodes.")
@click.option(
    "--without",
    metavar="NODE",
    multiple=True,
    help="Go on although this node (ORG/NAME) or organisation does not answer (repeatable).",
)
@click.option(
    "--wait",
    "wait_s",
    type=WholeSeconds(1, 600),
    default=10,
    show_default=True,
    metavar="SECONDS",
    help="How long to wait for the other nodes to answer.",
)
@click.option(
    "--dir",
    "directories",
    type=click.Path(path_type=Path, file_okay=False, exists=True),
    multiple=True,
    help="Sign with the root key in this founder's keyring (repeatable).",
)
@click.option("-o", "--output", type=NEW_FILE, help="Only write the charter to a file.")
@click.option("-y", "--yes", is_flag=True, help="Do not ask for confirmation.")
def upgrade(
    session: Session,
    charters: tuple[Path, ...],
    dry_run: bool,
    without: tuple[str, ...],
    wait_s: int,
    directories: tuple[Path, ...],
    output: Path | None,
    yes: bool,
) -> None:
    """Switch the whole federation to the formats of this release.

    Install the release on every node first. The command refuses while a node runs an older one or
    does not answer. Without a governance log, the root's holders must agree: give their `--dir`,
    or write the charter with `-o`, have each run `hive governance sign`, and pass the signed
    CHARTERS.
    """
    from .charters import upgrade_charter, write_charter

    if dry_run:
        warn_ignored("with --dry-run", "--output", "--yes")
    elif output is not None:
        warn_ignored("with --output", "--without", "--wait", "--yes")
        write_charter(session, output, upgrade_charter(session, charters, directories))
        return
    elif not yes:
        session.confirm(_QUESTION)
    file = upgrade_charter(session, charters, directories) if charters or directories else None
    charter = file.to_text().decode() if file else ""
    terms = {"charter": charter, "without": list(without), "wait_s": wait_s}
    with session.online_client() as client:
        if dry_run:
            _preview(session, client, terms)
            return
        found = client.call("upgrade", **terms)
    session.emit(found, _shown(found))


def _preview(session: Session, client: Client, terms: Mapping[str, Any]) -> None:
    """Shows the nodes, and fails like the upgrade. A node that is not ready yet is no failure."""
    found = client.call("upgrade_status", wait_s=terms["wait_s"])
    if found["upgraded"] or not (found["ready"] or terms["without"]):
        session.emit(found, _shown(found))
        return
    try:
        client.call("upgrade", dry_run=True, **terms)
    except HiveError as error:
        if not is_unknown_to_node(error):
            session.emit(found, _shown(found, "The upgrade would be refused."))
            raise
        session.say("warning: the node runs an earlier release, so only the nodes were checked")
        session.emit(found, _shown(found))
        return
    verdict = "" if found["ready"] else "Every other node is ready: repeat this without --dry-run."
    session.emit(found, _shown(found, verdict))


def _shown(found: Mapping[str, Any], verdict: str = "") -> str:
    rows = [(each["org"], each["name"], each["state"].replace("_", " ")) for each in found["nodes"]]
    rows += [(org, "", "no known node") for org in found["orgs_without_known_nodes"]]
    verdict = verdict or _verdict(found)
    return f"{table([('org', 'node', 'state'), *rows])}\n\n{verdict}" if rows else verdict


def _verdict(found: Mapping[str, Any]) -> str:
    if found["upgraded"]:
        return f"The federation uses the formats of protocol {found['protocol']}."
    if found["ready"]:
        return "Every node is ready: run `hive upgrade`."
    return "Not every node is ready."
