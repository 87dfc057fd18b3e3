"""What the adapters share: texts of any length by key, in a namespace of the adapter's own.

A text that exceeds a memory is split. Its first part is the memory under the key, and the other
parts are written before it, under keys derived from the text. A reader therefore sees a whole
version or none. The node knows this layout (`hive.memory.parts`), and erases an item whole.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import cached_property
from typing import Any, Final

from hive.api.results import Memory
from hive.client.client import PAGE_COUNT, Client
from hive.errors import ConfigError, NotFound
from hive.memory.parts import PART_SUFFIX, PARTS_FIELD, listed_parts, parts_prefix

ScopeId = str | Sequence[str] | None

TEXT_BYTES_MAX: Final = 64 * 1_024
PART_CHARACTERS: Final = TEXT_BYTES_MAX // 4
BATCH_CHARACTERS_MAX: Final = 256 * 1_024
"""As JSON escapes, this many characters still fit an HTTP request."""


class Collection:
    """The items of one adapter and one organisation."""

    def __init__(self, client: Client, name: str, namespace: str | None, scope_id: ScopeId) -> None:
        """`name` is the last segment. It contains a dot, so no scope id maps to it."""
        if not isinstance(client, Client):
            package = Client.__module__.removesuffix(".client")
            raise ConfigError(
                f"the adapter needs a {package}.Client, not a {type(client).__module__}."
                f"{type(client).__name__}",
                hint=f"pass the result of {package}.connect(...), also in async code",
            )
        self._client, self._name = client, name
        self._parent = {"namespace": namespace, "scope_id": scope_id}

    @cached_property
    def namespace(self) -> str:
        return f"{self._client.call('destination', **self._parent)['namespace']}/{self._name}"

    @cached_property
    def _own(self) -> dict[str, Any]:
        """The filter for these items. Another organisation may use the same keys."""
        org = self._client.capabilities()["org_id"]
        return {"namespace": self.namespace, "org": org, "kinds": [self._name]}

    def put(self, items: Iterable[Mapping[str, Any]], *, once: bool = False) -> None:
        """Stores items of `remember_many` in order; each has a `key`."""
        batch: list[dict[str, Any]] = []
        size = 0
        for part in (part for item in items for part in self._split(item)):
            part_size = len(part["text"]) + len(part["key"]) + len(str(part.get("metadata")))
            if size + part_size > BATCH_CHARACTERS_MAX or len(batch) == PAGE_COUNT:
                self._client.call("remember_many", items=batch, namespace=self.namespace, once=once)
                batch, size = [], 0
            batch.append(part)
            size += part_size
        if batch:
            self._client.call("remember_many", items=batch, namespace=self.namespace, once=once)

    def get(self, key: str) -> Memory | None:
        try:
            return self._client.get(key=key, namespace=self.namespace)
        except NotFound:
            return None

    def text_of(self, memory: Memory) -> str:
        """The whole text; raises `NotFound` if a part is erased or has not arrived yet."""
        prefix, count = listed_parts(memory["metadata"])
        keys = (f"{prefix}{number}" for number in range(1, count + 1))
        parts = (self._client.get(key=key, namespace=self.namespace)["text"] for key in keys)
        return memory["text"] + "".join(parts)

    def whole(self, memories: Iterable[Memory]) -> Iterator[Memory]:
        """The items with their whole texts. One that has lost a part counts as erased."""
        for memory in memories:
            with suppress(NotFound):
                yield {**memory, "text": self.text_of(memory)}

    def list(self, key_prefix: str = "", **options: Any) -> Iterator[Memory]:
        """The items, most recently written first."""
        return self._client.memories(key_prefix=key_prefix, **self._own, **options)

    def recall(self, query: str, key_prefix: str, **options: Any) -> Sequence[Any]:
        """The best matches. Equal texts under different keys stay separate."""
        options |= {"key_prefix": key_prefix, "fold": False, **self._own}
        return self._client.recall(query, **options)["hits"]

    def forget(self, key: str, if_version: str | None = None) -> bool:
        """Erases every version. Of several concurrent callers on one node, one gets True."""
        done = self._client.forget(key=key, namespace=self.namespace, if_version=if_version)
        # For parts without a head, and for nodes of earlier releases.
        self._forget_matching(parts_prefix(key), self._name + PART_SUFFIX)
        return "memory" in done

    def forget_all(self, key_prefix: str) -> None:
        self._forget_matching(key_prefix, self._name)
        self._forget_matching(f"\0{key_prefix}", self._name + PART_SUFFIX)

    def _forget_matching(self, key_prefix: str, kind: str) -> None:
        wanted: dict[str, Any] = self._own | {"key_prefix": key_prefix, "kinds": [kind]}
        while self._client.list(count=1, **wanted)["memories"]:
            if not self._client.forget_matching(**wanted)["targets"]:
                raise ConfigError(
                    f"this agent may not forget another agent's items in {self.namespace}",
                    hint="issue it with `forget_any`",
                )

    def _split(self, item: Mapping[str, Any]) -> Iterator[dict[str, Any]]:
        """The further parts, if any, then the memory under the key."""
        head = {**item, "kind": self._name, "verbatim": True}
        text = item["text"]
        if len(content := text.encode()) > TEXT_BYTES_MAX:
            prefix = f"{parts_prefix(item['key'])}{hashlib.sha256(content).hexdigest()[:32]}/"
            starts = range(PART_CHARACTERS, len(text), PART_CHARACTERS)
            for number, start in enumerate(starts, 1):
                yield {
                    "key": f"{prefix}{number}",
                    "text": text[start : start + PART_CHARACTERS],
                    "kind": self._name + PART_SUFFIX,
                    "verbatim": True,
                    "indexed": False,
                    "ttl_s": item.get("ttl_s"),
                }
            head["text"] = text[:PART_CHARACTERS]
            head["metadata"] = {**item.get("metadata", {}), PARTS_FIELD: [prefix, len(starts)]}
        yield head


def key_prefix_of(*ids: str) -> str:
    """A key prefix that no other sequence of as many ids starts with."""
    return "".join(f"{len(id)}:{id}/" for id in ids)
