"""Restores what `hive kg export` records beside the links: aliases and invalidations."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Any

from hive.errors import ConfigError
from hive.graph.model import Fact, format_time

Call = Callable[..., dict[str, Any]]


class ExportedState:
    """Collects aliases and invalidations while a file is read, and writes them after its links."""

    def __init__(self) -> None:
        self.invalidated: dict[Fact, int] = {}
        """The end of each invalidated link, in Unix milliseconds."""
        self._entities: dict[str, set[str]] = {}
        """For each name, the entities that it stands for. Organisations may differ in that."""

    def note_names(self, fact: Fact, fields: Mapping[str, str]) -> None:
        for name, key in ((fact.subject, "subject_entity"), (fact.object, "object_entity")):
            if entity := fields.get(key):
                self._entities.setdefault(name, set()).add(entity)

    def restore_aliases(
        self, call: Call, where: Mapping[str, Any], stored: Iterable[Fact]
    ) -> tuple[int, list[str]]:
        """Returns the number of new aliases, and why others were left out.

        All imported links belong to one organisation. An alias is therefore restored only if it
        applied to every link with that name, so that it renames nobody else's entity. Only the
        names in `stored` count: the other links were erased, or belong to another namespace.
        """
        count = 0
        warnings = []
        used = {name for fact in stored for name in (fact.subject, fact.object)}
        for name, entities in self._entities.items():
            if name not in used:
                continue
            entity = min(entities)
            if len(entities) > 1 or self._entities.get(entity, {entity}) != {entity}:
                warnings.append(f"left out the alias {name!r}: the file's links disagree about it")
            elif entity != name:
                item = {"name": entity, "aliases": [name]}
                try:
                    count += call("entity_register_many", entities=[item], **where)["written"]
                except ConfigError as error:
                    warnings.append(f"left out the alias {name!r}: {error}")
        return count, warnings

    def restore_invalidations(
        self, call: Call, where: Mapping[str, Any], ids: Mapping[Fact, str]
    ) -> int:
        """Invalidates those of the imported links `ids` that still need it. Returns their count."""
        pending = {
            id: self.invalidated[fact] for fact, id in ids.items() if fact in self.invalidated
        }
        cursor = None
        while pending:
            page = call(
                "kg_links",
                prefix=call("destination", **where)["namespace"],
                include_invalidated=True,
                count=1_000,
                cursor=cursor,
                agent=where["agent"],
            )
            for link in page["links"]:
                if link["invalidated_by"]:
                    pending.pop(link["id"], None)
            if not (cursor := page["cursor"]):
                break
        for id, end_ms in pending.items():
            call("kg_invalidate", id=id, valid_until=format_time(end_ms), agent=where["agent"])
        return len(pending)
