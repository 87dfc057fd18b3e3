"""Asks a node for the project of a repository."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Any

from hive.errors import ConfigError
from hive.memory.namespaces import default_of
from hive.memory.projects import Project
from hive.node.hosts.project_table import derived_name, released_entries
from hive.node.hosts.repositories import Repository, repository_of
from hive.node.layout import CONFIG_FILE

from ..common.builds import is_unknown_to_node

if TYPE_CHECKING:
    from hive.client.client import Client
    from hive.server.mcp.tools import Caller

    from ..common.session import Session


def open_project(client: Client, repository: Repository | None, home: Path) -> Project:
    """Its name is "" outside a repository."""
    try:
        return Project.from_result(client.call("project", **_arguments(repository)))
    except ConfigError as error:
        if not is_unknown_to_node(error):
            raise
    if repository and (repository.written_origin or repository.former_origins):
        return open_project(client, _for_earlier_node(repository), home)
    return _on_earlier_node(client.call("destination"), repository, home)


async def open_project_async(call: Caller, repository: Repository | None, home: Path) -> Project:
    """`open_project` for the tool server."""
    try:
        return Project.from_result((await call("project", _arguments(repository)))[0])
    except ConfigError as error:
        if not is_unknown_to_node(error):
            raise
    if repository and (repository.written_origin or repository.former_origins):
        return await open_project_async(call, _for_earlier_node(repository), home)
    return _on_earlier_node((await call("destination", {}))[0], repository, home)


def switch_project(session: Session, repository: Repository, *, is_off: bool) -> dict[str, Any]:
    """Turns hive off or on, also on a node of an earlier release."""
    try:
        return session.call("project_switch", is_off=is_off, **_arguments(repository))
    except ConfigError as error:
        has_new_fields = repository.written_origin or repository.former_origins
        if not (has_new_fields and is_unknown_to_node(error)):
            raise
    return switch_project(session, _for_earlier_node(repository), is_off=is_off)


def current_repository() -> Repository:
    """Raises `ConfigError` outside a repository."""
    if (found := repository_of(".")) is None:
        hint = "run this in the project's folder"
        raise ConfigError(f"{Path.cwd()} is not in a git repository", hint=hint)
    return found


def _arguments(repository: Repository | None) -> dict[str, Any]:
    return {"repository": repository.as_argument()} if repository else {}


def _for_earlier_node(repository: Repository) -> Repository:
    """A node of release 0.6 takes one digest of the origin, by its own rules."""
    if repository.written_origin:  # release 0.7 lacks only this field
        return repository._replace(written_origin="")
    return repository._replace(origin=repository.former_origins[0], former_origins=())


def _on_earlier_node(
    destination: dict[str, str], repository: Repository | None, home: Path
) -> Project:
    """A node of release 0.5 has no table, so the names that this home recorded still apply."""
    personal = default_of(destination)
    if repository is None:
        return Project(personal, "")
    if not (home / CONFIG_FILE).exists():  # with --url, that release used the folder's name
        return Project(personal, repository.folder)
    names = (x.name for x in released_entries(home) if x.is_for(repository, lambda _: True))
    return Project(personal, next(names, derived_name(repository)))
