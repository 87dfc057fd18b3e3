"""Operations that register, merge, split and look up entities."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Annotated, NotRequired, TypedDict

import trio

from hive.api.calls.arguments import Namespace, Prefix
from hive.api.calls.call import Call
from hive.api.calls.operation import Cost, operation
from hive.api.calls.results import Warned, Written
from hive.api.calls.schema import Range
from hive.api.graph.arguments import BATCH_COUNT_MAX, AsOf, require_citable, scope_of, write_lock
from hive.api.graph.links import BatchWritten
from hive.api.graph.queries import Follow, Suggestion, past_scope, suggested
from hive.errors import ConfigError, StateError
from hive.graph.model import Scope, checked_name
from hive.graph.query.paging import suggestions
from hive.graph.query.view import View, WorkLimitReached
from hive.graph.query.walks import Graph
from hive.memory.deltas.authoring import NO_ITEM, Draft
from hive.memory.deltas.bodies import ALIAS_COUNT_MAX, EntityBody
from hive.memory.deltas.delta import SALT_BYTES, Kind
from hive.memory.stored_text import TextSource, derived, stored
from hive.node import clocks
from hive.node.runtime.followers.graph_indexer import need_of
from hive.trust.capability import ENTITY, RECALL
from hive.wire.ids import DeltaId

Aliases = Annotated[Sequence[str], Range(0, ALIAS_COUNT_MAX), "Other names of the entity."]
_Entity = tuple[str, tuple[str, ...]]


class EntityItem(TypedDict):
    name: str
    aliases: NotRequired[Aliases]


class EntityView(TypedDict):
    """An entity as one organisation defines it; `ids` are its statements about the name asked."""

    name: str
    aliases: list[str]
    org: str
    org_name: str
    ids: list[str]
    via: NotRequired[Annotated[str, "`spelling` or `alias`, if found by a suggested name."]]


class EntitiesFound(Warned):
    entities: list[EntityView]
    final: bool
    suggestions: NotRequired[list[Suggestion]]


@operation(agents=True, tool="memory_entity_register", needs=ENTITY, cost=Cost.ANSWER)
async def entity_register(
    call: Call, name: str, aliases: Aliases = (), namespace: Namespace | None = None
) -> Written:
    """Register an entity, or add aliases to it. Aliases apply to your organisation's links."""
    done = await _register(call, call.namespace(namespace), [{"name": name, "aliases": aliases}])
    return call.written(DeltaId(bytes.fromhex(done["ids"][0])))


@operation(agents=True, needs=ENTITY, cost=Cost.ANSWER)
async def entity_register_many(
    call: Call,
    entities: Annotated[Sequence[EntityItem], Range(0, BATCH_COUNT_MAX)],
    namespace: Namespace | None = None,
) -> BatchWritten:
    """Register up to 4,096 entities. Those already registered with these aliases are skipped."""
    return await _register(call, call.namespace(namespace), entities)


async def _register(call: Call, namespace: str, items: Sequence[EntityItem]) -> BatchWritten:
    org = call.chain.org.hex()

    def check(graph: Graph) -> list[tuple[_Entity, bytes | None]]:
        entities = [
            (checked_name(item["name"]), tuple(map(checked_name, item.get("aliases", ()))))
            for item in items
        ]
        claimed: dict[str, str] = {}
        for name, aliases in entities:
            for alias in (name, *aliases):
                if claimed.setdefault(alias, name) != name:
                    raise _alias_taken(alias, claimed[alias])
        return [
            (entity, call.earlier.id_of(at) or _registration(graph, org, *entity))
            for at, entity in enumerate(entities)
        ]

    async with write_lock(call, namespace):
        checked = await _read(call, scope_of(call, [namespace]), check)
        known = {entity: id for entity, id in checked if id}
        new = {entity: at for at, (entity, _) in enumerate(checked) if entity not in known}
        known.update(zip(new, await _write(call, namespace, "define", new), strict=True))
    ids = [known[entity].hex() for entity, _ in checked]
    written_count = len(new) + len(call.earlier.ids)
    return {"ids": ids, "written": written_count, "skipped": len(ids) - written_count}


def _registration(graph: Graph, org: str, name: str, aliases: Sequence[str]) -> bytes | None:
    """The id of the newest statement about the entity, if it already has all these aliases."""
    root, is_complete = graph.entities.canonical(org, name), True
    for alias in aliases:
        owner = graph.entities.canonical(org, alias)
        if owner not in (root, alias):
            raise _alias_taken(alias, owner)
        if alias != name != root:
            raise _alias_taken(name, root)
        is_complete &= owner == root
    own = [naming.id for naming in graph.view.namings(name) if naming.origin.org == org]
    return own[-1] if own and is_complete else None


def _alias_taken(alias: str, owner: str) -> ConfigError:
    return ConfigError(
        derived(f"{alias!r} is already a name of {owner!r}", owner),
        hint="use that entity, merge the two, or split the name off first",
    )


@operation(agents=True, tool="memory_entity_merge", needs=ENTITY, cost=Cost.ANSWER)
async def entity_merge(
    call: Call,
    name: Annotated[str, "The entity whose names become aliases."],
    into: Annotated[str, "The entity that keeps its name."],
    namespace: Namespace | None = None,
) -> Written:
    """Merge two entities, for your organisation's links only. A split undoes it."""
    if earlier := call.earlier.id_of():
        return call.written(earlier)
    where, org = call.namespace(namespace), call.chain.org.hex()
    names = checked_name(name), checked_name(into, "into")
    async with write_lock(call, where):
        merged, kept = await _read(
            call,
            scope_of(call, [where]),
            lambda graph: [graph.entities.canonical(org, each) for each in names],
        )
        if merged == kept:
            raise ConfigError(
                f"{name!r} and {into!r} are already one entity, so a merge would form a cycle",
                hint="to reverse a merge, split the merged name off first",
            )
        (id,) = await _write(call, where, "merge", {(kept, (merged,)): NO_ITEM})
    return call.written(id)


@operation(agents=True, tool="memory_entity_split", needs=ENTITY, cost=Cost.ANSWER)
async def entity_split(call: Call, name: str, namespace: Namespace | None = None) -> Written:
    """Make an alias or merged name a separate entity again."""
    if earlier := call.earlier.id_of():
        return call.written(earlier)
    where, org, alias = call.namespace(namespace), call.chain.org.hex(), checked_name(name)
    entity = await _read(
        call, scope_of(call, [where]), lambda graph: graph.entities.references(alias).get(org)
    )
    if entity is None:
        raise ConfigError(
            f"{alias!r} is not one of this organisation's aliases in {where}",
            hint="use the namespace in which the alias or merge was written",
        )
    (id,) = await _write(call, where, "split", {(entity, (alias,)): NO_ITEM})
    return call.written(id)


@operation(
    agents=True, read_only=True, tool="memory_entity_get_by_alias", needs=RECALL, cost=Cost.ANSWER
)
async def entity_get_by_alias(
    call: Call, alias: str, prefix: Prefix = "", as_of: AsOf = None, follow: Follow = False
) -> EntitiesFound:
    """Look up an entity by any of its names: one result for each organisation that defines it."""
    asked = checked_name(alias, "alias")

    def look_up(graph: Graph, name: str) -> list[EntityView]:
        found: dict[str, EntityView] = {}
        for _, id, origin in graph.view.namings(name):
            if origin.org not in found:
                root = graph.entities.canonical(origin.org, name)
                aliases = [each for each in graph.entities.names(origin.org, name) if each != root]
                if root == name:
                    root = stored(root, TextSource(id, origin.namespace))
                found[origin.org] = EntityView(
                    name=root, aliases=aliases, org=origin.org, org_name=origin.org_name, ids=[]
                )
            found[origin.org]["ids"].append(id.hex())
        return list(found.values())

    def with_variants(graph: Graph) -> tuple[list[EntityView], list[Suggestion]]:
        found = {(each["org"], each["name"]): each for each in look_up(graph, asked)}
        variants = suggestions(graph, (asked,), is_empty=not found)
        for variant in variants:
            if not follow or variant.via == "similar":
                continue
            for each in look_up(graph, variant.name):
                found.setdefault((each["org"], each["name"]), {**each, "via": variant.via})
        return list(found.values()), suggested(variants)

    scope, then = await past_scope(call, prefix, as_of)
    entities, similar = await _read(call, scope, with_variants)
    call.summarises_scope = bool(entities)
    for id in (DeltaId(bytes.fromhex(id)) for entity in entities for id in entity["ids"]):
        if header := call.node.history.header_of(id):
            call.disclose(header.namespace, [id])
    return {"entities": entities, "final": then.final, "suggestions": similar}


async def _read[T](call: Call, scope: Scope, function: Callable[[Graph], T]) -> T:
    try:
        return await call.node.graph.read_always(
            lambda index: function(Graph(View(index, scope))), need=need_of(scope)
        )
    except WorkLimitReached:
        raise StateError(
            "there are too many statements about these names", hint="use a narrower namespace"
        ) from None


async def _write(
    call: Call, namespace: str, action: str, positions: Mapping[_Entity, int]
) -> Sequence[DeltaId]:
    drafts = []
    for (name, aliases), position in positions.items():
        require_citable(call, namespace, (name, *aliases))
        body = EntityBody(clocks.entropy(SALT_BYTES), action, name, aliases)
        drafts.append(Draft(Kind.ENTITY, body, item=position))
        await trio.lowlevel.checkpoint()
    return await call.write(namespace, tuple(drafts)) if drafts else ()
