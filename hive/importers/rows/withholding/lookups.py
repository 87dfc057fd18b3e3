"""Asks the node which of an import's entries have something that was erased."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import cached_property
from typing import Any, Final

from hive.batches import batched, batched_by_size
from hive.graph.model import Fact
from hive.importers.model import BATCH_BYTES_MAX, Caller, Item
from hive.importers.stored import recent_versions, version_ids
from hive.importers.target import Target

BATCH_COUNT: Final = 256
"""Of the entries, ids or namespaces in one call."""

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


class Prefilter:
    """Looks up each entry once for many namespaces, because most entries match in none of them."""

    def __init__(self, client: Caller, agent: str) -> None:
        self._client = client
        self._agent = agent
        self.namespaces: list[str] = []
        self._has_match: dict[str, bool] = {}

    def positions(self, entries: Sequence[Entry]) -> list[int]:
        """Of the entries that have something erased in any of the `namespaces`."""
        keys = list(map(str, entries))
        new = [x for x, key in zip(entries, keys, strict=True) if key not in self._has_match]
        for batch in batched_by_size(new, _size_of, BATCH_BYTES_MAX, BATCH_COUNT):
            self._has_match |= dict.fromkeys(map(str, batch), False)
            for first, *others in batched(self.namespaces, BATCH_COUNT):
                place = {"namespace": first, "also_in": others, "agent": self._agent}
                for match in self._client.call("import_erased", entries=batch, **place)["matches"]:
                    self._has_match[str(batch[match["position"]])] = True
        return [at for at, key in enumerate(keys) if self._has_match[key]]


class ErasedLookups:
    def __init__(
        self,
        client: Caller,
        target: Target,
        *,
        project_terms: bool = False,
        prefilter: Prefilter | None = None,
    ) -> None:
        self._client = client
        self._prefilter = prefilter
        self._project_terms = project_terms
        self._place = {"namespace": target.namespace, "agent": target.author}
        self._version_ids: dict[str, list[str]] = {}

    @cached_property
    def _summary(self) -> Mapping[str, Any]:
        return self._client.call("import_erased", **self._place)

    @property
    def has_erasures(self) -> bool:
        return bool(self._summary["has_erasures"])

    @property
    def restored_ms(self) -> int:
        """When a restore lost the digests of an erasure in this namespace; 0 if none did."""
        return int(self._summary.get("restored_ms", 0))

    @property
    def projects(self) -> Sequence[str]:
        """For the home's namespace: those whose erasures apply there too."""
        return list(self._summary.get("projects", ()))

    def matches(self, entries: Sequence[Entry]) -> list[list[Match]]:
        """For each entry."""
        found: list[list[Match]] = [[] for _ in entries]
        positions: Sequence[int] = range(len(entries))
        if self._prefilter and entries and self.has_erasures:
            positions = self._prefilter.positions(entries)
        start = 0
        batches = batched_by_size(
            (entries[at] for at in positions), _size_of, BATCH_BYTES_MAX, BATCH_COUNT
        )
        has_terms = entries and self._project_terms and self._summary.get("has_project_terms")
        arguments = self._place | ({"project_terms": True} if has_terms else {})
        for batch in batches if has_terms or (entries and self.has_erasures) else ():
            for match in self._client.call("import_erased", entries=batch, **arguments)["matches"]:
                found[positions[start + match["position"]]].append(match)
            start += len(batch)
        return found

    def versions(self, id: str) -> list[Item]:
        return recent_versions(self._client, id)

    def version_ids(self, id: str) -> list[str]:
        if id not in self._version_ids:
            self._version_ids[id] = version_ids(self._client, id)
        return self._version_ids[id]

    def unrecorded(self, ids: Sequence[str]) -> set[str]:
        """The erased versions for which the node has recorded no digests."""
        if not (ids and self.has_erasures):
            return set(ids)
        call = self._client.call
        pages = (
            call("import_erased", versions=x, **self._place) for x in batched(ids, BATCH_COUNT)
        )
        return {id for page in pages for id in page["unrecorded"]}


def _size_of(entry: Entry) -> int:
    return len(str(entry).encode("utf-8", "replace"))
