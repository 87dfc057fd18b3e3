"""The operations behind the import commands' history. They are not MCP tools."""

from __future__ import annotations

import json
from collections.abc import Iterable, Sequence
from functools import partial
from itertools import islice
from typing import Annotated, Any, Final, Literal, NotRequired, TypedDict, cast

import trio

from hive.api import projects
from hive.api.calls.admission import decide
from hive.api.calls.arguments import VERSION_ID_COUNT_MAX, Cursor, Namespace
from hive.api.calls.call import Call
from hive.api.calls.cursors import open_cursor, seal_cursor
from hive.api.calls.operation import Cost, operation
from hive.api.calls.schema import Range
from hive.api.memories.import_lookups import VersionIds, parse_ids
from hive.errors import ConfigError, NotPermitted
from hive.graph.life_cycle.lives import LifeReader
from hive.graph.marks import MarkKind
from hive.graph.storage.index import GraphIndex
from hive.memory.deltas.delta import BATCH_COUNT_MAX, Kind
from hive.memory.deltas.log import Held, State
from hive.memory.stored_text import TextSource, stored
from hive.node.concurrency.pacing import paced_map
from hive.node.memories.admission import require_rights
from hive.node.network.start_up import START_UP_S, await_catch_up
from hive.node.presentation.views import body_of, log_of, logs_of
from hive.node.runtime.followers.backlog import Need
from hive.policy.decisions import ALLOW
from hive.protocol.ports import Row, StoreReader
from hive.store.erased_passages import is_erasure_block
from hive.store.import_log import (
    BLOCKS_PER_CALL_MAX,
    CONTENT_BYTES_MAX,
    Block,
    ImportLog,
    Stamp,
    tagged_salt,
)
from hive.store.lmdb.row_search import without_body
from hive.trust.capability import INVALIDATE, LINK, RECALL, REMEMBER, SUPERSEDE
from hive.wire.ids import DeltaId, Inception, RecordId

FREE_BYTES: Final = 64 * 2**20
BYTES_PER_DELTA_MAX: Final = 4_096
"""Beyond `FREE_BYTES`, agents can grow the history only with the store, which has quotas."""
INDEX_BACKLOG_COUNT_MAX: Final = 2_048
ERASED_COUNT_MAX: Final = 32_768
LINK_PAGE_COUNT: Final = 4_096

_EDIT_RIGHTS: Final = {"supersede": SUPERSEDE, "invalidate": INVALIDATE}
_Loss = Literal["forgotten", "expired", "absent"]


class HistoryPage(TypedDict):
    """Blocks of digests and ids."""

    blocks: list[str]
    cursor: Annotated[str, "Continues after these blocks, also once more have been added."]
    has_more: bool
    now_ms: int
    expired_up_to_ms: Annotated[int, "The newest write time that is past the retention period."]
    denied: Annotated[list[str], "Which of `supersede` and `invalidate` the agent lacks."]
    is_home_agent: NotRequired[Annotated[bool, "The operator imports as the default agent."]]
    has_other_writers: NotRequired[
        Annotated[bool, "Another organisation has written to the namespace. Set on the first page."]
    ]
    is_outline: NotRequired[Annotated[bool, "The blocks lack what `import_rows` returns."]]
    federation: str
    regions: Annotated[list[str], "Where the namespace may be stored; empty for anywhere."]


class RowsPage(TypedDict):
    """The blocks that list the rows of some sources."""

    blocks: list[str]
    cursor: Annotated[str, "Continues the listing; empty on the last page."]
    sources: Annotated[list[str], "Those that may have a row with one of the `digests`."]


class HistoryAdded(TypedDict):
    """How many blocks were stored."""

    count: int


class ImportStates(TypedDict):
    """The ids that are not readable, and those that have a new id."""

    forgotten: list[str]
    expired: list[str]
    absent: list[str]
    reissued: dict[str, str]
    heads: NotRequired[
        Annotated[dict[str, list[str]], "Concurrent versions by id, the current one last."]
    ]
    changed: NotRequired[Annotated[list[str], "The ids that are replaced or invalidated."]]


class StoredLink(TypedDict):
    """A link as it was signed. Open bounds lie outside the years 1 to 9999."""

    id: str
    subject: str
    relation: str
    object: str
    valid_from_ms: int
    valid_until_ms: int
    observed_by: str
    author_name: str
    ends_at_ms: Annotated[int, "Its end after all invalidations."]
    invalidated_by: str
    is_from_batch: bool
    sequence: Annotated[int, "Its position in its agent's log."]
    is_from_source: Annotated[bool, "It was written with this `import_source`."]
    has_stances: Annotated[bool, "A dispute or confirmation that the caller may read names it."]


class StoredLinks(TypedDict):
    """A page of links."""

    links: list[StoredLink]
    erased: NotRequired[Annotated[dict[str, int], "The `sequence` of each id."]]
    cursor: Annotated[str, "Continues the listing; empty on the last page."]


def readable_namespace(call: Call, namespace: str | None) -> str:
    """The operator also imports for agents that may write but not read."""
    name = call.namespace(namespace)
    if not (call.caller.is_operator or call.may_read(name)):
        raise NotPermitted(
            f"an import must read {name}, to find what is stored or was erased",
            hint="use the token of an agent that has the right `recall` there",
        )
    return name


@operation(agents=True, read_only=True, needs=RECALL, is_tool=False, cost=Cost.NAMESPACE)
async def import_history(
    call: Call,
    namespace: Namespace = None,
    cursor: Cursor = "",
    outline: Annotated[
        bool, "Leave out the records of imported rows, if `import_rows` can return them."
    ] = False,
) -> HistoryPage:
    """Read what was imported into a namespace, without the digests of erased texts and terms.

    `import_erased` looks those up.
    """
    name = readable_namespace(call, namespace)
    call.disclose(name)
    is_first_page = not cursor
    if is_first_page:
        await _await_other_imports(call)
        await call.node.kinds.imports.require_whole(name)
    node = call.node
    key = await call.shared.cursors.key(node, "import-history", call.agent, name)
    offset = _offset_in(call, key, cursor)
    log = ImportLog(node.home.path)
    gaps = await node.kinds.erasures.gaps()
    is_outline = False
    if outline and not node.pool:  # another node of a pool may answer the next call
        async with node.kinds.imports.indexed(name, gaps) as (index, end):
            is_outline = bool(cursor) or index.agents_from is None
            blocks = log.read_at(index.outline(offset), name)
    if not is_outline:
        blocks = log.read(offset, name, gaps)
    found, has_more = await trio.to_thread.run_sync(_page_of, blocks)
    if is_outline and not has_more:
        cursor = _cursor_at(call, key, end)
    elif found:
        cursor = _cursor_at(call, key, found[-1][1])
    return {
        "blocks": [block.content for block, _ in found],
        "cursor": cursor,
        "has_more": has_more,
        "is_outline": is_outline,
        "now_ms": call.now_ms,
        "expired_up_to_ms": call.node.retention.expired_up_to_ms(name),
        "denied": [right for right, bit in _EDIT_RIGHTS.items() if not call.allows(bit, name)],
        "is_home_agent": call.caller.is_operator
        and call.node.settings.agent in (call.chain.name, call.agent.hex()),
        "has_other_writers": is_first_page and _has_other_writers(call, name),
        "federation": call.node.federation.hex(),
        "regions": list(call.node.access.rules.regions(name)),
    }


@operation(agents=True, read_only=True, needs=RECALL, is_tool=False, cost=Cost.ANSWER)
async def import_rows(
    call: Call,
    namespace: Namespace = None,
    sources: Annotated[Sequence[str], Range(0, VERSION_ID_COUNT_MAX)] = (),
    digests: Annotated[Sequence[str], Range(0, VERSION_ID_COUNT_MAX)] = (),
    until: Annotated[
        str, Range(0, 1_024), "The last `cursor` that `import_history` returned with `outline`."
    ] = "",
    cursor: Cursor = "",
) -> RowsPage:
    """Read the records of imported rows that `import_history` leaves out with `outline`.

    It returns the records of `sources`, and names the sources that may have one of `digests`.
    """
    name = readable_namespace(call, namespace)
    call.disclose(name)
    key = await call.shared.cursors.key(call.node, "import-history", call.agent, name)
    gaps = await call.node.kinds.erasures.gaps()
    async with call.node.kinds.imports.indexed(name, gaps) as (index, end):
        end = _offset_in(call, key, until) if until else end
        offsets = index.rows(sources, _offset_in(call, key, cursor), end)
        holders = await trio.to_thread.run_sync(index.sources_with, digests) if digests else []
    blocks = ImportLog(call.node.home.path).read_at(offsets, name)
    found, has_more = await trio.to_thread.run_sync(_page_of, blocks)
    return {
        "blocks": [block.content for block, _ in found],
        "cursor": _cursor_at(call, key, found[-1][1]) if has_more else "",
        "sources": holders,
    }


def _cursor_at(call: Call, key: bytes, offset: int) -> str:
    return seal_cursor(key, offset.to_bytes(8) + call.node.own.peer)


def _offset_in(call: Call, key: bytes, cursor: str) -> int:
    """Each node of a pool has the blocks in its own order, so another one starts again."""
    position = open_cursor(key, cursor) if cursor else b""
    return int.from_bytes(position[:8]) if position[8:] == call.node.own.peer else 0


async def _await_other_imports(call: Call) -> None:
    """Lets a node that has just returned fetch what its standbys imported meanwhile.

    The history and the entries travel separately. An import writes an entry again if it is in the
    history, but not in the store.
    """
    node = call.node
    await node.standbys.settled()
    await node.standbys.digests.settled()
    if node.address and node.standbys.members():
        await await_catch_up(node.facades, node.networking.listener.greeted_at_s, START_UP_S)


def _has_other_writers(call: Call, namespace: str) -> bool:
    store = call.node.store
    last_of_writer = {head.writer: head.delta for head in store.heads(namespace)}
    written = filter(None, map(store.delta, last_of_writer.values()))
    return not all(_is_of_own_org(call, held) for held in written)


def _page_of(blocks: Iterable[tuple[Block, int]]) -> tuple[list[tuple[Block, int]], bool]:
    """The first blocks, and whether they fill a page. A folder of notes has many small ones."""
    page = []
    room = (BLOCKS_PER_CALL_MAX - 1) * CONTENT_BYTES_MAX
    for block, offset in blocks:
        if is_erasure_block(block.content):
            continue
        page.append((block, offset))
        room -= max(len(block.content), 512)
        if room <= 0:
            break
    return page, room <= 0


@operation(agents=True, needs=REMEMBER | LINK, stores_deltas=False, is_tool=False, cost=Cost.ANSWER)
async def import_history_add(
    call: Call,
    blocks: Annotated[Sequence[str], Range(0, BLOCKS_PER_CALL_MAX)] = (),
    namespace: Namespace = None,
    paced: Annotated[bool, "Also wait until a running search index has caught up."] = False,
) -> HistoryAdded:
    """Add blocks to a namespace's import history, durably."""
    name = readable_namespace(call, namespace)
    node = call.node
    require_rights(node, call.chain, name, [Kind.LINK if call.allows(LINK, name) else Kind.MEMORY])
    for content in blocks:
        if not (len(content) <= CONTENT_BYTES_MAX and content.isascii() and content.isprintable()):
            hint = f"send up to {CONTENT_BYTES_MAX:,} printable ASCII characters in each"
            raise ConfigError("`blocks` has an invalid block", hint=hint)
    log = ImportLog(node.home.path)
    is_full = log.size_bytes() > FREE_BYTES + BYTES_PER_DELTA_MAX * node.store.last_row()
    if is_full and not call.caller.is_operator:
        hint = "run the import on the node's machine, without a token"
        raise NotPermitted("the import history has reached its size limit", hint=hint)
    if blocks:
        stamp = Stamp() if call.caller.is_operator else _stamp(call, name)
        stamped = [Block(name, stamp.on(content)) for content in blocks]
        await trio.to_thread.run_sync(log.append, stamped)
        await node.kinds.imports.publish()
        if node.pool:
            await node.standbys.flush()
    if paced:
        await _wait_for_index(call)
    return {"count": len(blocks)}


def _stamp(call: Call, namespace: str) -> Stamp:
    """An edit that a policy denies, or holds for approval, does not count as a right."""
    call.require_key_on_node("record an import")
    has_policy = call.node.access.policies.of(namespace)
    rights = (
        right
        for right, bit in _EDIT_RIGHTS.items()
        if call.allows(bit, namespace)
        if not has_policy or decide(call, Kind[right.upper()], namespace).effect == ALLOW
    )
    return Stamp(call.agent.hex(), call.now_ms, tuple(rights))


async def _wait_for_index(call: Call) -> None:
    """Keeps an import from leaving a backlog that later searches would have to wait for."""
    indexer = call.node.indexer
    if indexer.is_open and indexer.backlog_count > INDEX_BACKLOG_COUNT_MAX:
        try:
            await indexer.catch_up()
        except indexer.failures as error:  # writes do not depend on the index
            indexer.note_failure(error)


@operation(agents=True, read_only=True, needs=RECALL, is_tool=False, cost=Cost.ANSWER)
async def import_states(
    call: Call,
    namespace: Namespace = None,
    versions: VersionIds = (),
    confined: Annotated[
        bool, "Report the ids of other namespaces as absent, also to the operator."
    ] = False,
    heads: Annotated[bool, "Also report the memories that have concurrent versions."] = False,
    changes: Annotated[bool, "Also report the entries that are replaced or invalidated."] = False,
) -> ImportStates:
    """Report which imported entries are erased, lost or re-issued."""
    name = readable_namespace(call, namespace)
    call.disclose(name)
    node = call.node
    ids = asked = parse_ids(versions)
    names = [name]
    if call.caller.is_operator:  # an agent must not learn which ids other namespaces have
        names = projects.names_in_project(call, name)
        if len(names) == 1 and not (confined or node.retention.expired_up_to_ms(name)):
            ids = sorted(await trio.to_thread.run_sync(without_body, node.store, ids))
    result = ImportStates(forgotten=[], expired=[], absent=[], reissued={})
    states = await paced_map(lambda id: _state(call, names, id), ids)
    for id, state in zip(ids, states, strict=True):
        if isinstance(state, str):
            result[state].append(id.hex())
        elif state != id:
            result["reissued"][id.hex()] = state.hex()
    if changes:
        current = dict(zip(asked, asked, strict=True)) | dict(zip(ids, states, strict=True))
        readable = {id: state for id, state in current.items() if not isinstance(state, str)}
        look_up = partial(_changes, list(readable.values()), node.own.org.hex())
        changed, expired = await node.lives.read(names[0], look_up)
        result["changed"] = [id.hex() for id, state in readable.items() if state in changed]
        result["expired"] += (id.hex() for id, state in readable.items() if state in expired)
    if heads:
        found = {id.hex(): await _heads(call, names[0], id) for id in asked}
        result["heads"] = {id: latest for id, latest in found.items() if len(latest) > 1}
    return result


def _changes(ids: Sequence[bytes], org: str, reader: LifeReader) -> tuple[set[bytes], set[bytes]]:
    """The ids that were changed in hive, and those of them whose memory has expired since."""
    changed = reader.changed(ids, org)
    return changed, reader.expired_later(changed)


async def _heads(call: Call, namespace: str, id: DeltaId) -> list[str]:
    held = call.node.store.delta(id)
    if held is None or held.delta.header.namespace != namespace:
        return []
    return [head.id.hex() for head in (await call.node.lives.of(id)).heads]


def _state(call: Call, namespaces: Sequence[str], id: DeltaId) -> DeltaId | _Loss:
    """The id of the readable copy in the first of the namespaces that has one."""
    node = call.node
    copies = [
        held
        for held in map(node.store.delta, (id, *node.store.reissues_of(id)))
        if held and held.state is not State.VOID and held.delta.header.namespace in namespaces
        if held.delta.id == id or _is_of_own_org(call, held)
    ]
    for held in sorted(copies, key=lambda held: namespaces.index(held.delta.header.namespace)):
        if held.delta.body and not node.retention.has_ended(held.delta.header):
            return held.delta.id
    if copies:
        return "forgotten" if any(held.state is State.FORGOTTEN for held in copies) else "expired"
    is_named = any(forget.namespace in namespaces for forget in node.store.forgets_of(id))
    return "forgotten" if is_named else "absent"


def _is_of_own_org(call: Call, held: Held) -> bool:
    return call.node.trust.org_of(RecordId(held.delta.header.leaf)) == call.node.own.org


@operation(agents=True, read_only=True, needs=RECALL, is_tool=False, cost=Cost.ANSWER)
async def import_links(
    call: Call,
    namespace: Namespace = None,
    versions: VersionIds = (),
    subjects: Annotated[Sequence[str], Range(0, VERSION_ID_COUNT_MAX)] = (),
    cursor: Cursor = "",
    erased: Annotated[bool, "List only the ids of the agent's erased links from batches."] = False,
    import_source: Annotated[str, Range(0, 64)] = "",
) -> StoredLinks:
    """List stored links, so that an import can compare them with its file.

    With `versions`, it lists the links with those ids. Otherwise it lists the agent's own links:
    those whose subject is in `subjects`, or all of them if that is empty.
    """
    name = readable_namespace(call, namespace)
    if erased:
        found = await trio.to_thread.run_sync(_erased_links, call.node.store, call.agent, name)
        return {"links": [], "erased": found, "cursor": ""}
    author = None if versions else call.agent.hex()
    is_by_time = call.node.pool is not None  # each node of a pool numbers its rows differently
    query = "import-links-by-time" if is_by_time else "import-links"
    key = await call.shared.cursors.key(call.node, query, call.agent, name)
    position = open_cursor(key, cursor) if cursor else b""
    after = {"after": int.from_bytes(position[:8]), "id": position[8:]}
    order = ("hlc", "id") if is_by_time else ("row",)
    is_later = "(hlc, id) > (:after, :id)" if is_by_time else "row > :after"
    named = await paced_map(call.node.store.delta, parse_ids(versions))
    column = "row" if versions else "subject" if subjects else "origin"

    def select(index: GraphIndex) -> list[tuple[Any, ...]]:
        lanes = json.dumps(list(index.lanes.get(name, {}).values()))
        wanted = {
            "row": [held.row for held in named if held],
            "subject": list(subjects),
            "origin": index.origins_of.get((name, call.agent.hex()), []),
        }
        sql = f"""SELECT {order[0]}, lower(hex(id)), subject, relation, object,
                valid_from, valid_until, observed_by,
                (SELECT author_name FROM origins WHERE number = origin), ends_at,
                (SELECT lower(hex(min(i.id))) FROM invalidations i
                    WHERE i.target = l.id AND i.org = l.org AND i.space = l.space),
                (SELECT json_group_array(lower(hex(m.id))) FROM marks m
                    WHERE m.target = lower(hex(l.id))
                    AND m.kind IN ({MarkKind.DISPUTE:d}, {MarkKind.CONFIRMATION:d}))
            FROM links l WHERE {column} IN (SELECT value FROM json_each(:wanted)) AND {is_later}
                AND lane IN (SELECT value FROM json_each(:lanes))
                AND (:author IS NULL
                    OR :author = (SELECT author FROM origins WHERE number = origin))
            ORDER BY {", ".join(order)} LIMIT {LINK_PAGE_COUNT}"""
        values = {"wanted": json.dumps(wanted[column]), "lanes": lanes, "author": author, **after}
        return index.db.execute(sql, values).fetchall()

    rows = await call.node.graph.read(select, need=Need([name]))
    links = await paced_map(lambda row: _stored_link(call, row[1:], import_source), rows)
    next_cursor = ""
    if len(rows) == LINK_PAGE_COUNT:
        last_id = bytes.fromhex(rows[-1][1]) if is_by_time else b""
        next_cursor = seal_cursor(key, rows[-1][0].to_bytes(8) + last_id)
    return {"links": list(filter(None, links)), "cursor": next_cursor}


def _erased_links(store: StoreReader, agent: Inception, namespace: str) -> dict[str, int]:
    heads = logs_of(store, [agent], [namespace])
    erased = (
        (held.delta.id.hex(), held.delta.header.sequence)
        for head in heads
        for held in log_of(store, head)
        if held.state is State.FORGOTTEN and held.delta.header.kind == Kind.LINK
        if held.delta.proof.count
    )
    return dict(islice(erased, ERASED_COUNT_MAX))


def _stored_link(call: Call, columns: Sequence[Any], source: str) -> StoredLink | None:
    held = call.node.store.delta(DeltaId(bytes.fromhex(columns[0])))
    if held is None or not (body := body_of(call.node.retention.as_of_now(held).delta)):
        return None
    is_tagged = body.salt == tagged_salt(body.salt, source)
    signed = stored(tuple(columns[1:7]), TextSource.of(held.delta))  # `subject` to `observed_by`
    fields = (columns[0], *signed, *columns[7:-1])
    stances = filter(None, map(call.node.store.delta, parse_ids(json.loads(columns[-1]))))
    has_stances = any(call.may_read(stance.delta.header.namespace) for stance in stances)
    sequence = held.delta.header.sequence
    values = (*fields, _is_from_batch(call, held), sequence, is_tagged, has_stances)
    return cast("StoredLink", dict(zip(StoredLink.__annotations__, values, strict=True)))


def _is_from_batch(call: Call, held: Held) -> bool:
    """The last delta of a call is signed alone if the others fill their batches."""
    if held.delta.proof.count:
        return True
    previous = call.node.store.rows_after(Row(max(0, held.row - 2)), 1)
    return any(other.delta.proof.count == BATCH_COUNT_MAX for other in previous)
