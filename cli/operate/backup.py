"""`hive backup`."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import click

from ..common.backups import BACKUP_FD, staging
from ..common.command import command
from ..common.output import entries, joined, size, unbroken
from ..common.session import Session


@command("backup", example="hive backup /backups/hive-monday --encrypt")
@click.argument("directory", type=click.Path(path_type=Path, file_okay=False))
@click.option(
    "--allow-damage", is_flag=True, help="Keep the copy although some entries are damaged."
)
@click.option(
    "--encrypt", is_flag=True, help="Encrypt it with a passphrase; --backup-passphrase-fd does too."
)
@BACKUP_FD
def backup(
    session: Session,
    directory: Path,
    allow_damage: bool = False,
    encrypt: bool = False,
    backup_passphrase_fd: int | None = None,
) -> None:
    """Back up the store to a new directory and verify the copy.

    The node can keep running. The backup includes the settings and import history, but not the
    keys: use `hive keys backup` for those. It names the organisation's namespaces and keys that
    this node lacks, and the nodes that have them.

    An encrypted backup needs room for a temporary copy of the store on the store's volume. It
    cannot be restored without its passphrase.
    """
    if encrypt or backup_passphrase_fd is not None:
        from hive.node import clocks
        from hive.node.home import Home
        from hive.store.backups.backup import encrypt_backup, require_empty

        Home(session.home).settings()  # raises if there is no home
        require_empty(directory)
        passphrase = session.secret(backup_passphrase_fd, "Backup passphrase", is_new=True)
        with staging(session.home) as plain:
            done = _back_up(session, plain, allow_damage)
            encrypt_backup(plain, directory.absolute(), passphrase, clocks.entropy)
        done |= {"path": str(directory.absolute()), "encrypted": True}
    else:
        done = _back_up(session, directory, allow_damage)
    contents = f"{entries(done['deltas'])} ({size(done['bytes'])})"
    state = "verified" if done["verified"] else "damaged"
    state += " and encrypted" if done.get("encrypted") else ""
    lines = [f"Backed up {contents} to {done['path']}. The copy is {state}."]
    lines += [f"Damage: {fault}" for fault in done.get("damage", ())]
    if missing := (done.get("lacks") or {}).get("namespaces"):
        lines.append(f"It lacks these namespaces: {joined(gap['name'] for gap in missing)}.")
    session.emit(done, "\n".join(map(unbroken, lines)))


def _back_up(session: Session, directory: Path, allow_damage: bool) -> dict[str, Any]:
    from hive.node.inventory.files import backing_up_files

    with backing_up_files(session.home, directory):
        return session.call("backup", path=str(directory.absolute()), allow_damage=allow_damage)
