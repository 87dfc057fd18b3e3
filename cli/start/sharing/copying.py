"""Takes a person's own memories along when a project changes its namespace.

It uses ordinary reads, writes and forgets, so rights, policies and the outbox apply. A repeat after
an interruption skips what the destination has. A private original is forgotten once it is copied,
because a later correction or forget would not reach it.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from itertools import groupby
from typing import Any, Final, NamedTuple

from hive.api.calls.arguments import MemoryFields
from hive.client.client import Client
from hive.errors import NotFound, Refused
from hive.trust.capability import covers_namespace

BATCH_COUNT: Final = 64
_FIELDS: Final = ("text", "key", *MemoryFields.__annotations__)

Memory = Mapping[str, Any]


class Copy(NamedTuple):
    """One memory and its destination."""

    memory: Memory
    namespace: str
    is_private: bool


def plan_copies(client: Client, status: Mapping[str, Any], target: str) -> list[Copy]:
    """The current memories of a `project_status` that belong in `target`, oldest first.

    Under a name that another machine may have used for another repository, only this machine's
    memories count.
    """
    found, agents = [], _Agents(client)
    for source in (each for each in status["sources"] if each["namespace"] != target):
        for memory in list(client.memories(prefix=source["namespace"]))[::-1]:
            is_own = not memory["foreign"] and (source["is_main"] or agents.grants(memory))
            is_current = memory.get("state") not in ("superseded", "refused")
            if is_own and is_current and _is_knowledge(memory):
                namespace = target + memory["namespace"].removeprefix(source["namespace"])
                found.append(Copy(memory, namespace, source["is_private"]))
    return sorted(found, key=lambda each: each.memory["hlc_ms"])


def copy_memories(client: Client, status: Mapping[str, Any]) -> int:
    """Copies into the project's present namespace. Returns the number of memories."""
    target, agents = status["namespace"], _Agents(client)
    if not (copies := plan_copies(client, status, target)):
        return 0
    own = (each for each in client.memories(prefix=target) if not each["foreign"])
    present = {_identity(x, x["namespace"]) for x in own if x.get("state") != "refused"}
    due = {_identity(each.memory, each.namespace): each for each in copies}
    missing = (copy for identity, copy in due.items() if identity not in present)

    def batch_of(copy: Copy) -> tuple[str, str | None, str]:
        """One source at a time, because two can have the same key."""
        return copy.namespace, agents.signer(copy), copy.memory["namespace"]

    for (namespace, agent, _), run in groupby(missing, batch_of):
        items = [_item(each.memory) for each in run]
        for first in range(0, len(items), BATCH_COUNT):
            batch = items[first : first + BATCH_COUNT]
            client.call("remember_many", items=batch, namespace=namespace, agent=agent)
    moved = [each.memory["id"] for each in copies if each.is_private]
    for first in range(0, len(moved), BATCH_COUNT):
        client.call("forget", ids=moved[first : first + BATCH_COUNT], reason="the project moved")
    return len(copies)


class _Agents:
    """The rights of the authors that are agents of this node."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self._grants: dict[str, list[Any]] = {}

    def grants(self, memory: Memory) -> list[Any]:
        """Empty if its author belongs to another node, or was revoked."""
        if (author := memory["author"]) not in self._grants:
            try:
                self._grants[author] = self._client.call("capabilities", agent=author)["grants"]
            except (NotFound, Refused):
                self._grants[author] = []
        return self._grants[author]

    def signer(self, copy: Copy) -> str | None:
        """The original's author, so that readers see the host. None is the default agent."""
        writable = (x["prefix"] for x in self.grants(copy.memory) if "remember" in x["actions"])
        may_write = any(covers_namespace(each, copy.namespace) for each in writable)
        return copy.memory["author"] if may_write and copy.memory["custody"] != "client" else None


def _is_knowledge(memory: Memory) -> bool:
    """False for a chat message, and for a framework's item, which is read in its own namespace."""
    is_item = memory.get("verbatim") or not memory.get("indexed", True)
    return memory["kind"] != "message" and not is_item


def _item(memory: Memory) -> dict[str, Any]:
    item = {name: memory[name] for name in _FIELDS if memory.get(name) is not None}
    if ended_ms := memory.get("invalidated_from_ms"):
        ended_ms = min(ended_ms, item["valid_until_ms"] or ended_ms)
        item["valid_until_ms"] = max(ended_ms, item["valid_from_ms"] + 1)
    return item


def _identity(memory: Memory, namespace: str) -> str:
    return json.dumps([namespace, _item(memory)], sort_keys=True)
