"""`hive repair`."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import click

from hive.errors import DamagedMetadata, StateError, StoreError

from ..common.backups import BACKUP_FD, plain_backup
from ..common.command import command
from ..common.flags import warn_ignored
from ..common.inputs import ADDRESS, SEED, WholeSeconds
from ..common.output import counted, entries, unbroken
from ..common.session import Session

if TYPE_CHECKING:
    from hive.node.home import Home
    from hive.node.identity.rebuild import Loss, Rebuilder

REBUILD_COUNT_MAX: Final = 8
"""Each start can reveal one more damaged metadata entry."""
UNREPAIRED_HINT: Final = (
    "start the peers that hold them and repeat this, or take them from a backup with `hive repair "
    "--from BACKUP`; `hive forget ID` gives up a memory whose text is lost, and `hive backup "
    "--allow-damage` saves the store as it is"
)
REISSUE_STEP: Final = (
    "`hive agent issue {}` with its former --allow options: no peer had its record"
)
REPLACE_STEP: Final = (
    "if you still need {}, issue an agent under another name: no peer had its record, and it may "
    "have been revoked"
)


@command("repair", example="hive repair --from /backups/hive-monday")
@click.option("--dry-run", is_flag=True, help="Report the damage and change nothing.")
@click.option(
    "--wait",
    type=WholeSeconds(0, 3_600),
    default=30,
    show_default=True,
    metavar="SECONDS",
    help="How long to wait for peers without progress.",
)
@click.option(
    "--from",
    "backup",
    type=click.Path(path_type=Path, file_okay=False, exists=True),
    help="Also take copies from this backup, and your organisation's writes that only it has.",
)
@click.option(
    "--peer",
    "peers",
    type=SEED,
    multiple=True,
    help="Another node to ask, if this node is stopped. Repeatable.",
)
@click.option(
    "--listen",
    default="127.0.0.1:7440",
    show_default=True,
    type=ADDRESS,
    help="The address of a node whose settings are lost.",
)
@click.option(
    "--discard",
    multiple=True,
    metavar="NAME",
    help="Rebuild the store without the damaged metadata that an error named. Repeatable.",
)
@BACKUP_FD
def repair(
    session: Session,
    dry_run: bool,
    wait: int,
    backup: Path | None,
    peers: tuple[str, ...],
    listen: str,
    discard: tuple[str, ...],
    backup_passphrase_fd: int | None = None,
) -> None:
    """Check the store, and fetch damaged or missing entries from peers.

    Copies pass the same checks as any write, and forgotten text stays forgotten. A stopped node
    goes online while the command runs.

    If the store does not open, is empty or is gone, it is rebuilt from what is intact and from
    peers. The old store is moved aside, and the node gets a new identity.
    """
    if backup is None:
        warn_ignored("without --from", "--backup-passphrase-fd")
    else:
        opened = plain_backup(session, backup, backup_passphrase_fd)
        backup = click.get_current_context().with_resource(opened)
    arguments = {
        "dry_run": dry_run,
        "wait_s": wait,
        "backup": str(backup.absolute()) if backup else "",
    }
    is_running = session.is_node_running()
    if is_running and (peers or discard):
        raise StateError("--peer and --discard need a stopped node", hint="run `hive down` first")
    found: dict[str, Any]
    with session.explained("Checking every entry, and waiting for peers."):
        if is_running or dry_run:
            found = session.call("repair", **arguments) | {"rebuilt": False, "next_steps": []}
        else:
            found = _repair_stopped(session, arguments, peers, listen, discard)
    session.emit(found, "\n".join(map(unbroken, _outcome(found))))
    for step in found["next_steps"]:
        session.say(f"Next: {step}")
    if dry_run and (found["remaining"] or found["index_faults"]):
        raise StoreError("the store is damaged", hint="run `hive repair`")
    if found["remaining"]:
        raise StoreError(
            f"no intact copy of {found['remaining']} entries arrived", hint=UNREPAIRED_HINT
        )


def _outcome(found: Mapping[str, Any]) -> Iterator[str]:
    if found["rebuilt"]:
        yield "Rebuilt the store."
    checked = f"Checked {entries(found['checked'])}"
    if found["damaged"]:
        yield f"{checked}: {found['damaged']:,} damaged, {found['repaired']:,} of them repaired."
    else:
        yield f"{checked}: none is damaged."
    if found["index_faults"]:
        yield f"Found {counted(found['index_faults'], 'fault')} in the store's indexes."
    if found.get("recovered"):
        yield f"Recovered {entries(found['recovered'])} from the backup."
    if found.get("not_admitted"):
        yield f"Refused {entries(found['not_admitted'])} of the backup."
    for lost in found["unrepaired"]:
        where = f" in {lost['namespace']}" if "namespace" in lost else ""
        yield f"Still damaged: the {lost['kind']} {lost['id']}{where}."


def _repair_stopped(
    session: Session,
    arguments: Mapping[str, Any],
    peers: tuple[str, ...],
    listen: str,
    discard: tuple[str, ...],
) -> dict[str, Any]:
    from hive.client.client import Client
    from hive.client.embedded import Embedded
    from hive.node.home import Home
    from hive.node.identity.rebuild import Loss, Rebuilder
    from hive.node.identity.recovered_keys import rotation_warnings, rotations_since_backup
    from hive.node.migrations import migrate_for_repair
    from hive.store.backups.backup import opened_backup

    home = Home(session.home)
    if not home.keys.exists():
        home.settings()  # raises if there is no home
    passphrase = session.passphrase(home.keys)
    keyring = home.open_keyring(passphrase)
    rebuilder = Rebuilder(home, keyring, peers)
    migrate_for_repair(home.path)
    has_lost_settings = not home.exists or not (home.settings().federation or home.store.exists())
    if has_lost_settings:
        rebuilder.recover_settings(listen)
    backup = Path(arguments["backup"]) if arguments["backup"] else None
    fault_count = None if discard else rebuilder.repair_in_place(backup)
    rebuilds = [_rebuild(session, rebuilder, discard)] if fault_count is None else []
    settings = home.settings()
    settings = home.settings(bootstrap=tuple(dict.fromkeys((*peers, *settings.bootstrap))))
    while True:
        try:
            with Client(Embedded(home, passphrase, online=settings)) as client:
                found = client.call("repair", **arguments, catch_up=True)
            break
        except DamagedMetadata as error:
            if len(rebuilds) == REBUILD_COUNT_MAX:
                raise
            session.say(f"{error}; it is left out.")
            rebuilds.append(_rebuild(session, rebuilder, (error.name,)))
    found["index_faults"] += fault_count or 0
    steps = [
        f"keep {old} until every peer has connected and nothing is missing"
        for old in rebuilds
        if old
    ]
    with opened_backup(home.store) as store:
        lost = rebuilder.lost_agents(store)
        rotations = rotations_since_backup(store, keyring) if rebuilds else {}
    if warnings := [*found.get("warnings", ()), *rotation_warnings(rotations)]:
        found["warnings"] = warnings
    if found["is_copy"]:
        steps.append("start the node with the issuer key, so that this node gets a new identity")
    else:  # also without a rebuild: an interrupted run may have done that
        steps += [
            (REISSUE_STEP if loss is Loss.UNRECORDED else REPLACE_STEP).format(name)
            for name, loss in lost.items()
            if loss is not Loss.REVOKED
        ]
    if has_lost_settings:
        steps.append(_settings_step(home, lost))
    if rebuilds:
        steps += ["`hive up`, then `hive doctor`", "back up the new keys: `hive keys backup FILE`"]
    if rebuilds and settings.postgres_url:
        steps.append("give the database to the new identity: `hive postgres restore`")
    return found | {"rebuilt": bool(rebuilds), "next_steps": steps}


def _settings_step(home: Home, lost: Mapping[str, Loss]) -> str:
    from hive.node.identity.rebuild import Loss

    settings = home.settings()
    if not settings.agent or lost.get(settings.agent) is Loss.REVOKED:
        return f"set `agent` in {home.config_file} to the valid agent that commands should act as"
    return (
        f"add your other settings to {home.config_file}: commands act as {settings.agent}, in "
        f"{settings.namespace}"
    )


def _rebuild(session: Session, rebuilder: Rebuilder, discard: tuple[str, ...]) -> Path | None:
    done = rebuilder.rebuild(discard)
    if done.old is not None:
        session.say(f"The previous store was moved to {done.old}.")
    if not done.is_complete:
        session.say("The store was not fully readable. Writes that reached no peer may be missing.")
    return done.old
