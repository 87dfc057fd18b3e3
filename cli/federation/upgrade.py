"""`hive upgrade`."""

from __future__ import annotations

from pathlib import Path

import click

from ..common.command import command
from ..common.inputs import NEW_FILE, OLD_FILE, WholeSeconds
from ..common.session import Session


@command("upgrade", example="hive upgrade")
@click.argument("charters", type=OLD_FILE, nargs=-1)
@click.option("--dry-run", is_flag=True, help="Do not write --output.")
@click.option("--without", metavar="NODE", multiple=True, expose_value=False, help="Has no effect.")
@click.option(
    "--wait",
    "wait_s",
    type=WholeSeconds(1, 600),
    default=10,
    show_default=True,
    metavar="SECONDS",
    help="How long to wait for a governance log that is switching.",
)
@click.option(
    "--dir",
    "directories",
    type=click.Path(path_type=Path, file_okay=False, exists=True),
    multiple=True,
    help="With --output: sign with the root key in this founder's keyring (repeatable).",
)
@click.option(
    "-o",
    "--output",
    type=NEW_FILE,
    help="Only write a charter file, although the switch needs none.",
)
@click.option("-y", "--yes", is_flag=True, expose_value=False, help="Has no effect.")
def upgrade(
    session: Session,
    charters: tuple[Path, ...],
    dry_run: bool,
    wait_s: int,
    directories: tuple[Path, ...],
    output: Path | None,
) -> None:
    """Report whether the federation is on the current formats.

    A federation switches to them by itself, so this changes nothing and needs no CHARTERS. It fails
    while a governance log has not switched, and says what the log waits for.
    """
    if output is not None and not dry_run:
        from .charters import upgrade_charter, write_charter

        write_charter(session, output, upgrade_charter(session, charters, directories))
        return
    with session.online_client() as client:
        found = client.call("upgrade", wait_s=wait_s)
    session.emit(found, f"The federation uses the formats of protocol {found['protocol']}.")
