"""Records which keys were backed up, so that a later change of them can be reported.

The record is a JSON file in the keyring's folder. It has only names, and digests of public keys.

A key backup has no settings, but a rebuild from peers needs the default agent. So a backup lists
its keys by name, except that the default agent's comes last. Every release can read that file.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from hive.custody.derived import is_seed_list
from hive.custody.file import FileKeyring
from hive.custody.keyfile import write_private

FILE: Final = "backed-up.json"


class BackupRecord(NamedTuple):
    is_full: bool
    """Whether a backup once had the whole keyring. A key that is added later then outdates it."""
    digests: dict[str, list[str]]
    """For each name, the keys in its latest backup."""
    default_key: str = ""
    """The name of the default agent's key; empty if no backup has marked it."""

    def lacks(self, keyring: FileKeyring, name: str) -> bool:
        """The order does not count, because renewing the root swaps its two keys."""
        if name not in self.digests:
            return self.is_full
        held = _digests(keyring, name)
        needed = held if is_seed_list(name) else held[:2]
        return not set(needed) <= set(self.digests[name])


def load_record(directory: Path) -> BackupRecord | None:
    """None if no backup is known. An unreadable record counts as a backup that lacks every key."""
    try:
        saved = json.loads((directory / FILE).read_bytes())
        digests = {name: list(map(str, keys)) for name, keys in saved["digests"].items()}
        return BackupRecord(bool(saved["is_full"]), digests, str(saved.get("default_key", "")))
    except FileNotFoundError:
        return None
    except OSError, ValueError, LookupError, TypeError, AttributeError:
        return BackupRecord(True, {})


def in_backup_order(names: Iterable[str], default_key: str) -> list[str]:
    return sorted(names, key=lambda name: (name == default_key, name))


def record_backup(directory: Path, keyring: FileKeyring, names: Sequence[str]) -> None:
    """Records that a backup has these keys, in this order, as they are now. Raises `StoreError`."""
    held = set(keyring.names())
    digests = {name: _digests(keyring, name) for name in names if name in held}
    if not digests:
        return
    earlier = load_record(directory) or BackupRecord(False, {})
    is_full = digests.keys() == held
    default_key = names[-1] if is_full and names[-1] != max(names) else earlier.default_key
    record = BackupRecord(earlier.is_full or is_full, earlier.digests | digests, default_key)
    write_private(directory / FILE, json.dumps(record._asdict()).encode())


def _digests(keyring: FileKeyring, name: str) -> list[str]:
    return [signer.public.digest.hex() for signer in keyring.signers(name)]
