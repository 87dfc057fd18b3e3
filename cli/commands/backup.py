"""`hive backup`."""

from __future__ import annotations

import shutil
from pathlib import Path

import click

from hive import system
from hive.importers.marks import marks_file

from ..command import command
from ..output import outline
from ..session import Session


@command("backup", example="hive backup /backups/hive-monday")
@click.argument("directory", type=click.Path(path_type=Path, file_okay=False))
@click.option(
    "--allow-damage", is_flag=True, help="Keep the copy although some entries are damaged."
)
def backup(session: Session, directory: Path, allow_damage: bool = False) -> None:
    """Back up the store to a new directory and verify the copy.

    The node can keep running. The backup includes the settings and import history, but not the
    keys: use `hive keys backup` for those.
    """
    marks = marks_file(session.home)
    # Read first, so that the store's copy has every memory that the marks name.
    imported = marks.read_bytes() if system.exists(marks) else b""
    options = {"allow_damage": True} if allow_damage else {}  # unknown to an older node
    done = session.call("backup", path=str(directory.absolute()), **options)
    shutil.copyfile(session.home / "config.toml", directory / "config.toml")
    (directory / marks.name).write_bytes(imported)
    session.emit(done, outline(done))
