"""Creates a home in steps that can be repeated after a crash, around an operator's settings file.

`config.toml` may exist first, so it cannot show that the home is complete. The steps are:

1. Create `first-settings.partial`. While it exists, no node or command opens the store.
2. Create the keys that are missing, enrol, and write a new store (`hive.node.home.settle`).
3. Write the generated settings to the file of step 1, and rename it to `first-settings.toml`.
   This completes the home.
4. Append to `config.toml` the generated settings that it lacks.

Step 4 runs again whenever `config.toml` names no federation, as after a configuration management
tool has replaced it with its template.
"""

from __future__ import annotations

import fcntl
import os
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Final

from hive import system
from hive.custody.folder import is_keyring
from hive.custody.keyfile import write_private
from hive.errors import ConfigError, StateError
from hive.node import config
from hive.node.home import Home, require_unused_store
from hive.node.issuer.enrolment import LETTER_FILE
from hive.node.layout import MOVE_FOLDER, absent

_GENERATED: Final = (
    "federation",
    "name",
    "agent",
    "namespace",
    "listen",
    "advertise",
    "udp_port",
    "tls_port",
    "bootstrap",
    "residency",
    "retention",
    "interest",
    "strict_interest",
)


def is_complete(home: Home) -> bool:
    """Whether the folder has a node's data, which must never be replaced."""
    has_data = system.exists(home.store) or system.exists(home.path / MOVE_FOLDER)
    return has_data and not home.is_unfinished


def given_settings(home: Home) -> dict[str, Any]:
    """The settings that the file, if any, and the environment state. Raises `ConfigError`."""
    given = config.stated(home.config_file if home.exists else None)
    config.NodeConfig(**given)
    return given


def federation_of(home: Home) -> str:
    """The federation in the settings, or else the one that was generated; empty if neither."""
    named: str = given_settings(home).get("federation", "")
    if not named and is_complete(home) and system.exists(home.first_settings):
        return config.load(home.first_settings, environment={}).federation
    return named


@contextmanager
def provisioning(home: Home) -> Iterator[bool]:
    """Yields whether the block must create the home. Concurrent callers take turns."""
    given_settings(home)  # an invalid file must fail before an invite is spent
    home.path.mkdir(parents=True, exist_ok=True, mode=0o700)
    folder = os.open(home.path, os.O_RDONLY | os.O_DIRECTORY)
    try:
        fcntl.flock(folder, fcntl.LOCK_EX)
        if is_complete(home):
            _restore_settings(home)
            yield False
            return
        _require_unused_keys(home)
        require_unused_store(home)
        write_private(home.unfinished_mark, b"")
        try:
            yield True
        finally:
            if not is_keyring(home.keys) and not system.exists(home.store):
                home.unfinished_mark.unlink(missing_ok=True)
    finally:
        os.close(folder)


def complete_template(home: Home, recovered: config.NodeConfig) -> None:
    """After a restore or repair: adds the generated settings to a file that lacks them."""
    if recovered.federation and not system.exists(home.first_settings):
        generated = config.NodeConfig(**{name: getattr(recovered, name) for name in _GENERATED})
        write_private(home.first_settings, config.as_text(generated).encode())
    _append_first_settings(home)


def names_federation(home: Home) -> bool:
    return home.exists and bool(config.stated(home.config_file, {}).get("federation"))


def _append_first_settings(home: Home) -> None:
    if not names_federation(home) and system.exists(home.first_settings):
        config.add_missing(home.config_file, config.stated(home.first_settings, {}))


def _restore_settings(home: Home) -> None:
    if not home.exists and system.exists(home.path / MOVE_FOLDER):
        raise absent(home.config_file)
    _append_first_settings(home)
    if not home.settings().federation:
        raise ConfigError(
            f"{home.path} has a store, but its settings name no federation",
            hint="restore config.toml, or run `hive status`, which prints the missing line",
        )


def _require_unused_keys(home: Home) -> None:
    """Refuses the keys of a node that lost its store. With an empty one it would fork its logs."""
    is_joining = not home.exists and system.exists(home.path / LETTER_FILE)
    if is_keyring(home.keys) and not (home.is_unfinished or is_joining):
        raise StateError(
            f"{home.path} contains keys but no store",
            hint="run `hive restore BACKUP` or `hive repair --peer HOST:PORT`; if `hive join` did "
            "not finish, run it again; for a new node, use an empty directory",
        )
