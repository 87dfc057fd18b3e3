"""Operations that write and invalidate links."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Annotated, NotRequired, TypedDict

import trio

from hive.api import projects
from hive.api.calls.arguments import DryRun, Id, Namespace
from hive.api.calls.call import Call
from hive.api.calls.operation import Cost, operation
from hive.api.calls.results import Acknowledged, Written
from hive.api.calls.schema import Range
from hive.api.calls.times import time_of
from hive.api.graph.arguments import BATCH_COUNT_MAX, Name, node_name, require_citable, write_lock
from hive.api.lookup import current_in, life_of
from hive.batches import batched
from hive.errors import ConfigError, LocalError, NotPermitted, StateError
from hive.graph.model import Fact, checked_fact, checked_name, fact_of, format_time
from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.authority import has_authority
from hive.memory.deltas.bodies import InvalidateBody, LinkBody, LinkBodyV2, content_of
from hive.memory.deltas.delta import SALT_BYTES, Kind
from hive.memory.deltas.log import Held
from hive.memory.life_cycle import VERSION_KINDS
from hive.node import clocks
from hive.node.concurrency.pacing import paced_map
from hive.node.presentation import views
from hive.node.runtime.followers.backlog import Need
from hive.store.import_log import tagged_salt
from hive.trust.capability import INVALIDATE, LINK
from hive.wire.ids import DeltaId


class LinkItem(TypedDict):
    """A link to write. Name a memory by its full id."""

    subject: str
    relation: str
    object: str
    valid_from: NotRequired[str | int | None]
    valid_until: NotRequired[str | int | None]
    observed_by: NotRequired[str]


class BatchWritten(Acknowledged):
    """One id for each item, in order. A skipped item has the id of its earlier duplicate."""

    ids: list[str]
    written: int
    skipped: int
    body_bytes: NotRequired[Annotated[int, "Of the new links, in a dry run. It has no ids."]]


@operation(agents=True, tool="memory_link", outbox=True, needs=LINK, cost=Cost.ANSWER)
async def link(
    call: Call,
    subject: Name,
    relation: Annotated[str, "How the subject relates to the object, such as works_at."],
    object: Name,
    valid_from: Annotated[str | int | None, "When it became true (ISO 8601, inclusive)."] = None,
    valid_until: Annotated[str | int | None, "When it stopped being true (exclusive)."] = None,
    observed_by: Annotated[str, "Who or what observed it; by default the agent."] = "",
    parents: Annotated[Sequence[Id], Range(0, 32), "Ids of what informed this link."] = (),
    namespace: Namespace | None = None,
) -> Written:
    """Add a signed link between two entities or memories to the knowledge graph."""
    if earlier := call.earlier.id_of():
        return call.written(earlier)
    fact = checked_fact(
        node_name(call, subject, "subject"),
        relation,
        node_name(call, object, "object"),
        time_of(valid_from, "valid_from"),
        time_of(valid_until, "valid_until"),
        observed_by or call.chain.name,
    )
    where = call.namespace(namespace)
    require_citable(call, where, (fact.subject, fact.object))
    cited = tuple(call.find(parent).delta.id for parent in parents)
    draft = Draft(Kind.LINK, fact.to_body(clocks.entropy(SALT_BYTES)), cited)
    (id,) = await call.write(where, (draft,))
    return call.written(id)


@operation(agents=True, needs=LINK, cost=Cost.ANSWER)
async def link_many(
    call: Call,
    links: Annotated[Sequence[LinkItem], Range(0, BATCH_COUNT_MAX)],
    namespace: Namespace | None = None,
    once: Annotated[bool, "Skip links that this agent already wrote in the namespace."] = True,
    dry_run: DryRun = False,
    import_source: Annotated[str, Range(0, 64), "Set by `hive kg import`."] = "",
) -> BatchWritten:
    """Add up to 4,096 links. All are validated before any is written."""
    where, author, graph = call.namespace(namespace), call.agent.hex(), call.node.graph
    facts = await trio.to_thread.run_sync(_checked_facts, links, call.chain.name)
    if call.node.store.restored_pairs(1):
        facts = await paced_map(lambda fact: _with_current_ids(call, fact), facts)
    await paced_map(lambda fact: require_citable(call, where, (fact.subject, fact.object)), facts)
    written = partial(
        graph.read, lambda index: index.written(where, author, facts), need=Need([where])
    )
    if dry_run:
        known = await written() if once else {}
        new = [fact for fact in (dict.fromkeys(facts) if once else facts) if fact not in known]
        drafts = _drafts(dict(enumerate(new)))
        await call.check_dry_run((where, draft) for draft in drafts)
        size = sum(await paced_map(lambda each: len(each.body.to_body()), drafts))
        skipped = len(facts) - len(new)
        return {"ids": [], "written": len(new), "skipped": skipped, "body_bytes": size}
    earlier = {at: id for at in range(len(facts)) if (id := call.earlier.id_of(at))}
    if not once:
        due = [at for at in range(len(facts)) if at not in earlier]
        ids = earlier | await _write(call, where, facts, due, import_source)
        return {"ids": [ids[at].hex() for at in sorted(ids)], "written": len(ids), "skipped": 0}
    async with write_lock(call, where):
        known = await written() | {facts[at]: id for at, id in earlier.items()}
        positions = {fact: at for at, fact in enumerate(facts) if fact not in known}
        ids = earlier | await _write(call, where, facts, [*positions.values()], import_source)
        known |= {facts[at]: id for at, id in ids.items()}
    return {
        "ids": [known[fact].hex() for fact in facts],
        "written": len(ids),
        "skipped": len(facts) - len(ids),
    }


def _with_current_ids(call: Call, fact: Fact) -> Fact:
    """The id of a memory that was restored or moved stands for its reissue."""
    ends = (fact.subject, fact.object)
    subject, object = (node_name(call, end) if len(end) == 64 else end for end in ends)
    return fact._replace(subject=subject, object=object)


def _checked_facts(links: Sequence[LinkItem], agent: str) -> list[Fact]:
    facts = []
    for position, item in enumerate(links):
        try:
            fact = checked_fact(
                item["subject"],
                item["relation"],
                item["object"],
                time_of(item.get("valid_from"), "valid_from"),
                time_of(item.get("valid_until"), "valid_until"),
                item.get("observed_by", ""),
            )
        except LocalError as error:
            raise type(error)(f"links[{position}]: {error}", hint=error.hint) from None
        facts.append(fact if fact.observed_by else fact._replace(observed_by=agent))
    return facts


async def _write(
    call: Call, namespace: str, facts: Sequence[Fact], positions: Sequence[int], source: str
) -> dict[int, DeltaId]:
    """Writes the facts at these positions, and returns their ids by position."""
    drafts = _drafts({at: facts[at] for at in positions}, source)
    ids = await call.write(namespace, drafts) if drafts else ()
    return dict(zip(positions, ids, strict=True))


def _drafts(facts: Mapping[int, Fact], source: str = "") -> Sequence[Draft]:
    """The facts are given by their positions in the request."""
    entropy = clocks.entropy(SALT_BYTES * len(facts))
    salts = batched(entropy, SALT_BYTES)
    return tuple(
        Draft(Kind.LINK, fact.to_body(tagged_salt(salt, source) if source else salt), item=at)
        for (at, fact), salt in zip(facts.items(), salts, strict=True)
    )


async def _to_invalidate(call: Call, named: Held) -> Held:
    """The version that an invalidation names: normally the current one.

    The named version ends the memory too (`Life.invalidation`). It is kept if there are several
    current ones, and for a client that signs by itself, which accepts no other target.
    """
    if named.delta.header.kind not in VERSION_KINDS:
        return named
    life = await life_of(call, named)
    version = life.get(named.delta.id)
    if version is None:
        return named
    if (current := current_in(call, life)) is None:
        return replace(named, delta=replace(named.delta, body=b""))
    is_kept = len(life.heads) > 1 or call.caller.preparation is not None
    return named if is_kept and life.is_readable(version) else current


@operation(
    agents=True, tool="memory_kg_invalidate", outbox=True, needs=INVALIDATE, cost=Cost.ANSWER
)
async def kg_invalidate(
    call: Call,
    id: Id,
    valid_until: Annotated[str | int | None, "When it stopped being true; by default now."] = None,
    reason: str = "",
) -> Written:
    """Record that a link or memory of your organisation is no longer true. Nothing is erased."""
    if earlier := call.earlier.id_of():
        return call.written(earlier)
    named = await projects.to_change(call, await projects.find(call, id))
    draft = await invalidation_draft(call, id, named, valid_until, reason)
    (written,) = await call.write(named.delta.header.namespace, (draft,))
    return call.written(written)


async def invalidation_draft(
    call: Call, id: str, named: Held, valid_until: str | int | None, reason: str
) -> Draft:
    """The draft that ends a link or memory, in its namespace. Errors quote the caller's `id`."""
    target = (await _to_invalidate(call, named)).delta
    namespace, body = target.header.namespace, views.body_of(target)
    if not has_authority(call.node.trust, call.chain.leaf, namespace, target.header):
        raise NotPermitted(
            f"{id} is not a link or memory of this organisation",
            hint="to dispute it, use `hive dispute`: a link with the relation `contradicts`",
        )
    if body is None:
        raise StateError(f"the content of {id} is gone", hint=f"see `hive show {id}`")
    said = fact_of(body) if isinstance(body, LinkBody | LinkBodyV2) else content_of(body)
    if said is None:
        raise ConfigError(f"{id} is not a link or memory", hint="`hive kg query` lists link ids")
    end = time_of(valid_until, "valid_until")
    if end is not None and end < said.valid_from_ms:
        raise ConfigError(
            f"valid_until is before the start of {id} ({format_time(said.valid_from_ms)})",
            hint="to say that it was never true, give exactly its start",
        )
    if end is not None and end <= 0:
        raise ConfigError(
            "an invalidation must be dated after 1970-01-01",
            hint="forget the link and write it again with the right interval",
        )
    reason = checked_name(reason, "reason") if reason.strip() else ""
    ending = InvalidateBody(clocks.entropy(SALT_BYTES), target.id, end or 0, reason)
    return Draft(Kind.INVALIDATE, ending, (target.id,))
