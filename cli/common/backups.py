"""Encrypted backups. Their plain files exist only beside the store, while one command runs."""

from __future__ import annotations

import fcntl
import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

import click

from hive import files
from hive.errors import StateError, StoreError

from .flags import warn_ignored
from .session import Session

STAGING: Final = "store.staging"
BACKUP_FD = click.option(
    "--backup-passphrase-fd",
    type=click.IntRange(min=0),
    metavar="FD",
    help="Read the backup's passphrase from this file descriptor instead of prompting.",
)


@contextmanager
def staging(home: Path) -> Iterator[Path]:
    """An unused path, removed afterwards. Also removes what a killed command left.

    It is on the store's volume, which may be the only encrypted one, unless that is read-only.
    """
    from hive.store.lmdb.folder import left_stores
    from hive.store.lmdb.store import beside_data

    store, lock_file = home / "store", home / "staging.lock"
    path = beside_data(store, STAGING)
    if not os.access(path.parent, os.W_OK):
        path = home / STAGING
    is_new = not lock_file.exists()
    with lock_file.open("a") as lock:
        if is_new:
            files.inherit_owner(lock_file)
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            hint = "wait for it to finish"
            raise StateError(
                "another command is using an encrypted backup, or trying one", hint=hint
            ) from None
        for stale in left_stores(store, STAGING):
            if os.access(stale.parent, os.W_OK):
                files.remove(stale)
        with files.staging(path):
            yield path


@contextmanager
def plain_backup(session: Session, backup: Path, descriptor: int | None) -> Iterator[Path]:
    """The backup itself, or its decrypted copy if it is encrypted."""
    from hive.store.backups.encrypted_backup import is_encrypted

    if not is_encrypted(backup):
        if not session.has_read_secret(descriptor):
            warn_ignored("because the backup is not encrypted", "--backup-passphrase-fd")
        yield backup
        return
    with decrypted(session, backup, session.secret(descriptor, "Backup passphrase")) as plain:
        yield plain


@contextmanager
def decrypted(session: Session, backup: Path, passphrase: bytes) -> Iterator[Path]:
    """A temporary, plain copy of an encrypted backup."""
    from hive.store.backups.encrypted_backup import ENCRYPTED_FILE, decrypt

    with staging(session.home) as plain:
        plain.mkdir(mode=0o700)
        try:
            decrypt(backup / ENCRYPTED_FILE, plain, passphrase)
        except OSError as error:
            raise StoreError(
                f"{backup} cannot be decrypted into {plain.parent}: {error.strerror}",
                hint="that volume needs room for two copies of the store; nothing was changed",
            ) from None
        yield plain
