"""`hive upgrade`."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any

import click

from ..common.command import command
from ..common.flags import warn_ignored
from ..common.inputs import NEW_FILE, OLD_FILE, WholeSeconds
from ..common.output import table
from ..common.session import Session

_QUESTION = "Switch on the new formats for good, and refuse older nodes from now on?"


@command("upgrade", example="hive upgrade --dry-run")
@click.argument("charters", type=OLD_FILE, nargs=-1)
@click.option("--dry-run", is_flag=True, help="Only show which nodes are ready.")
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
        warn_ignored("with --dry-run", "--without", "--dir", "--output", "--yes")
        with session.online_client() as client:
            found = client.call("upgrade_status", wait_s=wait_s)
        session.emit(found, _shown(found))
        return
    if output is not None:
        warn_ignored("with --output", "--without", "--wait", "--yes")
        write_charter(session, output, upgrade_charter(session, charters, directories))
        return
    if not yes:
        session.confirm(_QUESTION)
    file = upgrade_charter(session, charters, directories) if charters or directories else None
    charter = file.to_text().decode() if file else ""
    with session.online_client() as client:
        found = client.call("upgrade", charter=charter, without=list(without), wait_s=wait_s)
    session.emit(found, _shown(found))


def _shown(found: Mapping[str, Any]) -> str:
    rows = [(each["org"], each["name"], each["state"].replace("_", " ")) for each in found["nodes"]]
    rows += [(org, "", "no known node") for org in found["orgs_without_known_nodes"]]
    if found["upgraded"]:
        verdict = f"The federation uses the formats of protocol {found['protocol']}."
    elif found["ready"]:
        verdict = "Every node is ready: run `hive upgrade`."
    else:
        verdict = "Not every node is ready."
    return f"{table([('org', 'node', 'state'), *rows])}\n\n{verdict}" if rows else verdict
