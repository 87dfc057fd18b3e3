"""A LangGraph store. The item `("users", "ann"), "diet"` has the hive key `users.ann..diet`.

A read restarts an item's TTL with a write, which is batched for the items of one call. It happens
only after a tenth of the TTL and 10 s have passed (a third of a TTL under 30 s). A concurrent put
on another node wins over such a refresh; a search can show that 2 s later than `get`.
"""

from __future__ import annotations

import json
import math
import threading
import warnings
from collections import OrderedDict, deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from concurrent.futures import Future
from contextlib import contextmanager, suppress
from copy import deepcopy
from datetime import UTC, datetime
from functools import cache
from itertools import chain, groupby, islice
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

from hive.api.calls.results import Memory, Recollection
from hive.client.adapters.batches import is_pending
from hive.client.adapters.collection import TEXT_BYTES_MAX, Collection, ScopeId, shortened
from hive.client.adapters.json_values import stored_form, to_json, value_of
from hive.client.adapters.value_filter import ValueFilter
from hive.client.client import PAGE_COUNT, Client
from hive.errors import HiveError, Refused, ResourceError, StateError
from hive.node.clocks import entropy
from hive.node.clocks import read as read_clock

RANKED_COUNT_MAX: Final = 1_000
FIRST_PUT_FIELD: Final = "first_put_at_ms"
"""The metadata in which the node keeps the `created_at` of an overwritten item."""
FETCHED_OFFSET_MAX: Final = 20
"""Fetching this many items to skip them costs less than the request that narrows a filter."""
MERGED_COUNT_MIN: Final = 64
"""Fewer concurrent calls run in parallel threads, and more are merged."""
SCORE_SCALE: Final = 10**6
"""About the node's score for a good match."""
REFRESH_STEP_MS: Final = 10_000
"""A refresh must move the expiry this far, but by a tenth to a third of the TTL."""
REFRESHED_VERSION_COUNT: Final = 32
RECENT_US: Final = 2_000_000


class _RecentIds:
    """The ids that any thread added within `RECENT_US`."""

    def __init__(self) -> None:
        self._lock, self._ends_us = threading.Lock(), OrderedDict[str, int]()

    def __contains__(self, id: str) -> bool:
        return self._ends_us.get(id, 0) > read_clock().monotonic_us

    def add(self, ids: Iterable[str]) -> list[str]:
        """Returns those that are new."""
        with self._lock:
            while self._ends_us and next(iter(self._ends_us)) not in self:
                self._ends_us.popitem(last=False)
            new = [id for id in ids if id not in self._ends_us]
            self._ends_us.update(dict.fromkeys(new, read_clock().monotonic_us + RECENT_US))
        return new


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
        durability: str = "",
    ) -> None:
        self._items = Collection(client, "langgraph.store", namespace, scope_id, durability)
        self._may_refresh = True
        self._was_approximate = False
        """Whether the latest recall was. The next query then skips a recall that it cannot use."""
        self._refreshed, self._compared = _RecentIds(), _RecentIds()
        self._waiting: deque[tuple[Op, Future[Result]]] = deque()
        self._fields, self.ttl_config = fields, ttl

    def batch(self, ops: Iterable[Op]) -> list[Result]:
        """Reads see the state before the batch, and the last put of a key wins."""
        ops = list(ops)
        for op in ops:
            validate_op_namespace(op)
        touched: list[Memory] = []
        results = [self._read(op, touched) for op in ops]
        puts = {_key(op.namespace, op.key): op for op in ops if isinstance(op, PutOp)}
        # An item with a TTL of 0 expires at once.
        kept = {key: op for key, op in puts.items() if op.value is not None and op.ttl != 0}
        stored = [self._memory(key, op) for key, op in kept.items()]
        self._refresh([each for each in touched if each["key"] not in puts])
        self._items.put(stored, deleted=[key for key in puts if key not in kept])
        return results

    async def abatch(self, ops: Iterable[Op]) -> list[Result]:
        """Like LangGraph's own stores, it merges a backlog of single operations."""
        if len(ops := list(ops)) != 1:
            return await anyio.to_thread.run_sync(self.batch, ops)
        self._waiting.append((ops[0], outcome := Future[Result]()))
        try:
            return [await anyio.to_thread.run_sync(self._serve_until, outcome)]
        finally:
            outcome.cancel()

    def _serve_until(self, outcome: Future[Result]) -> Result:
        """Runs waiting operations until a thread has taken the one with this outcome."""
        while self._waiting and not (outcome.running() or outcome.done()):
            taken, count = [], len(self._waiting)
            with suppress(IndexError):  # another thread took the rest
                for _ in range(count if count >= MERGED_COUNT_MIN else 1):
                    op, future = self._waiting.popleft()
                    taken += [(op, future)] if future.set_running_or_notify_cancel() else []
            self._run_merged([each for each in taken if not isinstance(each[0], PutOp)])
            # The calls are concurrent, so any order is right. A deletion goes last, to be run.
            puts = [(op, future) for op, future in taken if isinstance(op, PutOp)]
            self._run_merged(sorted(puts, key=lambda each: each[0].value is None))
        return outcome.result()

    def _run_merged(self, calls: Sequence[tuple[Op, Future[Result]]]) -> None:
        """Equal reads run once. After a failure each call runs alone, to get its own outcome."""
        try:
            names = [at if isinstance(op, PutOp) else repr(op) for at, (op, _) in enumerate(calls)]
            ops = {name: op for name, (op, _) in zip(names, calls, strict=True)}
            results = dict(zip(ops, self.batch(ops.values()) if ops else (), strict=True))
            copies = [deepcopy(results[name]) for name in names]
        except Exception as error:  # noqa: BLE001 (each caller raises it)
            is_shared = isinstance(error, ResourceError) or (
                isinstance(error, HiveError) and is_pending(error)
            )
            for call in calls:
                if is_shared or len(calls) == 1:
                    call[1].set_exception(error)
                else:
                    self._run_merged([call])
        else:
            for (_, future), result in zip(calls, copies, strict=True):
                future.set_result(result)

    def _read(self, op: Op, touched: list[Memory]) -> Result:
        """Adds the items whose TTL the read restarts to `touched`."""
        if isinstance(op, GetOp):
            memory = self._items.get(_key(op.namespace, op.key))
            found = self._load([memory] if memory else [], 1, touched if op.refresh_ttl else [])
            return next((Item(**_fields_of(each)) for each in found), None)
        if isinstance(op, SearchOp):
            return self._search(op, touched if op.refresh_ttl else [])
        return self._namespaces(op) if isinstance(op, ListNamespacesOp) else None

    def _search(self, op: SearchOp, touched: list[Memory]) -> list[SearchItem]:
        """Hits by relevance, then the other items that pass the filter, newest first."""
        if op.limit <= 0:
            return []
        prefix = _key_prefix(op.namespace_prefix)
        wanted = ValueFilter(self._items, prefix, op.filter)
        if not op.query:
            if op.offset > FETCHED_OFFSET_MAX:  # the node can skip items only by an exact filter
                wanted.narrow()
            skipped = op.offset if wanted.is_exact else 0
            count = min(op.offset - skipped + op.limit, PAGE_COUNT)
            listed = self._items.list(prefix, where=wanted.where, offset=skipped, count=count)
            rest = islice(wanted.passing(listed), op.offset - skipped, None)
            return [SearchItem(**_fields_of(each)) for each in self._load(rest, op.limit, touched)]
        scores: dict[str, float] = {}
        hits = self._ranked(op, prefix, wanted, scores)
        count = min(2 * (op.offset + op.limit) + 16, PAGE_COUNT)
        listed = self._items.list(prefix, where=wanted.where, count=count)
        others = _indexed_first(memory for memory in listed if memory["key"] not in scores)
        rest = islice(wanted.passing(chain(hits, others)), op.offset, None)
        page = self._load(rest, op.limit, touched)
        return [
            SearchItem(
                **_fields_of(each),
                score=scores.get(each["key"], 0.0) if each.get("indexed", True) else None,
            )
            for each in page
        ]

    def _ranked(
        self, op: SearchOp, prefix: str, wanted: ValueFilter, scores: dict[str, float]
    ) -> Iterator[Memory]:
        """The hits of a query, whose scores it adds to `scores`.

        One recall up to the end of the page usually starts with the hits of the earlier pages.
        Where it may not, every page repeats the same recalls, of one, three, nine pages and so on,
        and takes from each only the new hits.
        """

        @cache
        def recall(count: int) -> Recollection:
            found = self._items.recall(op.query, prefix, where=wanted.where, count=count)
            self._was_approximate = not found["exact"]
            return found

        count = min(op.offset + op.limit, RANKED_COUNT_MAX)
        if self._was_approximate or not _extends_shorter_recalls(recall(count)):
            count = min(op.limit, RANKED_COUNT_MAX)
        while True:
            hits = recall(count)["hits"]
            for hit in hits:
                if hit["key"] not in scores:
                    scores[hit["key"]] = math.tanh(hit["score"] / SCORE_SCALE)
                    yield hit
            if len(hits) < count or count == RANKED_COUNT_MAX:
                return
            count = min(3 * count, RANKED_COUNT_MAX)

    def _load(self, memories: Iterable[Memory], count: int, touched: list[Memory]) -> list[Memory]:
        """The first `count` whole items. The last is refreshed first, which keeps their order."""
        # Comparing costs a request for each item, so a page reuses recent results.
        latest = (
            x if count > 1 and x["id"] in self._compared else self._latest_put(x) for x in memories
        )
        page = list(islice(self._items.whole(latest), count))
        touched += reversed(page)
        return page

    def _refresh(self, memories: Sequence[Memory]) -> None:
        """Restarts the TTLs that are due. Of the threads that read one version, one writes."""
        due = {each["id"]: each for each in memories if self._may_refresh and _is_due(each)}
        latest = {due[id]["key"]: due[id] for id in self._refreshed.add(due)}
        with self._writing_on_read():
            self._items.update([(each, _restarted(each)) for each in latest.values()])

    def _latest_put(self, memory: Memory) -> Memory:
        """A refresh on one node must not displace a concurrent put on another."""
        if "put_at_ms" not in memory["metadata"]:
            return memory
        versions = self._items.versions(memory["key"], REFRESHED_VERSION_COUNT)
        latest = max((memory, *versions), key=_put_at_ms)
        if latest is memory:
            self._compared.add([memory["id"]])
        elif self._may_refresh:
            with self._writing_on_read():
                self._items.restore(latest, memory)
        return latest

    @contextmanager
    def _writing_on_read(self) -> Iterator[None]:
        """A failed write must not fail the read."""
        try:
            with suppress(StateError):  # the item was replaced or erased meanwhile
                yield
        except HiveError as error:
            if isinstance(error, Refused) and is_pending(error):
                self._may_refresh = False  # every read would request another approval
            warnings.warn(f"a read could not refresh an item's TTL: {error}", stacklevel=2)

    def _namespaces(self, op: ListNamespacesOp) -> list[tuple[str, ...]]:
        conditions = op.match_conditions or ()
        fixed = next((each.path for each in conditions if each.match_type == "prefix"), ())
        fixed = fixed[: fixed.index("*")] if "*" in fixed else fixed
        stop = op.offset + max(op.limit, 0)
        used = (_address(x)[0] for x in self._items.key_prefixes(_key_prefix(fixed), "..", stop))
        found = (x[: op.max_depth] for x in used if all(_matches(each, x) for each in conditions))
        return [labels for labels, _ in islice(groupby(found), op.offset, stop)]

    def _memory(self, key: str, op: PutOp) -> dict[str, Any]:
        encoded = to_json(op.value or {})
        value = json.loads(encoded)
        paths = self._fields if op.index is None else op.index
        lines = [text for path in paths or () for text in get_text_at_path(value, path)]
        text = shortened("\n".join(_lines(value) if paths is None else lines), TEXT_BYTES_MAX)
        memory = stored_form(encoded, text, paths or ())
        # The node would skip an equal put, which must move `updated_at` too.
        memory["metadata"]["put_id"] = entropy(8).hex()
        memory["first_created_field"] = FIRST_PUT_FIELD
        return memory | {"key": key, "indexed": bool(text.strip()), "ttl_s": op.ttl and op.ttl * 60}


def _fields_of(memory: Memory) -> dict[str, Any]:
    labels, key = _address(memory["key"])
    return {
        "namespace": labels,
        "key": key,
        "value": value_of(memory),
        "created_at": datetime.fromtimestamp(_first_put_at_ms(memory) / 1_000, UTC),
        "updated_at": datetime.fromtimestamp(_put_at_ms(memory) / 1_000, UTC),
    }


def _extends_shorter_recalls(found: Recollection) -> bool:
    """An approximate recall has its own order at each count, and ended hits go last at each."""
    return found["exact"] and all(hit.get("state") == "current" for hit in found["hits"])


def _is_due(memory: Memory) -> bool:
    """Whether a refresh would move the item's expiry far enough to be worth a write."""
    if memory.get("queued") or not memory.get("expires_at_ms"):
        return False
    ttl_ms = _ttl_ms(memory)
    gain_ms = read_clock().wall_us // 1_000 + ttl_ms - memory["expires_at_ms"]
    return gain_ms > max(ttl_ms / 10, min(REFRESH_STEP_MS, ttl_ms / 3))


def _restarted(memory: Memory) -> dict[str, Any]:
    """The changes that restart an item's TTL."""
    kept = {"ttl_ms": _ttl_ms(memory), "put_at_ms": _put_at_ms(memory)}
    return {"ttl_s": kept["ttl_ms"] / 1_000, "metadata": memory["metadata"] | kept}


def _ttl_ms(memory: Memory) -> int:
    return int(memory["metadata"].get("ttl_ms", memory["expires_at_ms"] - memory["hlc_ms"]))


def _first_put_at_ms(memory: Memory) -> int:
    return int(memory["metadata"].get(FIRST_PUT_FIELD, memory["created_at_ms"]))


def _put_at_ms(memory: Memory) -> int:
    return int(memory["metadata"].get("put_at_ms", memory["hlc_ms"]))


def _indexed_first(memories: Iterable[Memory]) -> Iterator[Memory]:
    """Moves items without a score back, by up to one page."""
    waiting: list[Memory] = []
    for memory in memories:
        if memory.get("indexed", True):
            yield memory
            continue
        waiting.append(memory)
        if len(waiting) > PAGE_COUNT:
            yield waiting.pop(0)
    yield from waiting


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


def _lines(value: Mapping[str, Any]) -> Iterator[str]:
    """A value as text for other agents to read; a single string stands without its name."""
    for name, member in value.items():
        text = member if isinstance(member, str) else json.dumps(member, ensure_ascii=False)
        yield text if len(value) == 1 and text is member else f"{name}: {text}"
