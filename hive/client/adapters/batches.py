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

from hive.api.results import Memory
from hive.client.client import Client
from hive.client.requests import to_json
from hive.errors import Conflict, HiveError, NotFound, NotYetDurable, Refused, TransportError

Item = Mapping[str, Any]

REQUEST_BYTES_MAX: Final = 1_536 * 1_024
"""Leaves room in an HTTP request for the encoding of a client that signs its own writes."""
REQUEST_ITEM_COUNT_MAX: Final = 1_024
_RESTORED: Final = [
    "key",
    "text",
    "kind",
    "metadata",
    "indexed",
    "verbatim",
    "created_at_ms",
    "expires_at_ms",
]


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

    def write(self, items: Sequence[Item], erased: Sequence[str] = (), *, once: bool) -> None:
        """Stores the items, then forgets the ids in `erased`, which cannot be taken back.

        A step that is pending does not stop the others; its error is raised at the end.
        """
        steps = [partial(self._store, each, once) for each in requests_of(items)]
        if erased:
            steps.append(partial(self._erase, erased))
        is_repeatable = once or not any(x.get("if_absent") or x.get("if_version") for x in items)
        pending: list[HiveError] = []
        for step in steps:
            try:
                _run(step, attempt_count=2 if is_repeatable and steps[1:] else 1)
            except HiveError as error:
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
        stored: dict[str, Item] = {}
        read = partial(self._client.changes, namespace=self._namespace)
        while changes := (page := read(cursor=cursor))["changes"]:
            own = (each for each in changes if not each["foreign"] and each.get("key") in items)
            stored |= {each["id"]: items[each["key"]] for each in own}
            cursor = page["cursor"]
        for id, item in reversed(stored.items()):
            # Another agent may have changed the key since. A stored undo replicates by itself.
            with suppress(Conflict, NotFound, NotYetDurable):
                current, *earlier = self._client.history(id, count=2)["memories"]
                if not _is_version_of(item, current):
                    continue
                if earlier:
                    self.restore(earlier[0], id)
                else:
                    self._client.forget(key=item["key"], namespace=self._namespace, if_version=id)

    def _store(self, items: Sequence[Item], once: bool) -> None:
        options = {"namespace": self._namespace, "durability": self._durability, "once": once}
        for text in self._client.call("remember_many", items=items, **options).get("warnings", ()):
            warnings.warn(text, stacklevel=2)

    def _erase(self, ids: Sequence[str]) -> None:
        self.wait(self._client.forget(ids)["forgets"])


def _run(step: Callable[[], None], attempt_count: int) -> None:
    for _ in range(attempt_count - 1):
        with suppress(TransportError):
            return step()
    return step()


def _is_version_of(item: Item, memory: Memory) -> bool:
    metadata = json.loads(to_json("remember_many", item.get("metadata", {})))
    return (memory["text"], memory["metadata"]) == (item["text"], metadata)
