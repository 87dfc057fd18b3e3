"""The clients' knowledge graph methods. Options are those of the operation of the same name."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, cast

if TYPE_CHECKING:
    from hive.api.calls.results import Written
    from hive.api.graph.entities import EntitiesFound
    from hive.api.graph.lineage import Dependents, LineageFound
    from hive.api.graph.links import BatchWritten, LinkItem
    from hive.api.graph.queries import Contradictions, CountedLinks, Paths


class GraphMethods(ABC):
    @abstractmethod
    def call(self, verb: str, **arguments: Any) -> dict[str, Any]: ...

    def link(self, subject: str, relation: str, object: str, **more: Any) -> Written:
        """Adds a signed link between two entities or memories."""
        return cast(
            "Written", self.call("link", subject=subject, relation=relation, object=object, **more)
        )

    def link_many(self, links: Sequence[LinkItem], **more: Any) -> BatchWritten:
        """Adds up to 4,096 links, skipping those that the agent already wrote."""
        return cast("BatchWritten", self.call("link_many", links=links, **more))

    def kg_invalidate(self, id: str, **more: Any) -> Written:
        """Records that a link or memory is no longer true."""
        return cast("Written", self.call("kg_invalidate", id=id, **more))

    def entity_register(self, name: str, **more: Any) -> Written:
        """Registers an entity, or adds `aliases` to it."""
        return cast("Written", self.call("entity_register", name=name, **more))

    def entity_merge(self, name: str, into: str, **more: Any) -> Written:
        """Merges two entities for this organisation's links."""
        return cast("Written", self.call("entity_merge", name=name, into=into, **more))

    def entity_split(self, name: str, **more: Any) -> Written:
        """Makes an alias a separate entity again."""
        return cast("Written", self.call("entity_split", name=name, **more))

    def entity_get_by_alias(self, alias: str, **more: Any) -> EntitiesFound:
        """Looks up an entity by any of its names."""
        return cast("EntitiesFound", self.call("entity_get_by_alias", alias=alias, **more))

    def kg_query(self, entity: str | None = None, **more: Any) -> CountedLinks:
        """One page of the links around an entity, nearest first, or an overview of the graph."""
        return cast("CountedLinks", self.call("kg_query", entity=entity, **more))

    def kg_timeline(self, entity: str, **more: Any) -> CountedLinks:
        """One page of an entity's links, in the order in which they became true."""
        return cast("CountedLinks", self.call("kg_timeline", entity=entity, **more))

    def find_paths(self, source: str, target: str, **more: Any) -> Paths:
        """One page of the paths between two entities, shortest first."""
        return cast("Paths", self.call("find_paths", source=source, target=target, **more))

    def kg_contradictions(self, entity: str | None = None, **more: Any) -> Contradictions:
        """One page of the groups of conflicting links."""
        return cast("Contradictions", self.call("kg_contradictions", entity=entity, **more))

    def lineage(self, id: str, **more: Any) -> LineageFound:
        """What informed a delta, and what it informed."""
        return cast("LineageFound", self.call("lineage", id=id, **more))

    def dependents(self, id: str | None = None, **more: Any) -> Dependents:
        """The current memories that rest on a memory, or on anything that an `author` wrote."""
        return cast("Dependents", self.call("dependents", id=id, **more))

    def dispute(self, id: str, because: str, **more: Any) -> Written:
        """Says that a memory of any organisation is wrong."""
        return cast("Written", self.call("dispute", id=id, because=because, **more))

    def confirm(self, id: str, because: str = "", **more: Any) -> Written:
        """Says that a memory of any organisation is right."""
        return cast("Written", self.call("confirm", id=id, because=because, **more))


class AsyncGraphMethods(ABC):
    """`GraphMethods` for the asynchronous client."""

    @abstractmethod
    async def call(self, verb: str, **arguments: Any) -> dict[str, Any]: ...

    async def link(self, subject: str, relation: str, object: str, **more: Any) -> Written:
        return cast(
            "Written",
            await self.call("link", subject=subject, relation=relation, object=object, **more),
        )

    async def link_many(self, links: Sequence[LinkItem], **more: Any) -> BatchWritten:
        return cast("BatchWritten", await self.call("link_many", links=links, **more))

    async def kg_invalidate(self, id: str, **more: Any) -> Written:
        return cast("Written", await self.call("kg_invalidate", id=id, **more))

    async def entity_register(self, name: str, **more: Any) -> Written:
        return cast("Written", await self.call("entity_register", name=name, **more))

    async def entity_merge(self, name: str, into: str, **more: Any) -> Written:
        return cast("Written", await self.call("entity_merge", name=name, into=into, **more))

    async def entity_split(self, name: str, **more: Any) -> Written:
        return cast("Written", await self.call("entity_split", name=name, **more))

    async def entity_get_by_alias(self, alias: str, **more: Any) -> EntitiesFound:
        return cast("EntitiesFound", await self.call("entity_get_by_alias", alias=alias, **more))

    async def kg_query(self, entity: str | None = None, **more: Any) -> CountedLinks:
        return cast("CountedLinks", await self.call("kg_query", entity=entity, **more))

    async def kg_timeline(self, entity: str, **more: Any) -> CountedLinks:
        return cast("CountedLinks", await self.call("kg_timeline", entity=entity, **more))

    async def find_paths(self, source: str, target: str, **more: Any) -> Paths:
        return cast("Paths", await self.call("find_paths", source=source, target=target, **more))

    async def kg_contradictions(self, entity: str | None = None, **more: Any) -> Contradictions:
        return cast("Contradictions", await self.call("kg_contradictions", entity=entity, **more))

    async def lineage(self, id: str, **more: Any) -> LineageFound:
        return cast("LineageFound", await self.call("lineage", id=id, **more))

    async def dependents(self, id: str | None = None, **more: Any) -> Dependents:
        return cast("Dependents", await self.call("dependents", id=id, **more))

    async def dispute(self, id: str, because: str, **more: Any) -> Written:
        return cast("Written", await self.call("dispute", id=id, because=because, **more))

    async def confirm(self, id: str, because: str = "", **more: Any) -> Written:
        return cast("Written", await self.call("confirm", id=id, because=because, **more))
