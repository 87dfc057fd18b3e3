"""Replaces the store of a stopped node with a backup."""

from __future__ import annotations

import shutil
from collections.abc import Callable
from pathlib import Path
from typing import Final

from hive.errors import HiveError, StateError
from hive.node import config
from hive.node.home import Home
from hive.node.identity.provisioning import complete_template, names_federation
from hive.node.identity.records import REVOCATIONS_KEPT, is_copied
from hive.node.index_files import remove_index
from hive.node.inventory.declarations import INVITES
from hive.node.inventory.files import files_that_are, restore_missing_files
from hive.node.inventory.items import Restore
from hive.node.inventory.stored import lost_in_restore
from hive.node.inventory.text_places import carried_over
from hive.node.orgs.last_contact import CONTACT_META
from hive.node.workloads.rule_store import RULES_META
from hive.protocol.ports import PutMeta
from hive.protocol.state.confirmation import CONFIRMATION_META
from hive.store.backups.backup import (
    Contents,
    blaming_backup,
    opened_backup,
    restore,
    verify_backup,
)
from hive.store.errors import OutOfMemory
from hive.store.lmdb.store import DATA_FILE, LmdbStore, LmdbStoreConfig

STAGED: Final = "store.restored"
PREVIOUS: Final = "store.before"


def stage_backup(
    path: Path,
    backup: Path,
    say: Callable[[str], None],
    *,
    allow_damage: bool = False,
    compare: Callable[[LmdbStore | None, Path], None] = lambda newer, staged: None,
) -> Contents:
    """Restores beside the store of the home at `path`, and carries over that store's forgets,
    revocations, outbox and subject cases. `compare` gets both stores while they are open."""
    home = Home(path)
    staged = path / STAGED
    _require_restorable(home, backup)
    federation = (home.settings().federation or None) if home.exists else None
    with blaming_backup():
        verify_backup(backup, allow_damage=allow_damage)
    shutil.rmtree(staged, ignore_errors=True)
    newer = _newer(path / "store", backup, say)
    try:
        _announce_losses(newer, backup, say)
        contents = restore(
            backup,
            staged,
            newer=newer,
            federation=federation,
            allow_damage=allow_damage,
            carry=carried_over,
        )
        _keep_restrictions(home, newer, staged, say)
        compare(newer, staged)
    finally:
        if newer is not None:
            newer.close()
    return contents


def _require_restorable(home: Home, backup: Path) -> None:
    if home.is_unfinished:  # its new keys would not be replaced by the backed-up node's
        raise StateError(
            f"{home.path} has the unfinished set-up of a new node; nothing was restored",
            hint="stop the service that runs `hive up --join` or `hive init --if-missing`, move "
            "the directory aside, and restore into an empty one",
        )
    for deleted in (home.path / STAGED, *files_that_are(home.path, Restore.REBUILT)):
        if backup.resolve().is_relative_to(deleted.resolve()):
            hint = "move the backup out of the home first"
            raise StateError(f"a restore deletes {deleted}, which has the backup", hint=hint)


def restore_files(backup: Path, path: Path) -> None:
    """Adds the backup's files that the home lacks, and completes a settings template."""
    restore_missing_files(backup, path)
    home = Home(path)
    saved = Home(backup)
    if saved.exists and not names_federation(home):
        complete_template(home, config.load(saved.config_file, environment={}))


def _announce_losses(newer: LmdbStore | None, backup: Path, say: Callable[[str], None]) -> None:
    if newer is None:
        say(
            "This home has no readable store, so it gets back only what the backup and its peers "
            "have. Later queued writes, subject cases and claims are lost."
        )
        return
    with opened_backup(backup) as older:
        lost = lost_in_restore(newer, older)
    if lost:
        heading = "The restore drops the later changes to these, unless a peer sends them again:"
        say("\n  ".join([heading, *lost]))
        say("To keep the later memories, run `hive repair --from` with the previous store.")


def _keep_restrictions(
    home: Home, newer: LmdbStore | None, staged: Path, say: Callable[[str], None]
) -> None:
    """Carries over who may sign in or join, and whether the revocations can be relied on."""
    is_current = newer and newer.directory == home.store and not is_copied(home, newer)
    writes = [PutMeta(REVOCATIONS_KEPT, b"1" if is_current else b"")]
    if newer and is_current:
        names = CONFIRMATION_META, RULES_META, CONTACT_META, *INVITES.meta
        writes += [PutMeta(name, value) for name in names if (value := newer.meta(name))]
    else:
        say(
            "Revocations made since the backup are missing. If this node is an issuer or a root "
            "holder, it renews no other node or organisation yet: see `hive doctor`. Any shared "
            "project writes privately until you confirm it with `hive mcp share`."
        )
    size_max = max(LmdbStoreConfig().map_bytes_max, (staged / DATA_FILE).stat().st_size)
    with LmdbStore(staged, LmdbStoreConfig(map_bytes_max=size_max)) as restored:
        restored.apply(writes)


def swap_in_staged(path: Path) -> Path | None:
    """Makes the staged store the home's store. Returns where the previous one is, if any."""
    store, old = path / "store", _free_name(path / PREVIOUS)
    for index in files_that_are(path, Restore.REBUILT):  # first: they refer to the old store's rows
        remove_index(index)
    if store.exists():
        store.rename(old)
    (path / STAGED).rename(store)  # keep the two renames adjacent: between them there is no store
    return old if old.exists() else None


def _free_name(path: Path) -> Path:
    number = 1
    while (found := path.with_name(f"{path.name}-{number}")).exists():
        number += 1
    return found


def _newer(store: Path, backup: Path, say: Callable[[str], None]) -> LmdbStore | None:
    """Opens the store being replaced, or the one that an interrupted restore moved aside.

    Skips the backup itself, which holds nothing newer and must not be modified.
    """
    number = int(_free_name(store.with_name(PREVIOUS)).name.rpartition("-")[2])
    aside = [store.with_name(f"{PREVIOUS}-{each}") for each in range(number - 1, 0, -1)]
    for place in filter(Path.exists, (store, *aside)):
        if place.samefile(backup):
            continue
        try:
            found = LmdbStore(place)
        except (StateError, OutOfMemory):  # intact, so its forgets must be carried over
            raise
        except HiveError as error:
            say(f"{place} cannot be opened ({error}); nothing is carried over from it.")
            continue
        if next(found.records(), None) is not None:
            return found
        found.close()
    return None
