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
    help="A founder's keyring instead of the home's.",
)
_BACKUP_FD = click.option(
    "--backup-passphrase-fd",
    type=click.IntRange(min=0),
    metavar="FD",
    help="Read the backup's own passphrase from this descriptor; a prompt otherwise.",
)
_ONLY = click.option(
    "--only", multiple=True, metavar="KEY", help="Only this key, e.g. agent-me; repeat for more."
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
    help="Where the keys lie in an ssh-agent: the one that is to follow the next.",
)
def rotate(session: Session, name: str, ssh_key: str) -> None:
    """Rotate a key: the committed successor takes over and the old generation is sealed.

    NAME is `node` or an agent of this node. The issuer signs too: here where its key is, else a
    running node of the organisation that has it is asked.
    """
    done = session.call("rotate", name=name, ssh_key=ssh_key)
    session.emit(done, outline(done))


@command("session", example="hive keys session scribe")
@click.argument("name", type=NAMESPACE)
def session_(session: Session, name: str) -> None:
    """Make a software key that stands in for an agent's own for an hour, and sign it by that one.

    A node does this by itself for agents whose keys lie in an ssh-agent, at half the hour.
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
    """Back up all keys into one file, sealed with a passphrase of its own.

    With --only a file for one purpose, such as an agent that is to write on a second machine.
    """
    keyring = _opened(session, directory)
    secret = session.secret(backup_passphrase_fd, "Passphrase of the backup", is_new=True)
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
    """Recover the keys of a backup that are absent here; none is overwritten.

    Where there is no keyring, one is made. An agent's key recovered on a second machine is taken
    up by its node, which asks the issuer's for the agent's record. A backup serves until the second
    rotation after it: make one after each.
    """
    secret = session.secret(backup_passphrase_fd, "Passphrase of the backup")
    keyring = _opened(session, directory, is_made=True)
    names = keyring.recover(file, secret, only)
    rotations = {} if directory else _rotations_since(session, keyring, names)
    data = {"file": str(file), "recovered": list(names), "rotations_since": rotations}
    session.emit(data, ", ".join(names))
    if not names:
        session.say("All of its keys are here already.")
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
        return f"{name} was rotated since this backup: it serves, and cannot be rotated again."
    return (
        f"{name} was rotated {count} times since this backup: its key was ended, and signs nothing "
        f"any more. What to do: {ROTATED_AWAY}."
    )


def _opened(session: Session, directory: Path | None, *, is_made: bool = False) -> FileKeyring:
    from ..keyrings import make, opened

    where = directory or session.home / "keys"
    if is_made and not is_keyring(where):
        return make(session, where)
    return opened(session, where)


for _command in (rotate, session_, backup, recover):
    keys.add_command(_command)
