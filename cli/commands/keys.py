"""`hive keys`."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

import click

from hive.custody.folder import is_keyring

from ..command import command, group
from ..inputs import NAMESPACE, NEW_FILE, OLD_FILE
from ..output import outline
from ..session import Session
from ..times import moment

if TYPE_CHECKING:
    from hive.custody.file import FileKeyring

_DIRECTORY = click.option(
    "--dir",
    "directory",
    type=click.Path(path_type=Path, file_okay=False),
    metavar="DIR",
    help="Use this founder's keyring instead of the home's.",
)
_BACKUP_FD = click.option(
    "--backup-passphrase-fd",
    type=click.IntRange(min=0),
    metavar="FD",
    help="Read the backup's passphrase from this file descriptor instead of prompting.",
)
_ONLY = click.option(
    "--only",
    multiple=True,
    metavar="KEY",
    help="Include only this key, e.g. agent-me (repeatable).",
)


@group("keys", example="hive keys rotate node")
def keys() -> None:
    """Rotate, back up and recover the keys of this node or of a founder."""


@command("rotate", example="hive keys rotate scribe")
@click.argument("name")
@click.option(
    "--ssh-key",
    default="",
    metavar="KEY",
    help="For ssh-agent keys: the key to commit to for the following rotation.",
)
def rotate(session: Session, name: str, ssh_key: str) -> None:
    """Replace a key with its pre-committed successor and seal the old generation.

    NAME is `node` or an agent on this node. The issuer must co-sign: if this node does not hold the
    issuer key, it contacts a running node that does.
    """
    done = session.call("rotate", name=name, ssh_key=ssh_key)
    session.emit(done, outline(done))


@command("session", example="hive keys session scribe")
@click.argument("name", type=NAMESPACE)
def session_(session: Session, name: str) -> None:
    """Create a one-hour session key that signs on behalf of an agent.

    The agent's own key signs the session key. For agents whose keys are in an ssh-agent, the node
    does this automatically every half hour.
    """
    made = session.call("agent_session", name=name)
    until = moment(made["not_after_ms"])
    session.emit(made, f"{made['session'][:12]} signs for {name} until {until}")


@command("backup", example="hive keys backup keys.backup --backup-passphrase-fd 3 3<secret")
@click.argument("file", type=NEW_FILE)
@_DIRECTORY
@_ONLY
@_BACKUP_FD
def backup(
    session: Session,
    file: Path,
    directory: Path | None,
    only: tuple[str, ...],
    backup_passphrase_fd: int | None,
) -> None:
    """Back up all keys to one file, encrypted with a separate passphrase.

    Use --only to select keys, for example to run an agent on a second machine.
    """
    keyring = _opened(session, directory)
    secret = session.secret(backup_passphrase_fd, "Backup passphrase", is_new=True)
    names = keyring.backup(file, secret, only=only)
    data = {"file": str(file), "keys": list(names)}
    session.emit(data, f"{file}: {', '.join(names)}")


@command("recover", example="hive keys recover keys.backup --backup-passphrase-fd 3 3<secret")
@click.argument("file", type=OLD_FILE)
@_DIRECTORY
@_ONLY
@_BACKUP_FD
def recover(
    session: Session,
    file: Path,
    directory: Path | None,
    only: tuple[str, ...],
    backup_passphrase_fd: int | None,
) -> None:
    """Recover missing keys from a backup, without overwriting existing ones.

    A keyring is created if needed. If you recover an agent's key on a second machine, that node
    fetches the agent's record from the issuer. A backup stops working after two key rotations, so
    make a new one after each.
    """
    secret = session.secret(backup_passphrase_fd, "Backup passphrase")
    keyring = _opened(session, directory, is_made=True)
    names = keyring.recover(file, secret, only)
    rotations = {} if directory else _rotations_since(session, keyring, names)
    data = {"file": str(file), "recovered": list(names), "rotations_since": rotations}
    session.emit(data, ", ".join(names))
    if not names:
        session.say("All keys in the backup are already present.")
    for name, count in rotations.items():
        session.say(_outlived(name, count))


def _rotations_since(
    session: Session, keyring: FileKeyring, names: Sequence[str]
) -> dict[str, int]:
    """How often each was rotated since the backup, as far as the home's store knows."""
    from hive.node.home import Home
    from hive.node.identity.records import rotations_since

    home = Home(session.home)
    if not home.exists or not home.store.exists() or session.is_node_running():
        return {}
    with home.open_store(home.settings()) as store:
        counts = {name: rotations_since(store, keyring.signer(name).public) for name in names}
    return {name: count for name, count in counts.items() if count}


def _outlived(name: str, count: int) -> str:
    from hive.federation.renewal import ROTATED_AWAY

    if count == 1:
        return (
            f"{name} was rotated after this backup: the recovered key works, but cannot be rotated "
            "again."
        )
    return (
        f"{name} was rotated {count} times after this backup: the recovered key is no longer "
        f"valid. To fix this, {ROTATED_AWAY}."
    )


def _opened(session: Session, directory: Path | None, *, is_made: bool = False) -> FileKeyring:
    from ..keyrings import make, opened

    where = directory or session.home / "keys"
    if is_made and not is_keyring(where):
        return make(session, where)
    return opened(session, where)


for _command in (rotate, session_, backup, recover):
    keys.add_command(_command)
