"""Asks the node which of an import's entries have something that was erased."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from functools import cached_property
from typing import Any, Final

from hive.errors import ConfigError
from hive.graph.model import Fact
from hive.importers.model import BATCH_BYTES_MAX, Caller, Item
from hive.importers.rows.history import chunks, is_unknown_operation
from hive.importers.stored import recent_versions, version_ids
from hive.importers.target import Target

BATCH_COUNT: Final = 256
EARLIER_NODE_WARNING: Final = (
    "the node still runs an earlier release, so only erased records stay out, and not their text "
    "in other files. Restart it before you import again"
)

Entry = Mapping[str, Any]
Match = Mapping[str, Any]
"""See the operation `import_erased`."""


def entry_of(value: Item | Fact | str, *, is_row: bool = False) -> Entry:
    """A string is the name of an entity."""
    if isinstance(value, str):
        return {"names": [value]}
    if isinstance(value, Fact):
        return {"names": [value.subject, value.relation, value.object, value.observed_by]}
    fields = {name: getattr(value, name) for name in ("text", "title", "metadata", "source")}
    return fields | {"names": [*value.tags, value.kind, value.key or ""], "is_row": is_row}


class ErasedLookups:
    def __init__(self, client: Caller, target: Target) -> None:
        self._client = client
        self._place = {"namespace": target.namespace, "agent": target.author}
        self._version_ids: dict[str, list[str]] = {}
        self.warnings: list[str] = []

    @cached_property
    def has_erasures(self) -> bool:
        try:
            return bool(self._client.call("import_erased", **self._place)["has_erasures"])
        except ConfigError as error:
            if not is_unknown_operation(error):
                raise
            self.warnings.append(EARLIER_NODE_WARNING)
            return False

    def matches(self, entries: Sequence[Entry]) -> list[list[Match]]:
        """For each entry."""
        found: list[list[Match]] = [[] for _ in entries]
        start = 0
        for batch in _batches(entries) if entries and self.has_erasures else ():
            for match in self._client.call("import_erased", entries=batch, **self._place)[
                "matches"
            ]:
                found[start + match["position"]].append(match)
            start += len(batch)
        return found

    def versions(self, id: str) -> list[Item]:
        return recent_versions(self._client, id)

    def version_ids(self, id: str) -> list[str]:
        if id not in self._version_ids:
            self._version_ids[id] = version_ids(self._client, id)
        return self._version_ids[id]

    def unrecorded(self, ids: Sequence[str]) -> set[str]:
        """The erased versions without digests, such as those that release 0.12 forgot."""
        if not (ids and self.has_erasures):
            return set(ids)
        call = self._client.call
        pages = (call("import_erased", versions=x, **self._place) for x in chunks(ids, BATCH_COUNT))
        return {id for page in pages for id in page["unrecorded"]}


def _batches(entries: Sequence[Entry]) -> Iterator[list[Entry]]:
    batch: list[Entry] = []
    size = 0
    for entry in entries:
        entry_size = len(str(entry).encode("utf-8", "replace"))
        if batch and (len(batch) == BATCH_COUNT or size + entry_size > BATCH_BYTES_MAX):
            yield batch
            batch = []
            size = 0
        batch.append(entry)
        size += entry_size
    yield batch
