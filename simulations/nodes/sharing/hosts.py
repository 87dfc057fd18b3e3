"""Calls a node as an installed host does, and as the commands in a repository do."""

from __future__ import annotations

import json
import zlib
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any
from unittest.mock import patch

import trio

from hive.client.client import Client
from hive.importers import hashed_paths
from hive.importers.destinations import Destinations
from hive.importers.earlier import Marks, marks_file
from hive.importers.files import read_all
from hive.importers.rows.locating import renames
from hive.importers.rows.planning import Reason
from hive.importers.scope import Scope
from hive.importers.unchanged import unchanged_files
from hive.importers.writing import Importer
from hive.node import config
from hive.node.projects.repositories import digest_of
from hive.store import import_history
from hive.store.import_history import hash_name

from ..life_cycle.reads import PAGE_COUNT
from ..reference.observer import REQUESTS
from ..script import agent_name
from ..session import Session
from ..world import World
from ..world_link import WorldLink
from .model import PERSONAL


def _agent_of(world: World, node: str) -> str:
    return agent_name("host", world.node(node).own.name)


async def install_host(world: World, node: str) -> None:
    """Issues the host's agent. See also `enable_outbox`."""
    grants = (await world.call(node, "capabilities", agent=""))["grants"]
    await world.call(node, "agent_issue", name=_agent_of(world, node), capabilities=grants)


def enable_outbox(world: World, node: str) -> None:
    """As in a home that `hive mcp install` has made. It applies from the node's next start."""
    config.amend(world.machines[node].home.config_file, outbox=True)


@contextmanager
def _hashing_as_constant(folder_name: str) -> Iterator[None]:
    """Gives the world's folder, whose name is random, the same digest in every run.

    The import history has a digest of each component of a file's path, and nodes exchange it.
    """

    def replayable(name: str) -> str:
        return hash_name("world" if name == folder_name else name)

    with (
        patch.object(import_history, "hash_name", replayable),
        patch.object(hashed_paths, "hash_name", replayable),  # finds a file by these digests
    ):
        yield


class Host:
    """A host on a running machine, in a clone of `project` or outside any repository."""

    def __init__(self, session: Session, node: str, project: str, transfer_count: int = 0) -> None:
        self.node = node
        self.project = project
        self.agent = _agent_of(session.world, node)
        self._session = session
        self._repository = {
            "name": project,
            "folder": project,
            "path": digest_of(f"{node}/{project}"),
            "origin": digest_of("new/" * transfer_count + project),
        }

    async def call(self, operation: str, **arguments: Any) -> dict[str, Any]:
        return await self._session.call(self.node, operation, agent=self.agent, **arguments)

    async def command(self, operation: str, **arguments: Any) -> dict[str, Any]:
        """Calls an operation on the repository, as the operator."""
        arguments["repository"] = self._repository
        return await self._session.call(self.node, operation, **arguments)

    async def find_project(self) -> dict[str, Any]:
        repository = None if self.project == PERSONAL else self._repository
        return await self.call("project", repository=repository)

    async def namespace(self) -> str:
        """Where it writes now."""
        return str((await self.find_project())["namespace"])

    async def read(self, operation: str) -> list[dict[str, Any]]:
        """The memories that `list`, `recall` or `context` shows, without messages and requests.

        The read is repeated if a delta arrived during it, because it may then mix two states.
        """
        store = self._session.world.node(self.node).store
        while True:
            last_row = store.last_row()
            rows = await self._read_once(operation)
            if store.last_row() == last_row:
                return rows

    async def _read_once(self, operation: str) -> list[dict[str, Any]]:
        project = await self.find_project()
        scope = {"prefix": project["personal"], "project": project["name"]}
        if operation == "recall":
            result = await self.call(operation, text="note", fold=False, count=PAGE_COUNT, **scope)
        else:
            result = await self.call(operation, count=500, **scope)
        rows = result["hits" if operation == "recall" else "memories"]
        notes = (row for row in rows if not row["namespace"].endswith(REQUESTS))
        return [row for row in notes if row["kind"] != "message"]

    async def import_notes(self, paragraphs: list[str]) -> bool:
        """`hive import` of the clone's file of notes, which now has these paragraphs.

        Half of the clones keep them as records with ids. Returns whether the last paragraph was
        withheld for naming an erased subject.
        """
        home = self._session.world.machines[self.node].home.path
        file = home.with_name(f"{self.node}-{self.project}.md")
        if zlib.crc32(file.name.encode()) % 2:
            file = file.with_suffix(".json")
            records = [{"id": digest_of(text), "text": text} for text in paragraphs]
            file.write_text(json.dumps(records))
        else:
            file.write_text("\n\n".join(paragraphs))
        names = {file: file.name}
        client = Client(WorldLink(self._session, self.node))
        place: dict[str, Any] = {"namespace": await self.namespace(), "agent": self.agent}

        def run() -> bool:
            with Marks(marks_file(home)) as marks:
                destinations = Destinations(client, marks, Scope(), (), is_moved=bool, **place)
                if unchanged_files(destinations, names, None):
                    return False
                (document,), _ = read_all(names)
                importer = Importer(client, marks, [document], **place)
                report = importer.run()
                importer.note_fingerprints()
            withheld = zip(report.withheld, report.withheld_reasons, strict=True)
            last = document.item_places()[-1:]
            return any(place in last and why == Reason.SUBJECT for place, why in withheld)

        # The file's real inode and modification time would differ in a replay.
        with (
            patch.object(renames, "digest_of", lambda *_: digest_of(f"{file.name} {paragraphs}")),
            _hashing_as_constant(file.parent.name),
        ):
            return await trio.to_thread.run_sync(run)
