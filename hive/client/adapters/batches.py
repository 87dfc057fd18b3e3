"""Sends memories to a node in as many requests as they need, and takes back a batch that fails.

hive has no transactions. A node validates one request as a whole, but a quota or a policy can stop
it midway, and a large batch takes several requests. The change feed then tells what was stored.
"""

from __future__ import annotations

import json
import warnings
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from typing import Any, Final

from hive.api.calls.results import Memory
from hive.client.client import Client
from hive.client.requests import to_json
from hive.errors import (
    Conflict,
    HiveError,
    NotFound,
    NotPermitted,
    NotYetDurable,
    Refused,
    StateError,
    TransportError,
)
from hive.memory.parts import PARTS_FIELD

Item = Mapping[str, Any]

REQUEST_BYTES_MAX: Final = 1_536 * 1_024
"""Leaves room in an HTTP request for the encoding of a client that signs its own writes."""
REQUEST_ITEM_COUNT_MAX: Final = 1_024
_CONTENT: Final = (
    *("key", "text", "kind", "metadata", "indexed", "verbatim", "source", "tags", "title"),
    *("priority", "confidence", "valid_from_ms", "valid_until_ms"),
)
_RESTORED: Final = (*_CONTENT, "created_at_ms", "expires_at_ms")
CHECK_LOCALLY: Final[Mapping[str, Any]] = {"check_locally": True}
"""An adapter must work on separate nodes too. A pool or an orderer still picks one winner."""


def requests_of(items: Sequence[Item]) -> list[list[Item]]:
    """The items, in groups that each fit one request. Raises `ConfigError` if one is not JSON."""
    requests: list[list[Item]] = []
    room = 0
    for item in items:
        size = len(to_json("remember_many", item))
        if size > room or len(requests[-1]) == REQUEST_ITEM_COUNT_MAX:
            requests.append([])
            room = REQUEST_BYTES_MAX
        requests[-1].append(item)
        room -= size
    return requests


def is_pending(error: HiveError) -> bool:
    """Whether the node accepted the write, which now waits for replicas or for approval."""
    needs_approval = isinstance(error, Refused) and error.reason == "approval_required"
    return needs_approval or isinstance(error, NotYetDurable)


class Writer:
    """Writes to one namespace with one durability class."""

    def __init__(self, client: Client, namespace: str, durability: str) -> None:
        self._client, self._namespace, self._durability = client, namespace, durability
        self._unqueued: dict[str, Any] = {"queue": False}

    def write(self, items: Sequence[Item], erased: Sequence[str] = (), *, once: bool) -> list[str]:
        """Stores the items, then forgets the ids in `erased`, which cannot be taken back.

        A step that is pending does not stop the others; its error is raised at the end.
        Returns the keys whose memories `if_absent` has left in place.
        """
        steps = [partial(self._store, each, once) for each in requests_of(items)]
        if erased:
            steps.append(partial(self._erase, erased))
        is_repeatable = once or not _has_condition(items)
        pending: list[HiveError] = []
        kept: list[str] = []
        has_queued = False
        for step in steps:
            try:
                done = _run(step, attempt_count=2 if is_repeatable and steps[1:] else 1)
                has_queued |= done.get("queued", False)
                kept += done.get("kept_keys", ())
            except HiveError as error:
                if has_queued:  # the change feed does not show these, so they are not taken back
                    error.args = (f"{error}; part of the batch is in the outbox, so repeat it",)
                if not is_pending(error):
                    raise
                pending.append(error)
        for later in pending[1:]:
            if isinstance(pending[0], NotYetDurable) and isinstance(later, NotYetDurable):
                pending[0].ids += later.ids
            else:
                pending[0].hint += f" Also: {later}."
        if pending:
            raise pending[0]
        return kept

    def wait(self, written: Sequence[Item]) -> None:
        """Waits for the durability class, for operations that do not take one."""
        if self._durability and written:
            self._client.wait_durable([x["id"] for x in written], durability=self._durability)

    def restore(self, version: Memory, current_id: str) -> None:
        """Makes an earlier version the current one; raises `Conflict`."""
        item = {name: value for name, value in version.items() if name in _RESTORED}
        self._store([item | {"if_version": current_id}], once=False)

    @contextmanager
    def undoing(self, items: Sequence[Item]) -> Iterator[None]:
        """Takes these items back if the block fails. If it cannot, the error says so."""
        cursor = self._client.changes(namespace=self._namespace)["cursor"]
        try:
            yield
        except TransportError as error:  # the node may still be at work on the request
            error.args = (f"{error}; part of the batch may be stored, so repeat it",)
            raise
        except HiveError as error:
            try:
                if not is_pending(error):
                    self._undo({item["key"]: item for item in items}, cursor)
            except HiveError as failure:
                error.args = (f"{error}; part of the batch may be stored, so repeat it",)
                raise error from failure
            raise

    def _undo(self, items: Mapping[str, Item], cursor: str) -> None:
        stored: list[str] = []
        read = partial(self._client.changes, namespace=self._namespace)
        while (page := read(cursor=cursor))["changes"] or page.get("has_more"):
            for each in page["changes"]:
                is_own_memory = each["kind"] in ("memory", "supersede") and not each["foreign"]
                if is_own_memory and ("key" not in each or each["key"] in items):
                    stored.append(each["id"])
            cursor = page["cursor"]
        for id in reversed(stored):
            # Another agent may have changed the key since. A stored undo replicates by itself.
            with suppress(Conflict, NotFound, NotYetDurable):
                current, *earlier = self._client.history(id, count=2)["memories"]
                item = items.get(current.get("key", ""))
                if item is None or not _is_version_of(item, current):
                    continue
                if earlier:
                    self.restore(earlier[0], id)
                else:
                    place = {"key": item["key"], "namespace": self._namespace}
                    self._client.call("forget", if_version=id, **place, **CHECK_LOCALLY)

    def forget(self, verb: str, **arguments: Any) -> dict[str, Any]:
        """Runs a forget operation. One that must reach replicas does not go to the outbox."""
        return self._client.call(verb, **arguments, **(self._unqueued if self._durability else {}))

    def update(self, edits: Sequence[tuple[Memory, Item]]) -> None:
        """Changes those versions that are still current, in order and without the outbox.

        An item that the agent may not change does not stop the others; its error is raised last.
        """
        items = [
            {name: value for name, value in memory.items() if name in _CONTENT}
            | {**changes, "if_version": memory["id"]}
            for memory, changes in edits
        ]
        # Only the operation `update` extends the expiry of an item's parts.
        has_parts = any(PARTS_FIELD in memory["metadata"] for memory, _ in edits)
        if len(edits) == 1:
            ((memory, changes),) = edits
            with suppress(StateError):
                options = {"if_current": True, **CHECK_LOCALLY, **changes, **self._unqueued}
                self.wait([self._client.update(memory["id"], **options)])
            return
        if not has_parts and len(requests_of(items)) == 1:
            with suppress(StateError, NotPermitted):  # one item fails the request: try each half
                options = {"namespace": self._namespace, "durability": self._durability}
                options |= CHECK_LOCALLY
                self._client.call("remember_many", items=items, **options, **self._unqueued)
                return
        first, second = edits[: len(edits) // 2], edits[len(edits) // 2 :]
        try:
            self.update(first)
        except NotPermitted, NotYetDurable:
            self.update(second)
            raise
        self.update(second)

    def _store(self, items: Sequence[Item], once: bool) -> dict[str, Any]:
        options = {"namespace": self._namespace, "durability": self._durability, "once": once}
        if _has_condition(items):
            options |= CHECK_LOCALLY
        done = self._client.call("remember_many", items=items, **options)
        for text in done.get("warnings", ()):
            warnings.warn(text, stacklevel=2)
        return done | {"kept_keys": [items[at]["key"] for at in done.get("kept", ())]}

    def _erase(self, ids: Sequence[str]) -> dict[str, Any]:
        done = self.forget("forget", ids=ids)
        self.wait(done["forgets"])
        return done


def _run(step: Callable[[], dict[str, Any]], attempt_count: int) -> dict[str, Any]:
    for _ in range(attempt_count - 1):
        with suppress(TransportError):
            return step()
    return step()


def _has_condition(items: Sequence[Item]) -> bool:
    return any(item.get("if_absent") or item.get("if_version") for item in items)


def _is_version_of(item: Item, memory: Memory) -> bool:
    metadata = json.loads(to_json("remember_many", item.get("metadata", {})))
    stored = dict(memory["metadata"])
    stored.pop(item.get("first_created_field", ""), None)  # the node adds it
    return (memory["text"], stored) == (item["text"], metadata)
