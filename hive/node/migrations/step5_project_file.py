"""Moves the projects of release 0.5 from `mcp/projects.json` into the store."""

from __future__ import annotations

import json
import os
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Final

import trio

from hive.custody.keyfile import remove_durably
from hive.errors import ConfigError
from hive.memory.sharing import Sharing
from hive.node.projects.git import UnreadableRepository
from hive.node.projects.identity import Identity
from hive.node.projects.project_table import ProjectEntry
from hive.node.projects.repositories import Repository, digest_of, repository_at
from hive.store.errors import fault_of

if TYPE_CHECKING:
    from hive.node.assembly.parts import NodeParts

FILE: Final = "mcp/projects.json"


async def run(node: NodeParts) -> None:
    file = node.home.path / FILE
    if not file.exists():
        return
    old = await trio.to_thread.run_sync(_entries_in, file)
    await node.projects.update(partial(_with_entries, node, old))
    if node.store.is_read_only:
        return
    try:
        file.with_suffix(".lock").unlink(missing_ok=True)
        remove_durably(file)
    except OSError as error:
        raise fault_of(error) from None


def _with_entries(
    node: NodeParts, old: Sequence[ProjectEntry], table: Sequence[ProjectEntry]
) -> list[ProjectEntry]:
    """A name that two repositories had stays with the first. The other only reads there."""
    entries = list(table)
    for entry in old:
        origins = {other.identity.origin for other in entries if other.name == entry.name} - {""}
        is_second = bool(origins) and entry.identity.origin not in origins
        if is_second or node.projects.began_elsewhere(node.settings.namespace, entry.name):
            entries.append(entry._replace(sharing=Sharing(other_names=(entry.name,))))
        else:
            entries.append(entry)
    return list(dict.fromkeys(entries))


def _entries_in(file: Path) -> list[ProjectEntry]:
    """Raises `ConfigError` if the file is damaged."""
    found: list[ProjectEntry] = []
    try:
        for name, clones in json.loads(file.read_bytes()).items():
            for folder, path, origin in clones:
                entry = ProjectEntry.from_untrusted({"name": name, "origin": origin})
                now = _readable_repository(path)
                if now and origin in ("", now.released_origin):
                    entry = entry._replace(identity=entry.identity.at(now))
                elif not origin:
                    lost = Identity(path=digest_of(path), lost_folder=digest_of(folder))
                    entry = entry._replace(identity=lost)
                found.append(entry)
    except (ValueError, TypeError, AttributeError, OSError) as error:
        raise ConfigError(f"{file} is damaged: {error}", hint="correct or remove it") from None
    return list(dict.fromkeys(found))


def _readable_repository(git: str) -> Repository | None:
    try:
        return repository_at(Path(git)) if os.path.isdir(git) else None
    except UnreadableRepository:  # its recorded origin or path still identifies it
        return None
