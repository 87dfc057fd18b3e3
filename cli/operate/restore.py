"""`hive restore`."""

from __future__ import annotations

import shutil
from contextlib import ExitStack
from dataclasses import replace
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING

import click

from hive.custody.folder import is_keyring
from hive.errors import HiveError, StateError

from ..common.backups import BACKUP_FD, plain_backup, staging
from ..common.command import command
from ..common.flags import warn_ignored
from ..common.output import entries, size, table, unbroken
from ..common.partial_writes import rolled_back
from ..common.session import Session
from .restore_keys import KeyBackup, finish_lone_machine, require_no_question

if TYPE_CHECKING:
    from hive.store.lmdb.store import LmdbStore


@command("restore", example="hive restore /backups/hive-monday")
@click.argument("directory", type=click.Path(path_type=Path, file_okay=False, exists=True))
@click.option("--allow-damage", is_flag=True, help="Accept a backup with damaged entries.")
@click.option(
    "--dry-run", is_flag=True, help="Only try the backup: change nothing, and contact no node."
)
@click.option(
    "--keys",
    type=click.Path(path_type=Path, dir_okay=False, exists=True),
    metavar="FILE",
    help="Also recover the keys from this key backup, and finish the restore of a lone machine.",
)
@click.option(
    "-y", "--yes", is_flag=True, help="With --keys: confirm that nothing was revoked since."
)
@BACKUP_FD
def restore(
    session: Session,
    directory: Path,
    allow_damage: bool = False,
    backup_passphrase_fd: int | None = None,
    dry_run: bool = False,
    keys: Path | None = None,
    yes: bool = False,
) -> None:
    """Replace this home's store with a verified backup.

    The node must be stopped. The existing store is moved aside. If it is still readable, the
    forgets, revocations and policies since the backup are preserved: each log is kept up to its
    last forget. The node gets a new identity for its logs before it writes again. An encrypted
    backup needs its passphrase.

    In an empty home the settings are restored too, and --keys recovers the keys. If the lost node
    was the federation's only one, --keys also asks you to confirm the revocations, retires the
    former identity, and writes a new key backup beside FILE, with the same passphrase. Without a
    key backup, use `hive init` and `hive import BACKUP` instead.

    A restored node joins the federation when it starts, so test backups with --dry-run. That
    restores into a temporary folder beside the store, and opens it with the home's keys.
    """
    from hive.importers.local_history import request_recheck
    from hive.node.inventory.restoring import restore_files, stage_backup, swap_in_staged
    from hive.node.migrations import migrate_files
    from hive.store.import_log import ImportLog

    if not keys:
        warn_ignored("without --keys", "--yes")
    if session.is_node_running():
        hint = "stop it first: `hive down`"
        hint += "; or try the backup in an empty --home, with --keys" if dry_run else ""
        raise StateError("the node is running", hint=hint)
    key_backup = KeyBackup(session, keys, backup_passphrase_fd) if keys else None
    if dry_run:
        _try_backup(session, directory, allow_damage, backup_passphrase_fd, key_backup)
        return
    home = session.home
    with ExitStack() as stack:
        with rolled_back(home):
            home.mkdir(mode=0o700, parents=True, exist_ok=True)
            plain = stack.enter_context(plain_backup(session, directory, backup_passphrase_fd))
            if key_backup:
                key_backup.require_match(plain)
                if not (yes or session.can_ask):
                    require_no_question(plain)
            compare = partial(_allow_reimport, home, plain)
            contents = stage_backup(
                home, plain, session.say, allow_damage=allow_damage, compare=compare
            )
            if key_backup:
                key_backup.recover(home)
        old = swap_in_staged(home)
        has_history = ImportLog(home).path.exists()
        restore_files(plain, home)
        migrate_files(home)
        if not has_history:
            request_recheck(home)
    if old:
        session.say(f"The previous store was moved to {old}.")
    data = {"home": str(home), "deltas": contents.delta_count, "bytes": contents.file_bytes}
    if warnings := _key_warnings(session):
        data["warnings"] = warnings
    if key_backup:
        data |= finish_lone_machine(session, key_backup, is_confirmed=yes)
    restored = f"{entries(contents.delta_count)} ({size(contents.file_bytes)})"
    session.emit(data, unbroken(f"Restored {restored} to {home}."))
    if not is_keyring(home / "keys"):
        session.say(
            "This home has no keys yet. Next: `hive keys recover KEY_BACKUP`. Without a key "
            f"backup, delete {home}, then run `hive init` and `hive import {directory}`."
        )


def _key_warnings(session: Session) -> list[str]:
    """Names the keys that the restored records have outdated. The node gets a new key anyway."""
    from hive.node.home import NODE, Home
    from hive.node.identity.recovered_keys import rotation_warnings, rotations_since_backup
    from hive.store.backups.backup import opened_backup

    home = Home(session.home)
    if not (home.exists and is_keyring(home.keys)):  # `hive keys recover` reports them
        return []
    try:
        keyring = home.open_keyring(session.passphrase(home.keys))
        with opened_backup(home.store) as store:
            names = [name for name in keyring.names() if name != NODE]
            return rotation_warnings(rotations_since_backup(store, keyring, names))
    except HiveError as error:
        return [f"the keys were not compared with the backup: {error}"]


def _try_backup(
    session: Session,
    backup: Path,
    allow_damage: bool,
    descriptor: int | None,
    key_backup: KeyBackup | None,
) -> None:
    from hive.node.backup_trial import try_backup
    from hive.node.home import Home

    home = Home(session.home)
    # With another `home`, the session also prompts for the keyring of a running node.
    passphrase = replace(session, home=home.keys).passphrase(home.keys)
    with ExitStack() as stack:
        if not (home.path.exists() and any(home.path.iterdir())):  # it must stay empty
            parent = next(path for path in (home.path, *home.path.parents) if path.exists())
            folder = stack.enter_context(TemporaryDirectory(prefix="hive-trial-", dir=parent))
            session = replace(session, home=Path(folder))
        plain = stack.enter_context(plain_backup(session, backup, descriptor))
        scratch = stack.enter_context(staging(session.home)) if plain == backup else plain / "trial"
        scratch.mkdir(mode=0o700)
        if key_backup:
            key_backup.require_match(plain)
            key_backup.recover_temporarily(scratch)
            passphrase = None
        elif is_keyring(home.keys):
            shutil.copytree(home.keys, Home(scratch).keys)
        found = try_backup(plain, home, Home(scratch), passphrase, allow_damage=allow_damage)
    state = "is intact" if found["verified"] else "is damaged"
    keys = "No keys were checked."
    if found["keys_checked"]:
        keys = "It opens with those keys." if key_backup else "It opens with this home's keys."
    verdict = f"The backup {state}, and has {entries(found['deltas'])} ({size(found['bytes'])})."
    counts = table((f"  {name}", f"{count:,}") for name, count in found["namespaces"].items())
    lines = (f"{verdict} {keys}", counts, "Nothing was changed.")
    session.emit(found, "\n".join(filter(None, lines)))


def _allow_reimport(home: Path, backup: Path, newer: LmdbStore | None, fresh: Path) -> None:
    """Lets memories that the backup lacks be imported again, except those that the replaced store
    has forgotten."""
    from hive.importers.earlier import Marks, allow_reimport, marks_file
    from hive.node.migrations import migrate_files
    from hive.store.import_log import ImportLog
    from hive.store.lmdb.store import LmdbStore

    migrate_files(home)
    log = ImportLog(home)
    if not (marks_file(home).exists() or log.path.exists()):
        return
    copy = backup / marks_file(home).name
    with Marks(marks_file(home)) as marks, LmdbStore(fresh) as restored:
        allow_reimport(marks, newer, restored, copy.read_bytes() if copy.exists() else b"", log)
