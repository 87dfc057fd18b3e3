"""Encrypted backups. Their plain files exist only inside the home, while one command runs."""

from __future__ import annotations

import fcntl
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

import click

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
    """An unused path in the home, removed afterwards. Also removes what a killed command left."""
    path, lock_file = home / STAGING, home / "staging.lock"
    with lock_file.open("a") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            hint = "wait for it to finish"
            raise StateError(
                "another command is using an encrypted backup, or trying one", hint=hint
            ) from None
        for stale in home.glob(f"{STAGING}*"):
            shutil.rmtree(stale)
        try:
            yield path
        finally:
            if path.exists():
                shutil.rmtree(path)


@contextmanager
def plain_backup(session: Session, backup: Path, descriptor: int | None) -> Iterator[Path]:
    """The backup itself, or its decrypted copy if it is encrypted."""
    from hive.store.backups.encrypted_backup import is_encrypted

    if not is_encrypted(backup):
        warn_ignored("because the backup is not encrypted", "--backup-passphrase-fd")
        yield backup
        return
    with decrypted(session, backup, session.secret(descriptor, "Backup passphrase")) as plain:
        yield plain


@contextmanager
def decrypted(session: Session, backup: Path, passphrase: bytes) -> Iterator[Path]:
    """A temporary copy of an encrypted backup, inside the home."""
    from hive.store.backups.encrypted_backup import ENCRYPTED_FILE, decrypt

    with staging(session.home) as plain:
        plain.mkdir(mode=0o700)
        try:
            decrypt(backup / ENCRYPTED_FILE, plain, passphrase)
        except OSError as error:
            raise StoreError(
                f"{backup} cannot be decrypted into {session.home}: {error.strerror}",
                hint="the home needs room for two copies of the store; nothing was changed",
            ) from None
        yield plain
