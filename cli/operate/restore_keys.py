"""`hive restore --keys`: recovers the keys, and takes the remaining steps for a lone machine."""

from __future__ import annotations

from itertools import count
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import click

from hive.errors import HiveError, StateError

from ..common.session import Session

if TYPE_CHECKING:
    from hive.custody.file import FileKeyring
    from hive.trust.records import NodeRecord

_QUESTION: Final = (
    "The backup lacks what you revoked or forgot after it was made. Does it have every revocation?"
)


class KeyBackup:
    """An opened key backup. The constructor raises a `HiveError` for a wrong passphrase."""

    def __init__(self, session: Session, file: Path, descriptor: int | None) -> None:
        from hive.custody.file import read_backup

        self._session = session
        self._file = file
        self._secret = session.secret(descriptor, "Passphrase of the key backup")
        self._keys = {series.name: series for series in read_backup(file, self._secret)}

    def require_match(self, backup: Path) -> None:
        """Raises `StateError` unless the data backup knows the node whose keys these are."""
        from hive.custody.signer import key_of
        from hive.node.home import NODE
        from hive.node.identity.records import knows_node_key
        from hive.store.backups.backup import blaming_backup, opened_backup

        series = self._keys.get(NODE)
        seeds = [key for key in series.keys if isinstance(key, bytes)] if series else []
        keys = [key_of(self._keys[NODE].algorithm, seed).public for seed in seeds]
        with blaming_backup(), opened_backup(backup) as store:
            if not any(knows_node_key(store, key) for key in keys):
                raise StateError(
                    f"{self._file} has no key of a node that the backup knows",
                    hint="give the key backup that was made with it. Without one, run `hive "
                    "init`, and then `hive import` with the backup",
                )

    def recover(self, home: Path) -> None:
        """Adds the keys that the home lacks. Those that it has may be newer, and stay."""
        from hive.custody.backup_record import record_backup
        from hive.custody.folder import is_keyring
        from hive.node.git_ignore import hide_from_git

        from ..common.keyrings import make, opened

        folder = home / "keys"
        keyring = (opened if is_keyring(folder) else make)(self._session, folder)
        hide_from_git(home)
        if missing := [name for name in self._keys if name not in keyring.names()]:
            record_backup(folder, keyring, keyring.recover(self._file, self._secret, missing))

    def recover_temporarily(self, scratch: Path) -> None:
        """Recovers the keys into a folder that a dry run deletes, without asking for anything."""
        from hive.custody.file import create_keyring
        from hive.custody.passphrase import make_unlock_file
        from hive.node.clocks import entropy

        folder = scratch / "keys"
        folder.mkdir(mode=0o700)
        keyring = create_keyring(folder, make_unlock_file(folder, entropy), entropy)
        keyring.recover(self._file, self._secret)

    def save_successor(self, keyring: FileKeyring, default_key: str) -> Path:
        """Backs up a keyring beside this file, with the same passphrase. Raises a `HiveError`."""
        from hive.custody.backup_record import in_backup_order, record_backup

        names = (self._file.with_stem(f"{self._file.stem}-{number}") for number in count(2))
        file = next(name for name in names if not name.exists())
        wanted = in_backup_order(keyring.names(), default_key)
        saved = keyring.backup(file, self._secret, only=wanted)
        record_backup(self._session.home / "keys", keyring, saved)
        return file


def require_no_question(backup: Path) -> None:
    """Raises `StateError` if the restore would have to ask for a confirmation."""
    if _lone_node(backup):
        raise StateError(
            "you must confirm that the backup has every revocation, but there is no terminal",
            hint="pass `--yes` to confirm. Otherwise run `hive keys recover` and then `hive "
            "restore` without --keys, and follow `hive doctor`",
        )


def finish_lone_machine(
    session: Session, key_backup: KeyBackup, *, is_confirmed: bool
) -> dict[str, Any]:
    """Takes the steps that need no other node. Returns the fields for the command's result.

    A node with peers is left as it is: they confirm its revocations, and can have its later writes.
    """
    from hive.node.home import AGENT_PREFIX, Home
    from hive.node.presentation.labels import full_label

    from ..common.keyrings import opened

    home = Home(session.home)
    if not (former := _lone_node(home.store)):
        session.say("The federation has other nodes. Next: `hive up`, and follow `hive doctor`.")
        return {}
    label = full_label(former.name, former.inception)
    with session.client() as client:
        is_in_doubt = client.call("confirm_revocations", dry_run=True)["was_unconfirmed"]
        if is_confirmed or not is_in_doubt or click.confirm(_QUESTION, err=True):
            client.call("confirm_revocations")
        else:
            session.say("Repeat them, and then run `hive confirm-revocations`.")
        client.call("retire", name=label, accept_losses=True)
    result: dict[str, Any] = {"retired": label}
    try:
        default_key = AGENT_PREFIX + home.settings().agent
        file = key_backup.save_successor(opened(session, home.keys), default_key)
    except HiveError as error:
        session.say(f"The node has a new key, so run `hive keys backup FILE` ({error}).")
        return result
    session.say(f"The node has a new key, so {file} is the key backup for your next backups.")
    return result | {"key_backup": str(file)}


def _lone_node(store: Path) -> NodeRecord | None:
    from hive.node.identity.lone_node import lone_node
    from hive.store.backups.backup import opened_backup

    with opened_backup(store) as reader:
        return lone_node(reader)
