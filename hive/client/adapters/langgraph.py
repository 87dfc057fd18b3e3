"""A LangGraph store. The item `("users", "ann"), "diet"` has the hive key `users.ann..diet`."""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import UTC, datetime
from itertools import chain, islice
from typing import Any, Final

import anyio.to_thread
from langgraph.store.base import (
    BaseStore,
    GetOp,
    Item,
    ListNamespacesOp,
    MatchCondition,
    Op,
    PutOp,
    Result,
    SearchItem,
    SearchOp,
    TTLConfig,
    get_text_at_path,
    validate_op_namespace,
)

from hive.api.results import Memory
from hive.client.adapters.collection import PART_CHARACTERS, Collection, ScopeId
from hive.client.client import PAGE_COUNT, Client
from hive.errors import ConfigError
from hive.memory.metadata import METADATA_BYTES_MAX, encode_metadata, is_json_value

RANKED_COUNT_MAX: Final = 1_000
_FILTERED_BYTES_MAX: Final = METADATA_BYTES_MAX // 2


class HiveStore(BaseStore):
    """Keeps items in `NAMESPACE/langgraph.store`, and searches them with the node's model.

    `fields` are the paths of a value that a query searches; by default, all of it.
    """

    supports_ttl = True

    def __init__(
        self,
        client: Client,
        namespace: str | None = None,
        *,
        scope_id: ScopeId = None,
        fields: Sequence[str] | None = None,
        ttl: TTLConfig | None = None,
    ) -> None:
        if ttl and ttl.get("refresh_on_read"):
            raise ConfigError("a read cannot extend a memory's life", hint="put the item again")
        self._items = Collection(client, "langgraph.store", namespace, scope_id)
        self._fields, self.ttl_config = fields, ttl

    def batch(self, ops: Iterable[Op]) -> list[Result]:
        """Reads see the state before the batch, and the last put of a key wins."""
        ops = list(ops)
        for op in ops:
            validate_op_namespace(op)
        results = [self._read(op) for op in ops]
        puts = {_key(op.namespace, op.key): op for op in ops if isinstance(op, PutOp)}
        self._items.put([self._memory(key, op) for key, op in puts.items() if op.value is not None])
        for key, op in puts.items():
            if op.value is None:
                self._items.forget(key)
        return results

    async def abatch(self, ops: Iterable[Op]) -> list[Result]:
        return await anyio.to_thread.run_sync(self.batch, list(ops))

    def _read(self, op: Op) -> Result:
        if isinstance(op, GetOp):
            memory = self._items.get(_key(op.namespace, op.key))
            found = self._items.whole([memory] if memory else [])
            return next((Item(**self._fields_of(each)) for each in found), None)
        if isinstance(op, SearchOp):
            return self._search(op)
        return self._namespaces(op) if isinstance(op, ListNamespacesOp) else None

    def _search(self, op: SearchOp) -> list[SearchItem]:
        """Hits by relevance, then the other items that pass the filter, newest first."""
        prefix, stop = _key_prefix(op.namespace_prefix), op.offset + op.limit
        where = {"value": op.filter} if op.filter else None
        if op.limit <= 0:
            return []
        hits: Sequence[Any] = ()
        if op.query:
            count = min(stop, RANKED_COUNT_MAX)
            hits = self._items.recall(op.query, prefix, where=where, count=count)
        scores = {hit["key"]: float(hit["score"]) for hit in hits}
        listed = self._items.list(prefix, where=where, count=min(stop, PAGE_COUNT))
        found = chain(hits, (memory for memory in listed if memory["key"] not in scores))
        return [
            SearchItem(**self._fields_of(memory), score=scores.get(memory["key"]))
            for memory in islice(self._items.whole(found), op.offset, stop)
        ]

    def _namespaces(self, op: ListNamespacesOp) -> list[tuple[str, ...]]:
        conditions = op.match_conditions or ()
        fixed = next((each.path for each in conditions if each.match_type == "prefix"), ())
        fixed = fixed[: fixed.index("*")] if "*" in fixed else fixed
        used = {_address(memory["key"])[0] for memory in self._items.list(_key_prefix(fixed))}
        found = {
            labels[: op.max_depth]
            for labels in used
            if all(_matches(each, labels) for each in conditions)
        }
        return sorted(found)[op.offset : op.offset + op.limit]

    def _memory(self, key: str, op: PutOp) -> dict[str, Any]:
        """The value is the metadata. If it is too large, it is the text, as JSON."""
        try:
            encoded = json.dumps(dict(op.value or {}), allow_nan=False, ensure_ascii=False)
        except (TypeError, ValueError) as error:
            raise ConfigError(f"the value is not JSON: {error}", hint="convert it first") from None
        value = json.loads(encoded)
        paths = self._fields if op.index is None else op.index
        lines = [text for path in paths or () for text in get_text_at_path(value, path)]
        text = "\n".join(_lines(value) if paths is None else lines)[:PART_CHARACTERS]
        memory = {"key": key, "indexed": bool(text.strip()), "ttl_s": op.ttl and op.ttl * 60}
        if _fits(value, METADATA_BYTES_MAX):
            return memory | {"text": text, "metadata": {"value": value}}
        small: dict[str, Any] = {}
        for name in sorted(value, key=lambda name: len(str(value[name]))):
            if not _fits(small | {name: value[name]}, _FILTERED_BYTES_MAX):
                break
            small[name] = value[name]
        return memory | {"text": encoded, "metadata": {"value": small, "is_partial": True}}

    def _fields_of(self, memory: Memory) -> dict[str, Any]:
        labels, key = _address(memory["key"])
        is_partial = memory["metadata"].get("is_partial")
        text = memory["text"]
        return {
            "namespace": labels,
            "key": key,
            "value": json.loads(text) if is_partial else memory["metadata"].get("value", {}),
            "created_at": datetime.fromtimestamp(memory["created_at_ms"] / 1_000, UTC),
            "updated_at": datetime.fromtimestamp(memory["hlc_ms"] / 1_000, UTC),
        }


def _key_prefix(labels: Sequence[str]) -> str:
    """LangGraph refuses empty labels and dots in labels, so this is unambiguous."""
    return "".join(f"{label}." for label in labels)


def _key(labels: Sequence[str], key: str) -> str:
    return f"{'.'.join(labels)}..{key}"


def _address(key: str) -> tuple[tuple[str, ...], str]:
    labels, _, name = key.partition("..")
    return tuple(filter(None, labels.split("."))), name


def _matches(condition: MatchCondition, labels: tuple[str, ...]) -> bool:
    count = len(condition.path)
    part = labels[:count] if condition.match_type == "prefix" else labels[len(labels) - count :]
    return len(labels) >= count and all(
        wanted in ("*", label) for wanted, label in zip(condition.path, part, strict=True)
    )


def _fits(value: Mapping[str, Any], bytes_max: int) -> bool:
    metadata = {"value": value}
    return is_json_value(metadata) and len(encode_metadata(metadata)) <= bytes_max


def _lines(value: Mapping[str, Any]) -> Iterator[str]:
    """A value as text for other agents to read; a single string stands without its name."""
    for name, member in value.items():
        text = member if isinstance(member, str) else json.dumps(member, ensure_ascii=False)
        yield text if len(value) == 1 and text is member else f"{name}: {text}"
