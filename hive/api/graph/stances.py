"""Operations that dispute and confirm a memory or link of any organisation."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated

from hive.api import projects
from hive.api.calls.arguments import Id, Namespace
from hive.api.calls.call import Call
from hive.api.calls.operation import Cost, operation
from hive.api.calls.results import Written
from hive.api.calls.schema import Range
from hive.api.graph.arguments import scope_of
from hive.api.lookup import current_in, life_of
from hive.api.reach.arguments import TIMEOUT_S, Reach, Timeout
from hive.api.reach.evidence import RemoteEvidence
from hive.api.reach.gathering import Gathering
from hive.errors import ConfigError, NotFound, NotPermitted, StateError
from hive.graph.evidence.lookups import ERASED, SOURCE
from hive.graph.evidence.reader import EvidenceReader
from hive.graph.marks import CONFIRMS, CONTRADICTS
from hive.graph.model import checked_fact, checked_name
from hive.graph.words import ID
from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.delta import SALT_BYTES, Kind
from hive.memory.deltas.log import Held
from hive.node import clocks
from hive.trust.capability import LINK

Because = Annotated[str, "Why, in up to 1,024 bytes. Every reader of the memory sees it."]
Grounds = Annotated[Sequence[Id], Range(0, 32), "Ids of the memories that support this."]


@operation(agents=True, tool="memory_dispute", outbox=True, needs=LINK, cost=Cost.ANSWER)
async def dispute(
    call: Call,
    id: Id,
    because: Because,
    parents: Grounds = (),
    namespace: Namespace | None = None,
    reach: Reach = "local",
    timeout_s: Timeout = TIMEOUT_S,
) -> Written:
    """Say that a memory of any organisation is wrong. It keeps its rank and shows `disputed_by`."""
    if earlier := call.earlier.id_of():
        return call.written(earlier)
    reason = checked_name(because, "because")
    target = await find_anywhere(call, id, reach, timeout_s)
    return await _write(call, target, CONTRADICTS, reason, parents, namespace)


@operation(agents=True, tool="memory_confirm", outbox=True, needs=LINK, cost=Cost.ANSWER)
async def confirm(
    call: Call,
    id: Id,
    because: Because = "",
    parents: Grounds = (),
    namespace: Namespace | None = None,
    reach: Reach = "local",
    timeout_s: Timeout = TIMEOUT_S,
) -> Written:
    """Say that a memory of any organisation is right. It then shows `confirmed_by`."""
    if earlier := call.earlier.id_of():
        return call.written(earlier)
    reason = checked_name(because, "because") if because.strip() else ""
    target = await find_anywhere(call, id, reach, timeout_s)
    return await _write(call, target, CONFIRMS, reason, parents, namespace)


async def find_anywhere(call: Call, id: str, reach: Reach, timeout_s: float) -> Held:
    """Like `Call.find`. With `federation`, it asks other holders for an absent full id.

    If they have erased that version, it returns the current one of the same memory.
    """

    try:
        return await projects.find(call, id)
    except NotFound as error:
        if reach == "local" or not ID.fullmatch(id := id.lower()):
            error.hint += "; for another node's memory, give all 64 digits and reach `federation`"
            raise

    def read(reader: EvidenceReader) -> Held | None:
        if (named := reader.cited(bytes.fromhex(id))) is None or named.delta.body:
            return named
        current = reader.view.lives(call.now_ms).of(named).current
        return reader.cited(current.id) if current else None

    gathering = Gathering(call, "", timeout_s)
    everywhere = RemoteEvidence(call, gathering, scope_of(call, ()), call.now_ms, is_brief=True)
    found = await everywhere.read(read, (), [(SOURCE, id), (ERASED, id)])
    if found is None:
        raise NotFound(
            f"no holder returned the entry {id[:12]}",
            hint=everywhere.gap or "it is forgotten, or this agent may not read it",
        )
    return call.require_in_scope(found)


async def _write(
    call: Call,
    target: Held,
    relation: str,
    reason: str,
    parents: Sequence[str],
    namespace: str | None,
) -> Written:
    if namespace is None:
        target = await projects.to_change(call, target)
    life = await life_of(call, target)
    if not call.node.retention.as_of_now(target).delta.body:  # its id still names the memory
        target = current_in(call, life) or target
    id, header = target.delta.id.hex(), target.delta.header
    if header.kind not in (Kind.MEMORY, Kind.SUPERSEDE, Kind.LINK):
        raise ConfigError(f"{id[:12]} is not a memory or link", hint=f"see `hive show {id[:12]}`")
    # An expiry ends the earlier versions at once, although their bodies are removed later.
    # So does a queued forget.
    has_expired = not life.current and any(map(life.has_expired, life.versions))
    version = life.get(target.delta.id)
    is_gone = version and (has_expired or (version.is_forgotten and not life.current))
    if is_gone or not call.node.retention.as_of_now(target).delta.body:
        raise StateError(f"the content of {id[:12]} is gone", hint=f"see `hive show {id[:12]}`")
    home, node = header.namespace, call.node
    default = projects.statement_namespace(call, home)
    where = call.namespace(namespace or (default if call.allows(LINK, default) else None))
    if not node.access.may_cite(where, home):
        hint = f"give a namespace that only holders of {home} hold, such as {home}"
        if not node.access.is_holder(home):
            hint = f"a reader may not store the ids of {home}; ask one of its holders to do this"
        raise NotPermitted(
            f"{id[:12]} is in {home}, and {where} is replicated more widely", hint=hint
        )
    if not set(node.access.holders.of(home)) <= set(node.access.holders.of(where)):
        call.warnings.append(f"written in {where}, which not every holder of {home} can read")
    fact = checked_fact(reason or id, relation, id, observed_by=call.chain.name)
    cited = tuple(call.find(parent).delta.id for parent in parents)
    draft = Draft(Kind.LINK, fact.to_body(clocks.entropy(SALT_BYTES)), cited)
    (written,) = await call.write(where, (draft,))
    return call.written(written)
