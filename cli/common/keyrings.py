"""Keyrings opened without a node: a founder's, or a home's for backup and recovery."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

from hive.custody.file import FileKeyring, create_keyring
from hive.custody.folder import is_keyring
from hive.custody.passphrase import from_unlock_file, make_unlock_file
from hive.custody.signer import MissingKey, MissingPassphrase
from hive.node import clocks

from .session import Session


def opened(session: Session, directory: Path, descriptor: int | None = None) -> FileKeyring:
    """Opens a keyring with the passphrase from `descriptor` or the session's other sources."""
    # Override `home`, because the session skips the prompt for the keyring of a running node.
    given = replace(session, home=directory).passphrase(directory, descriptor) or from_unlock_file(
        directory
    )
    if given is None:
        if not is_keyring(directory):
            raise MissingKey(
                f"{directory} is not a keyring", hint="check that this is the right directory"
            )
        raise MissingPassphrase(
            f"the keyring in {directory} needs its passphrase",
            hint="enter it at the prompt, or set HIVE_PASSPHRASE_FD to an open file descriptor",
        )
    return FileKeyring(directory, given, clocks.entropy)


def make(session: Session, directory: Path) -> FileKeyring:
    """A new keyring in a private folder."""
    directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    given = session.new_passphrase() or make_unlock_file(directory, clocks.entropy)
    return create_keyring(directory, given, clocks.entropy)
