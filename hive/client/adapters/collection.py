"""What the adapters share: texts of any length by key, in a namespace of the adapter's own.

A text that exceeds a memory is split. Its first part is the memory under the key, and the other
parts are written before it, under keys derived from the text. A reader therefore sees a whole
version or none. The node knows this layout (`hive.memory.parts`), and erases an item whole.
"""

from __future__ import annotations

import hashlib
import math
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import nullcontext, suppress
from functools import cached_property
from typing import Any, Final

from hive.api.calls.arguments import KEY_COUNT_MAX
from hive.api.calls.results import Capabilities, Memory, Recollection
from hive.batches import batched
from hive.client.adapters.batches import CHECK_LOCALLY, Item, Writer, requests_of
from hive.client.client import Client
from hive.client.previews import preview
from hive.errors import ConfigError, NotFound, NotPermitted, NotYetDurable
from hive.memory.parts import PART_CHARACTERS, PART_SUFFIX, PARTS_FIELD, listed_parts, parts_prefix
from hive.truncation import truncate_utf8

ScopeId = str | Sequence[str] | None

TEXT_BYTES_MAX: Final = 64 * 1_024
QUERY_BYTES_MAX: Final = TEXT_BYTES_MAX // 3
"""Unicode normalisation can triple the size of a text."""
PREFIX_COUNT_MAX: Final = 1_000
CHECKED_COUNT_MAX: Final = 256
"""The entries in one call of `import_erased`."""


class Collection:
    """The items of one adapter and one organisation."""

    def __init__(
        self,
        client: Client,
        name: str,
        namespace: str | None,
        scope_id: ScopeId,
        durability: str = "",
    ) -> None:
        """`name` is the last segment. It contains a dot, so no scope id maps to it."""
        if not isinstance(client, Client):
            package = Client.__module__.removesuffix(".client")
            raise ConfigError(
                f"the adapter needs a {package}.Client, not a {type(client).__module__}."
                f"{type(client).__name__}",
                hint=f"pass the result of {package}.connect(...), also in async code",
            )
        self._client, self._name, self._durability = client, name, durability
        self._parent: dict[str, Any] = {"namespace": namespace}
        if scope_id is not None:
            self._parent["scope_id"] = scope_id

    @cached_property
    def namespace(self) -> str:
        return f"{self._client.call('destination', **self._parent)['namespace']}/{self._name}"

    @cached_property
    def _capabilities(self) -> Capabilities:
        return self._client.capabilities()

    @cached_property
    def _writer(self) -> Writer:
        return Writer(self._client, self.namespace, self._durability)

    @cached_property
    def _own(self) -> dict[str, Any]:
        """The filter for these items. Another organisation may use the same keys."""
        org = self._capabilities["org_id"]
        return {"namespace": self.namespace, "org": org, "kinds": [self._name]}

    def put(
        self, items: Iterable[Item], *, once: bool = False, deleted: Sequence[str] = ()
    ) -> Sequence[str]:
        """Stores items of `remember_many` in order and forgets the keys in `deleted`, or neither.

        Each item has a `key`. With `head_length`, only that many characters of it are searched.
        Returns the keys whose memories `if_absent` has left in place.
        """
        parts: list[Item] = []
        heads: list[Item] = []
        kept: list[str] = []
        for item in items:
            *further, head = self._split(item)
            # The node would skip only the head, and the parts would bring back a deleted text.
            if further and once and item.get("if_absent") and self.get(item["key"]):
                kept.append(item["key"])
            else:
                parts += further
                heads.append(head)
        if len(deleted) == 1 and not heads:
            self.forget(deleted[0])
            return kept
        erased = self.forgettable_ids(deleted)
        with self._writer.undoing(heads) if len(heads) + bool(erased) > 1 else nullcontext():
            return kept + self._writer.write([*parts, *heads], erased, once=once)

    def marker(self, key: str) -> dict[str, Any]:
        """An empty item that `list` leaves out, and that `forget_all` erases with `key`."""
        return {"key": f"\0{key}", "text": "", "indexed": False, "kind": self._name + PART_SUFFIX}

    def update(self, edits: Sequence[tuple[Memory, Item]]) -> None:
        """Gives items a new `ttl_s` and `metadata`. It skips those that have changed since."""
        if edits:
            self._writer.update(edits)

    def restore(self, version: Memory, current: Memory) -> None:
        """Makes an earlier version the current one; raises `Conflict`."""
        self._writer.restore(version, current["id"])

    def versions(self, key: str, count: int) -> Sequence[Memory]:
        """The latest versions, the current one first."""
        try:
            return self._client.history(key=key, namespace=self.namespace, count=count)["memories"]
        except NotFound:
            return ()

    def get(self, key: str) -> Memory | None:
        try:
            return self._client.get(key=key, namespace=self.namespace)
        except NotFound:
            return None

    def get_many(self, keys: Sequence[str]) -> dict[str, Memory]:
        """The items that exist, by key."""
        return {
            memory["key"]: memory
            for some in batched(keys, KEY_COUNT_MAX)
            for memory in self._client.get_many(keys=some, namespace=self.namespace)["memories"]
        }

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

    def key_prefixes(self, key_prefix: str, delimiter: str, count: int) -> Iterator[str]:
        """The distinct starts of keys up to a delimiter, sorted. `count` sizes the first page."""
        asked = {"namespace": self.namespace, "kinds": [self._name], "key_prefix": key_prefix}
        count, last = min(count, PREFIX_COUNT_MAX), ""
        while True:
            page = self._client.call(
                "key_prefixes", delimiter=delimiter, start_after=last, count=count, **asked
            )["prefixes"]
            yield from page
            if len(page) < count:
                return
            count, last = PREFIX_COUNT_MAX, page[-1]

    def recall(self, query: str, key_prefix: str, **options: Any) -> Recollection:
        """The best matches for the start of a query. Equal texts stay separate hits."""
        options |= {"key_prefix": key_prefix, "fold": False, **self._own}
        return self._client.recall(shortened(query, QUERY_BYTES_MAX), **options)

    def forgettable_ids(self, keys: Sequence[str]) -> Sequence[str]:
        """What forgetting these keys would erase; raises `NotPermitted`."""
        ids: list[str] = []
        for key in keys:
            plan, _ = preview(self._client.call, "forget", key=key, namespace=self.namespace)
            ids += [*(each["id"] for each in plan["targets"]), *plan.get("pending_writes", ())]
        return ids

    def forget_ids(self, ids: Sequence[str]) -> None:
        """Erases what `forgettable_ids` returned."""
        self._writer.write([], ids, once=False)

    def subjects_erased_ms(self, texts: Mapping[str, str]) -> dict[str, float]:
        """For each text with a term that `hive subject erase` took from this namespace, the time of
        the latest such erasure. It is infinite for a term without a date."""
        scope = self._parent.get("scope_id", ())
        scope_ids = [scope] if isinstance(scope, str) else list(scope)
        pieces = [
            (key, {"names": [text[start : start + 2 * PART_CHARACTERS], *scope_ids]})
            for key, text in texts.items()
            for start in range(0, len(text), PART_CHARACTERS)  # they overlap, so no term is cut
        ]
        found: dict[str, float] = {}
        start = 0
        for request in requests_of([entry for _, entry in pieces]):
            for entries in batched(request, CHECKED_COUNT_MAX):
                done = self._client.call("import_erased", namespace=self.namespace, entries=entries)
                for match in done["matches"]:
                    key, _ = pieces[start + match["position"]]
                    found[key] = max(found.get(key, 0), match.get("erased_ms", math.inf))
                start += len(entries)
        return found

    def forget(self, key: str, if_version: str | None = None) -> bool:
        """Erases every version. Of several concurrent callers on one node, one gets True."""
        condition = {"if_version": if_version, **CHECK_LOCALLY} if if_version else {}
        done = self._writer.forget("forget", key=key, namespace=self.namespace, **condition)
        self._writer.wait(done["forgets"])
        return "memory" in done

    def forget_all(self, key_prefix: str) -> None:
        self._forget_matching(
            [(key_prefix, self._name), (f"\0{key_prefix}", self._name + PART_SUFFIX)]
        )

    def _forget_matching(self, prefixes_and_kinds: Sequence[tuple[str, str]]) -> None:
        """Checks the agent's rights first and waits for replicas last, so as not to stop midway."""
        forgets: list[Item] = []
        late: list[str] = []
        for key_prefix, kind in prefixes_and_kinds:
            wanted: dict[str, Any] = self._own | {"key_prefix": key_prefix, "kinds": [kind]}
            while self._client.list(count=1, **wanted)["memories"]:
                try:
                    plan, _ = preview(self._client.call, "forget_matching", **wanted)
                except NotPermitted as error:
                    raise ConfigError(
                        f"this agent may not forget another agent's items in {self.namespace}",
                        hint="issue it with `forget_any`",
                    ) from error
                if not plan["targets"]:  # what is listed belongs to an item that was put meanwhile
                    break
                try:
                    forgets += self._writer.forget("forget_matching", **wanted)["forgets"]
                except NotYetDurable as error:
                    late += error.ids
        if late:
            self._client.wait_durable(late, durability=self._durability)
        self._writer.wait(forgets)

    def _split(self, item: Mapping[str, Any]) -> Iterator[dict[str, Any]]:
        """The further parts, if any, then the memory under the key."""
        text = well_formed(item["text"])
        head = {"kind": self._name, **item, "text": text, "verbatim": True}
        content, length = text.encode(), head.pop("head_length", None)
        if length or len(content) > TEXT_BYTES_MAX:
            # The key of a part depends on where the text is cut, so that no part ever changes.
            content += b"\xff%d" % length if length else b""
            length = length or PART_CHARACTERS
            prefix = f"{parts_prefix(item['key'])}{hashlib.sha256(content).hexdigest()[:32]}/"
            starts = range(length, len(text), PART_CHARACTERS)
            for number, start in enumerate(starts, 1):
                yield {
                    "key": f"{prefix}{number}",
                    "text": text[start : start + PART_CHARACTERS],
                    "kind": self._name + PART_SUFFIX,
                    "verbatim": True,
                    "indexed": False,
                    "ttl_s": item.get("ttl_s"),
                }
            head["text"] = text[:length]
            head["metadata"] = {**item.get("metadata", {}), PARTS_FIELD: [prefix, len(starts)]}
        yield head


def well_formed(text: str) -> str:
    """Replaces each lone surrogate, which a cut inside an emoji leaves, with U+FFFD."""
    return text.encode("utf-16-le", "surrogatepass").decode("utf-16-le", "replace")


def shortened(text: str, bytes_max: int) -> str:
    """The start of a text that fits this many bytes of UTF-8."""
    return truncate_utf8(well_formed(text[:bytes_max]), bytes_max)


def key_prefix_of(*ids: str) -> str:
    """A key prefix that no other sequence of as many ids starts with."""
    return "".join(f"{len(id)}:{id}/" for id in ids)
