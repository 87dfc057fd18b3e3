"""Keeps other users, such as root under `sudo`, from writing files that a home's owner needs."""

from __future__ import annotations

import os
import pwd
from pathlib import Path

from hive import system
from hive.custody.folder import MARK
from hive.errors import StateError


def other_owner(home: Path) -> int | None:
    """The id of the user whose home this is, unless that is this process's user.

    The keys decide, because a volume's folder or the settings often belong to root. If they are
    lost, the store decides; only root could then write to another user's.
    """
    user = os.geteuid()
    evidence = [home / "keys" / MARK, *([home / "store" / "data.mdb"] if user == 0 else [])]
    owner = next((path.stat().st_uid for path in evidence if system.exists(path)), user)
    return None if owner == user else owner


def require_owner(home: Path) -> None:
    """Raises `StateError` in another user's home. Call it before anything is written there."""
    if (owner := other_owner(home)) is None:
        return
    try:
        name = pwd.getpwuid(owner).pw_name
    except KeyError:
        name = f"'#{owner}'"
    raise StateError(
        f"{home} belongs to another user, who could not use the files that this command writes",
        hint=f"run it as that user: `sudo -u {name} hive ... --home {home.absolute()}`",
    )
