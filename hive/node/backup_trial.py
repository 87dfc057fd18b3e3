"""Tries a backup in a scratch home. It contacts no node or database, and takes no identity."""

from __future__ import annotations

import shutil
import sys
from dataclasses import replace
from pathlib import Path

import trio

from hive.custody.folder import is_keyring
from hive.custody.passphrase import Passphrase
from hive.errors import StateError
from hive.node.home import Home
from hive.node.identity.records import OwnRecordMissing
from hive.node.identity.recovered_keys import rotations_since_backup
from hive.node.inventory.restoring import restore_files
from hive.node.monitoring.federation import copies
from hive.node.monitoring.resources import key_backups
from hive.node.node import inspecting
from hive.node.presentation.labels import listed_names
from hive.node.presentation.views import View
from hive.node.reporting.logs import Log
from hive.store.backups.backup import opened_backup, restore


def try_backup(
    backup: Path, home: Home, scratch: Home, passphrase: Passphrase | None, *, allow_damage: bool
) -> View:
    """Restores into `scratch`, and opens the result with the keys that `scratch` has, if any."""
    federation = (home.settings().federation or None) if home.exists else None
    contents = restore(backup, scratch.store, federation=federation, allow_damage=allow_damage)
    restore_files(backup, scratch.path)
    if home.exists and not scratch.exists:
        shutil.copyfile(home.config_file, scratch.config_file)
    with opened_backup(scratch.store) as store:
        counts = {
            name: sum(head.sequence for head in store.heads(name)) for name in store.namespaces()
        }
    has_keys = is_keyring(scratch.keys) and scratch.exists
    if has_keys:
        warnings = _rotation_warnings(scratch, passphrase) + trio.run(_inspect, scratch, passphrase)
    else:
        warnings = ["no keys were checked: repeat this with `--keys KEY_BACKUP`"]
    return {
        "deltas": contents.delta_count,
        "bytes": contents.file_bytes,
        "namespaces": {name: count for name, count in counts.items() if count},
        "verified": not contents.damage,
        "keys_checked": has_keys,
        "dry_run": True,
        "warnings": warnings,
    }


async def _inspect(scratch: Home, passphrase: Passphrase | None) -> list[str]:
    settings = replace(scratch.settings(), postgres_url="")
    try:
        async with inspecting(scratch, settings, passphrase, Log(sys.stderr, "error")) as node:
            survey = await copies.take_survey(node)
            return [
                *copies.data_warnings(node, survey),
                *copies.key_warnings(copies.missing_keys(node, survey)),
                *key_backups.signing_warnings(node),
            ]
    except OwnRecordMissing:
        raise StateError(
            "the backup has no record of this home's node key",
            hint="recover the key backup that was made with it into an empty --home, and try there",
        ) from None


def _rotation_warnings(scratch: Home, passphrase: Passphrase | None) -> list[str]:
    """Call it before the node opens, which advances a rotated key to its successor."""
    keyring = scratch.open_keyring(passphrase)
    with opened_backup(scratch.store) as store:
        rotated = rotations_since_backup(store, keyring)
    if not rotated:
        return []
    return [f"these keys were rotated after their backup: {listed_names(rotated)}; make a new one"]
