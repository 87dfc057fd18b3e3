"""`hive keys`."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Final

import click

from hive.custody.folder import is_keyring
from hive.errors import HiveError, StateError, StoreError
from hive.node.git_ignore import hide_from_git
from hive.node.ownership import require_owner

from ..common.backups import BACKUP_FD
from ..common.command import command, group
from ..common.custody import CUSTODY, call_with_custody, pass_secrets
from ..common.flags import warn_ignored
from ..common.inputs import NAMESPACE, NEW_FILE, OLD_FILE
from ..common.output import table
from ..common.partial_writes import rolled_back
from ..common.session import Session
from ..common.times import moment

if TYPE_CHECKING:
    from hive.custody.file import FileKeyring
    from hive.custody.keyfile import KeySeries

SURVEY_WAIT_S: Final = 60

_DIRECTORY = click.option(
    "--dir",
    "directory",
    type=click.Path(path_type=Path, file_okay=False),
    metavar="DIR",
    help="Use this founder's keyring instead of the home's.",
)
_ONLY = click.option(
    "--only",
    multiple=True,
    metavar="KEY",
    help="Include only this key, e.g. agent-me (repeatable).",
)


@group("keys", example="hive keys rotate node")
def keys() -> None:
    """List, unlock, rotate, back up and recover the keys of this node or of a founder."""


@command("list", example="hive keys list")
@_DIRECTORY
def list_(session: Session, directory: Path | None) -> None:
    """List the current, next and staged keys, and where each is."""
    found = {"keys": _opened(session, directory).describe()} if directory else session.call("keys")
    columns = ("name", "role", "algorithm", "custody_class", "label", "uri")
    rows = [tuple(key[name] for name in columns) for key in found["keys"]]
    session.emit(found, table([("key", "role", "algorithm", "kept in", "label", "device"), *rows]))


@command("unlock", example="hive keys unlock")
@click.argument("uri", required=False)
def unlock(session: Session, uri: str | None) -> None:
    """Give the running node the PIN or token of a device, by default of each locked one.

    The secret comes from the prompt or from the file descriptor in HIVE_PIN_FD. It is tried once,
    and the node keeps it in memory.
    """
    devices = session.call_node("keys")["devices"]
    wanted = [uri] if uri else [each["uri"] for each in devices if each["state"] == "locked"]
    with session.client() as client:
        unlocked = pass_secrets(client, wanted)
    if wanted and not unlocked:
        raise click.UsageError("enter the secret at the prompt, or set HIVE_PIN_FD")
    session.emit({"unlocked": unlocked}, "\n".join(unlocked) or "No device is locked.")


@command(
    "relocate", example="hive keys relocate vault://a.example/transit vault://b.example/transit"
)
@click.argument("old")
@click.argument("new")
@_DIRECTORY
def relocate(session: Session, old: str, new: str, directory: Path | None) -> None:
    """Change the stored URI of keys, after a module, server or PIN file has moved.

    Each key must sign at the NEW URI first. Stop the node before you run this.
    """
    if directory is None and session.is_node_running():
        raise StateError("the node is running", hint="stop it first with `hive down`")
    names = _opened(session, directory).relocate(old, new)
    if not names:
        raise StateError("no key has the old URI", hint="copy it from `hive keys list`")
    session.emit({"relocated": names}, ", ".join(names))


@command("rotate", example="hive keys rotate scribe")
@click.argument("name")
@click.option(
    "--ssh-key",
    default="",
    metavar="KEY",
    help="For ssh-agent keys: the key to commit to for the following rotation.",
)
@CUSTODY
def rotate(session: Session, name: str, ssh_key: str, custody: str = "") -> None:
    """Replace a key with its pre-committed successor and seal the old generation.

    NAME is `node` or an agent on this node. The issuer must co-sign: if this node does not hold the
    issuer key, it contacts a running node that does. With --custody, an agent's key moves there.
    """
    done = call_with_custody(session, "rotate", custody, name=name, ssh_key=ssh_key)
    old = "is no longer valid" if done["is_old_key_ended"] else "is still valid"
    session.emit(done, f"Rotated the key of {done['name']}. The old key {old}.")


@command("session", example="hive keys session scribe")
@click.argument("name", type=NAMESPACE)
def session_(session: Session, name: str) -> None:
    """Create a one-hour session key that signs on behalf of an agent.

    The agent's own key signs the session key. For agents whose keys are in a device or in
    ssh-agent, the node does this automatically every half hour.
    """
    made = session.call("agent_session", name=name)
    until = moment(made["not_after_ms"])
    session.emit(made, f"{made['session'][:12]} signs for {name} until {until}")


@command("backup", example="hive keys backup keys.backup --backup-passphrase-fd 3 3<secret")
@click.argument("file", type=NEW_FILE)
@_DIRECTORY
@_ONLY
@BACKUP_FD
def backup(
    session: Session,
    file: Path,
    directory: Path | None,
    only: tuple[str, ...],
    backup_passphrase_fd: int | None,
) -> None:
    """Back up all keys to one file, encrypted with a separate passphrase.

    The key `seeds` covers all agents with derived keys, including those issued later. Use --only to
    select keys, for example to run an agent on a second machine.
    """
    from hive.custody.backup_record import in_backup_order

    keyring = _opened(session, directory)
    secret = session.secret(backup_passphrase_fd, "Backup passphrase", is_new=True)
    wanted = only or in_backup_order(keyring.names(), "" if directory else _default_key(session))
    in_order = keyring.backup(file, secret, only=wanted, derived=_derived(session, keyring, only))
    names = in_order if only else sorted(in_order)
    data: dict[str, object] = {"file": str(file), "keys": list(names)}
    _record_backup(session, directory, keyring, in_order)
    if not (directory or only) and (warnings := _missing_key_warnings(session, names)):
        data["warnings"] = warnings
    session.emit(data, f"{file}: {', '.join(names)}")
    if outside := sorted({k["name"] for k in keyring.describe() if k["uri"]} & set(names)):
        session.say(
            f"The backup holds only references to the device keys of {', '.join(outside)}. "
            "Back up the device with its own tools."
        )


def _default_key(session: Session) -> str:
    """The name of the default agent's key. Damaged settings must not prevent a key backup."""
    from hive.node.home import AGENT_PREFIX, Home

    try:
        return AGENT_PREFIX + Home(session.home).settings().agent
    except HiveError:
        return ""


def _record_backup(
    session: Session, directory: Path | None, keyring: FileKeyring, names: Sequence[str]
) -> None:
    from hive.custody.backup_record import record_backup

    try:
        record_backup(directory or session.home / "keys", keyring, names)
    except StoreError as error:
        session.warn({"warnings": [f"`hive doctor` will not know of this key backup: {error}"]})


def _missing_key_warnings(session: Session, names: Sequence[str]) -> list[str]:
    """Only a running node can ask the others. Opening a restored store would change its keys."""
    from hive.node.home import ISSUER, ORG

    if session.is_node_running():
        try:
            found = session.call_node("keys", SURVEY_WAIT_S, with_missing=True)
        except HiveError as error:
            return [f"cannot tell which keys this backup lacks: {error}"]
        return list(found.get("warnings", ()))
    if missing := ", ".join(name for name in (ORG, ISSUER) if name not in names):
        return [f"this backup lacks these keys: {missing}. Start the node to see who has them"]
    return []


def _derived(session: Session, keyring: FileKeyring, names: Sequence[str]) -> list[KeySeries]:
    """The derived agent keys among these names, without the seeds that they come from."""
    from hive.custody.keyfile import KeySeries
    from hive.node.home import AGENT_PREFIX
    from hive.trust.crypto.keys import ED25519

    derived, found = keyring.derived(), []
    for key in [each for each in names if derived and each not in keyring.names()]:
        name = key.removeprefix(AGENT_PREFIX)
        for agent in session.call("agents", prefix=name, limit=1)["agents"]:
            digests = [bytes.fromhex(each) for each in agent["key_digests"]]
            secrets = derived.secrets(name, agent["generation"], digests)
            if key == AGENT_PREFIX + agent["name"] and len(secrets) == len(digests):
                found.append(KeySeries.of(key, ED25519, secrets))
    return found


@command("reseed", example="hive keys reseed")
def reseed(session: Session) -> None:
    """Derive new agent keys from a new seed, after the keyring may have been stolen.

    An existing agent moves to the new seed when its key is rotated twice.
    """
    done = session.call("keys_reseed")
    session.emit(done, "New agent keys now come from a new seed.")
    session.say("Make a new key backup: `hive keys backup FILE`.")


@command("recover", example="hive keys recover keys.backup --backup-passphrase-fd 3 3<secret")
@click.argument("file", type=OLD_FILE)
@_DIRECTORY
@_ONLY
@BACKUP_FD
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
    from hive.node.identity.recovered_keys import rotation_warnings

    secret = session.secret(backup_passphrase_fd, "Backup passphrase")
    with rolled_back(directory or session.home / "keys"):
        keyring = _opened(session, directory, is_made=True)
        in_order = keyring.recover(file, secret, only)
    names = in_order if only else sorted(in_order)
    if not directory:
        hide_from_git(session.home)
    _record_backup(session, directory, keyring, in_order)
    rotations = {} if directory else _rotations_since(session, keyring, names)
    data = {"file": str(file), "recovered": list(names), "rotations_since": rotations}
    session.emit(data, ", ".join(names))
    if not names:
        session.say("All keys in the backup are already present.")
    session.warn({"warnings": rotation_warnings(rotations)})


def _rotations_since(
    session: Session, keyring: FileKeyring, names: Sequence[str]
) -> dict[str, int]:
    """How often each key was rotated since the backup, according to the home's store.

    If the home has no store yet, `hive restore` and `hive repair` report that instead.
    """
    from hive.node.home import Home
    from hive.node.identity.recovered_keys import rotations_since_backup

    home = Home(session.home)
    if not (names and home.exists and home.store.exists()):
        return {}
    if session.is_node_running():
        found = session.call_node("keys").get("rotations_since", {})
        return {name: count for name, count in found.items() if name in names}
    with home.open_store(home.settings()) as store:
        return rotations_since_backup(store, keyring, names)


def _opened(session: Session, directory: Path | None, *, is_made: bool = False) -> FileKeyring:
    from ..common.keyrings import make, opened

    if directory:
        warn_ignored("with --dir", "--home")
    where = directory or session.home / "keys"
    if not directory:
        require_owner(session.home)
    if is_made and not is_keyring(where):
        return make(session, where)
    return opened(session, where)


for _command in (list_, unlock, relocate, rotate, session_, backup, reseed, recover):
    keys.add_command(_command)
