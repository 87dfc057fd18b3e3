"""Asks a node for the project of a repository."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Any

from hive.errors import ConfigError
from hive.memory.projects import Project
from hive.node.projects.repositories import Repository, repository_of

if TYPE_CHECKING:
    from hive.client.client import Client
    from hive.server.mcp.tools import Caller


def open_project(client: Client, repository: Repository | None) -> Project:
    """Its name is "" outside a repository."""
    return Project.from_result(client.call("project", **_arguments(repository)))


async def open_project_async(call: Caller, repository: Repository | None) -> Project:
    """`open_project` for the tool server."""
    return Project.from_result((await call("project", _arguments(repository)))[0])


def current_repository() -> Repository:
    """Raises `ConfigError` outside a repository."""
    if (found := repository_of(".")) is None:
        hint = "run this in the project's folder"
        raise ConfigError(f"{Path.cwd()} is not in a git repository", hint=hint)
    return found


def _arguments(repository: Repository | None) -> dict[str, Any]:
    return {"repository": repository.as_argument()} if repository else {}
