"""Replaces the store of a stopped node with a backup.

`stage_backup` builds the new store beside the old one, and `swap_in_staged` puts it in place.

- The home's store is not replaced until the backup is verified and the staged store is complete.
- If the old store is readable, its forgets, revocations and policies are carried over.
- The restored node relies on its revocations only if they came from the home's own store, and that
  store is no copy. Otherwise it waits for a confirmation.
- The indexes are removed before the swap, because they refer to the old store's rows.
"""

from __future__ import annotations

import shutil
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Final

from hive import files
from hive.errors import HiveError, StateError
from hive.node import config
from hive.node.credentials.stored import RULES_META
from hive.node.home import Home
from hive.node.identity.last_contact import CONTACT_META
from hive.node.identity.provisioning import complete_template, names_federation
from hive.node.identity.records import REVOCATIONS_KEPT
from hive.node.index_files import remove_index
from hive.node.inventory.declarations import GOVERNANCE_LOG, INVITES
from hive.node.inventory.files import files_that_are, restore_missing_files
from hive.node.inventory.items import Restore
from hive.node.inventory.stored import lost_in_restore
from hive.node.inventory.text_places import carried_over
from hive.protocol.certified_log.restoring import log_end
from hive.protocol.ports import PutMeta
from hive.protocol.state.confirmation import CONFIRMATION_META
from hive.store.backups.backup import (
    Contents,
    blaming_backup,
    opened_backup,
    restore,
    verify_backup,
)
from hive.store.backups.marks import RESTORED
from hive.store.errors import DiskFull, OutOfMemory, fault_of
from hive.store.lmdb.folder import (
    locked_for_replacing,
    previous_stores,
    replace_store,
    replacement_path,
)
from hive.store.lmdb.store import DATA_FILE, LmdbStore, LmdbStoreConfig

_STALE: Final = "store.restored*"
"""What a killed restore leaves in a home that has no store."""


def stage_backup(
    path: Path,
    backup: Path,
    say: Callable[[str], None],
    *,
    allow_damage: bool = False,
    compare: Callable[[LmdbStore | None, Path], None] = lambda newer, staged: None,
) -> Contents:
    """Restores onto the volume of the home's store, and carries over that store's forgets,
    revocations, policies, outbox and subject cases. `compare` gets both open stores."""
    home = Home(path)
    home.prepare()
    staged = _staged(home)
    _require_restorable(home, backup)
    federation = (home.settings().federation or None) if home.exists else None
    with blaming_backup():
        verify_backup(backup, allow_damage=allow_damage)
    for stale in (staged, *path.glob(_STALE)):
        shutil.rmtree(stale, ignore_errors=True)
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
    except BaseException:
        shutil.rmtree(staged, ignore_errors=True)
        raise
    finally:
        if newer is not None:
            newer.close()
    return contents


def _staged(home: Home) -> Path:
    try:
        return replacement_path(home.store)
    except OSError as error:
        raise fault_of(error) from None


def _require_restorable(home: Home, backup: Path) -> None:
    if home.is_unfinished:  # its new keys would not be replaced by the backed-up node's
        raise StateError(
            f"{home.path} has the unfinished set-up of a new node; nothing was restored",
            hint="stop the service that runs `hive up --join` or `hive init --if-missing`, move "
            "the directory aside, and restore into an empty one",
        )
    for deleted in (
        _staged(home),
        *home.path.glob(_STALE),
        *files_that_are(home.path, Restore.REBUILT),
    ):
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
    if log_end(newer) < (0, 0):
        lost.append(GOVERNANCE_LOG)
    if lost:
        heading = "The restore drops the later changes to these, unless a peer sends them again:"
        say("\n  ".join([heading, *lost]))
        say("To keep the later memories, run `hive repair --from` with the previous store.")


def _keep_restrictions(
    home: Home, newer: LmdbStore | None, staged: Path, say: Callable[[str], None]
) -> None:
    """Carries over who may sign in or join, and whether the revocations can be relied on."""
    is_current = newer and newer.directory == home.store and _has_all_revocations(home, newer)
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


def _has_all_revocations(home: Home, store: LmdbStore) -> bool:
    """Whether the node last ran on this store. A volume that is only mounted anew counts."""
    return not store.meta(RESTORED) and (home.is_original(store) or home.has_same_file(store))


def swap_in_staged(path: Path) -> Path | None:
    """Makes the staged store the home's store. Returns where the previous one is, if any."""
    home = Home(path)
    staged = _staged(home)
    try:
        with ExitStack() as stack:
            stack.callback(files.remove, staged)
            lock = stack.enter_context(locked_for_replacing(home.store))
            for index in files_that_are(path, Restore.REBUILT):  # they refer to the old rows
                remove_index(index)
            return replace_store(staged, home.store, lock)
    except OSError as error:
        raise fault_of(error) from None


def _newer(store: Path, backup: Path, say: Callable[[str], None]) -> LmdbStore | None:
    """Opens the store being replaced, or the one that an interrupted restore moved aside.

    Skips the backup itself, which holds nothing newer and must not be modified.
    """
    for place in (store, *previous_stores(store).values()):
        if not (place / DATA_FILE).exists() or place.samefile(backup):
            continue
        try:
            found = LmdbStore(place)
        except StateError, OutOfMemory, DiskFull:  # intact, so its forgets must be carried over
            raise
        except HiveError as error:
            say(f"{place} cannot be opened ({error}); nothing is carried over from it.")
            continue
        if next(found.records(), None) is not None:
            return found
        found.close()
    return None
