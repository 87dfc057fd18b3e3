"""Operations that trace and export lineage."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Sequence
from functools import partial
from itertools import chain, islice
from typing import Annotated, Final, Literal, NotRequired, TypedDict

import trio

from hive.api import exports
from hive.api.calls.arguments import Id
from hive.api.calls.call import Call
from hive.api.calls.operation import Cost, operation
from hive.api.calls.pacing import from_base64, to_base64
from hive.api.calls.readable import ReadableNamespaces
from hive.api.calls.schema import Range
from hive.api.graph.evidence import are_private, evidence_need, stance, with_revocation
from hive.api.graph.stances import find_anywhere
from hive.api.reach.arguments import TIMEOUT_S, Reach, Timeout
from hive.api.reach.evidence import RemoteEvidence
from hive.api.reach.gathering import Gathering
from hive.errors import ConfigError, DeltaTooLarge
from hive.graph.evidence.lineage import Lineage, Relative
from hive.graph.evidence.reader import EvidenceReader
from hive.graph.evidence.tracing import Traced, resting_on, trace
from hive.graph.model import Scope
from hive.graph.query.readable import Readable
from hive.graph.shapes import Stance
from hive.graph.storage.index import GraphIndex
from hive.memory.deltas.bodies import InvalidateBody, searchable_text
from hive.memory.deltas.log import Held
from hive.memory.proofs.bundle import DELTA_COUNT_MAX, PART_BYTES_MAX
from hive.memory.proofs.lineage import write_lineage
from hive.memory.stored_text import TextSource, stored
from hive.node.concurrency.answer_budget import note_loaded
from hive.node.concurrency.pacing import paced_map
from hive.node.presentation import views
from hive.node.runtime.followers.backlog import Need
from hive.node.runtime.followers.graph_indexer import IN_ORDER_COUNT_MAX, need_of
from hive.protocol.ports import StoreReader, all_cut_offs
from hive.trust.capability import RECALL
from hive.wire.ids import DeltaId, Inception

COUNT_MAX: Final = 10_000
WRITTEN_COUNT_MAX: Final = 50_000


class LineageItem(TypedDict):
    """A delta at a distance from the one asked about, with the start of its text. Of an absent or
    unreadable parent only the cited id is known, and its state is `unavailable`."""

    id: str
    depth: int
    state: str
    parents: list[str]
    kind: NotRequired[str]
    namespace: NotRequired[str]
    author_name: NotRequired[str]
    org_name: NotRequired[str]
    foreign: NotRequired[bool]
    hlc_ms: NotRequired[int]
    text: NotRequired[str]
    reason: NotRequired[Annotated[str, "Why it has this state."]]
    states: NotRequired[Annotated[list[str], "Every state that applies, worst first."]]
    disputed_by: NotRequired[list[Stance]]


class _Gap(TypedDict, total=False):
    evidence_incomplete: Annotated[str, "Why a federation-wide answer may lack something."]


class Dependents(_Gap):
    dependents: list[LineageItem]
    truncated: bool


class LineageFound(_Gap):
    item: LineageItem
    ancestors: list[LineageItem]
    descendants: list[LineageItem]
    truncated: bool


class LineageBundle(TypedDict):
    """The file in base64. It does not verify while any ids are `unavailable`."""

    bundle: str
    count: int
    unavailable: list[str]
    residency: dict[str, list[str]]


@operation(agents=True, read_only=True, needs=RECALL, tool="memory_lineage", cost=Cost.ANSWER)
async def lineage(
    call: Call,
    id: Id,
    direction: Literal["up", "down", "both"] = "both",
    depth: Annotated[int, Range(1, COUNT_MAX), "The most generations to follow."] | None = None,
    count: Annotated[int, Range(1, COUNT_MAX), "The most items in each direction."] = 100,
    reach: Reach = "local",
    timeout_s: Timeout = TIMEOUT_S,
) -> LineageFound:
    """Trace what informed a memory or link (up) and what it informed (down), nearest first."""
    held = await find_anywhere(call, id, reach, timeout_s)

    def walk(reader: EvidenceReader) -> tuple[list[list[Traced]], bool]:
        graph, limits = reader.lineage, (count, depth or count)
        up, is_up_truncated = _take(graph.walk(held, "up") if direction != "down" else (), *limits)
        roots = _earlier_versions(reader, held) if direction != "up" else []
        down, is_down_truncated = _take(graph.walk_from(roots, "down"), *limits)
        reader.ask_children([*roots, *(each.held for each in down if each.held)])
        groups = [Relative(held.delta.id, 0, held)], up, down
        return [trace(reader, each) for each in groups], is_up_truncated or is_down_truncated

    ((start,), up, down), truncated, gap = await _read(call, walk, held, reach, timeout_s)
    note_loaded(_size_of((*up, *down)))
    return {
        "item": _traced_item(call, start),
        "ancestors": await paced_map(partial(_traced_item, call), up),
        "descendants": await paced_map(partial(_traced_item, call), down),
        "truncated": truncated,
        **gap,
    }


@operation(agents=True, read_only=True, needs=RECALL, tool="memory_dependents", cost=Cost.ANSWER)
async def dependents(
    call: Call,
    id: Id | None = None,
    author: Annotated[str | None, "Instead of `id`: agents with this name or inception."] = None,
    kind: Annotated[str | None, "Only memories of this kind, such as decision."] = None,
    count: Annotated[int, Range(1, COUNT_MAX), "The most memories to return."] = 100,
    reach: Reach = "local",
    timeout_s: Timeout = TIMEOUT_S,
) -> Dependents:
    """List the current memories that rest on a memory, or on anything that an author wrote."""
    if bool(id) == bool(author):
        raise ConfigError("dependents needs either `id` or `author`", hint="give one of them")
    held, written, is_truncated = None, list[DeltaId](), False
    if id:
        held = await find_anywhere(call, id, reach, timeout_s)
    elif reach == "federation":
        hint = "give a memory's `id`, or add the author's namespaces to this node's `interest`"
        raise ConfigError("an author's dependents are found on this node only", hint=hint)
    else:
        authors, names = views.authors(call.node.trust, author or ""), call.namespaces()
        written, is_truncated = await trio.to_thread.run_sync(
            _written, call.node.store, authors, names
        )

    def walk(reader: EvidenceReader) -> tuple[list[Traced], bool]:
        roots = _earlier_versions(reader, held) if held else []
        reader.ask_children(roots)
        ids = [id for each in roots for id in reader.lineage.names(each)]
        found, has_more = resting_on(reader, ids or written, kind, count)
        return trace(reader, found), has_more

    found, truncated, gap = await _read(call, walk, held, reach, timeout_s)
    note_loaded(_size_of(found))
    items = await paced_map(partial(_traced_item, call), found)
    return {"dependents": items, "truncated": truncated or is_truncated, **gap}


def _size_of(found: Iterable[Traced]) -> int:
    return sum(len(held.delta.body) for traced in found if (held := traced.relative.held))


async def traced_items(call: Call, deltas: Sequence[Held]) -> list[LineageItem]:
    """Deltas of this node as a lineage shows them, without following their relatives."""
    relatives = [Relative(held.delta.id, 0, held) for held in deltas]

    def read(reader: EvidenceReader) -> tuple[list[Traced], bool]:
        return trace(reader, relatives), False

    found, _, _ = await _read(call, read, None, "local", TIMEOUT_S)
    return await paced_map(partial(_traced_item, call), found)


def _written(
    store: StoreReader, authors: Collection[Inception], namespaces: Sequence[str]
) -> tuple[list[DeltaId], bool]:
    """Both ids of what some agents wrote, cut off or not, and whether there are more."""
    heads = [
        x for each in sorted(authors) for x in store.heads_of(each) if x.namespace in namespaces
    ]
    logs = chain.from_iterable(views.log_of(store, head) for head in heads)
    ids = [id for x in islice(logs, WRITTEN_COUNT_MAX) for id in (x.delta.id, x.delta.blinded_id)]
    for cut in (each.delta for each in islice(all_cut_offs(store), WRITTEN_COUNT_MAX)):
        if cut.header.author in authors and cut.header.namespace in namespaces:
            ids += cut.id, cut.blinded_id
    return ids, sum(head.sequence for head in heads) > WRITTEN_COUNT_MAX


def _earlier_versions(reader: EvidenceReader, held: Held) -> list[Held]:
    """The delta, then the versions that it replaced. Later versions are its descendants."""
    reader.standing(held)  # asks the other holders for its versions
    earlier = [
        x for x in reader.view.versions(held.delta.id.hex()) if x.hlc < held.delta.header.hlc
    ]
    return [held, *filter(None, (reader.cited(each.id) for each in earlier))]


async def _read[T](
    call: Call,
    walk: Callable[[EvidenceReader], tuple[T, bool]],
    start: Held | None,
    reach: Reach,
    timeout_s: float,
) -> tuple[T, bool, _Gap]:
    readable = ReadableNamespaces(call)
    await call.node.key_order.settle(readable.coordinated())
    scope = readable.added_to(Scope(()), [start.delta.header.namespace] if start else ())
    now_ms = call.now_ms
    if reach == "local" or start is None:
        read = partial(call.node.graph.read_always, need=await _need(call, start, scope))
        return *await read(lambda index: walk(EvidenceReader(index, scope, now_ms))), {}
    everywhere = RemoteEvidence(call, Gathering(call, "", timeout_s), scope.listed(), now_ms)
    found, is_truncated = await everywhere.read(walk, [start.delta])
    return found, is_truncated, {"evidence_incomplete": everywhere.gap} if everywhere.gap else {}


async def _need(call: Call, start: Held | None, scope: Scope) -> Need:
    """Leaves out other organisations' rows if everything connected to `start` is private."""
    graph = call.node.graph
    is_current = graph.is_open and graph.backlog_count <= IN_ORDER_COUNT_MAX
    if start is None or is_current or not are_private(call, [start]):
        return need_of(scope)

    def relatives(index: GraphIndex) -> tuple[list[Relative], bool]:
        reader = EvidenceReader(index, scope, call.now_ms)
        down = reader.lineage.walk_from(_earlier_versions(reader, start), "down")
        return _take(chain(reader.lineage.walk(start, "up"), down), COUNT_MAX, COUNT_MAX)

    own_rows = evidence_need(call, [start], None)
    found, is_truncated = await graph.read_always(relatives, need=own_rows)
    present = [relative.held for relative in found if relative.held]
    is_whole = not is_truncated and len(present) == len(found)
    return own_rows if is_whole and are_private(call, present) else need_of(scope)


def _traced_item(call: Call, traced: Traced) -> LineageItem:
    held = traced.relative.held
    item = _item(call, traced.relative, traced.parents)
    flaws = with_revocation(call, held, traced.flaws, call.now_ms)
    if flaws and item["state"] != "expired":
        item["state"], reason, _ = flaws[0]
        # Another organisation's words go only where they are marked as such.
        item["reason"] = "" if held is None or item["state"] == "disputed" else reason
        item["states"] = [each.state for each in flaws]
    if held and traced.standing.disputes:
        item["disputed_by"] = [
            stance(call, x, held, traced.standing) for x in traced.standing.disputes
        ]
    return item


@operation(agents=True, read_only=True, needs=RECALL, cost=Cost.ANSWER)
async def lineage_bundle(call: Call, id: Id) -> LineageBundle:
    """Export a delta with all of its ancestors and their proofs, for offline verification."""
    held = call.find(id)
    scope = ReadableNamespaces(call).added_to(Scope(()), [held.delta.header.namespace])

    def walk(index: GraphIndex) -> tuple[list[Relative], bool]:
        ancestors = Lineage(index, call.node.store, Readable(scope)).walk(held, "up")
        return _take(ancestors, DELTA_COUNT_MAX, DELTA_COUNT_MAX)

    ancestors, is_truncated = await call.node.graph.read_always(walk, need=need_of(scope))
    if is_truncated:
        raise DeltaTooLarge(
            f"the lineage of {id} exceeds {DELTA_COUNT_MAX:,} entries or {PART_BYTES_MAX:,} bytes",
            hint="export its namespaces with `hive export --namespace`",
        )
    relatives = [Relative(held.delta.id, 0, held), *ancestors]
    items = await paced_map(lambda relative: _item(call, relative, []), relatives)
    for ancestor in filter(None, (each.held for each in relatives)):
        call.disclose(ancestor.delta.header.namespace, [ancestor.delta.id])
    present = [relative.held for relative in relatives if relative.held]
    made = await exports.export(call.node, present, (), "", call.quote)
    content = write_lineage(held.delta.id, await from_base64(made["bundle"]))
    # A hidden delta reads as forgotten, but no stored forget accounts for its missing body.
    unavailable = [
        item["id"]
        for relative, item in zip(relatives, items, strict=True)
        if item["state"] not in ("live", "forgotten") or call.node.retention.is_hidden(relative.id)
    ]
    return {
        "bundle": await to_base64(content),
        "count": made["count"],
        "unavailable": unavailable,
        "residency": made["residency"],
    }


def _take(relatives: Iterable[Relative], count: int, depth: int) -> tuple[list[Relative], bool]:
    """The relatives within the limits, and whether there are more."""
    taken: list[Relative] = []
    size = 0
    for relative in relatives:
        size += len(relative.held.delta.body) if relative.held else 0
        if len(taken) == count or relative.depth > depth or size > PART_BYTES_MAX:
            return taken, True
        taken.append(relative)
    return taken, False


def _item(call: Call, relative: Relative, parents: list[str]) -> LineageItem:
    id, depth, held = relative
    if held is None:
        return {"id": id.hex(), "depth": depth, "state": "unavailable", "parents": []}
    line = call.node.render.log_entry(held)
    text = ""
    if line["state"] == "live" and (body := call.node.retention.body(held)):
        text = body.reason if isinstance(body, InvalidateBody) else searchable_text(body)
    return {
        "id": id.hex(),
        "depth": depth,
        "state": line["state"],
        "parents": parents,
        "kind": line["kind"],
        "namespace": line["namespace"],
        "author_name": line["author_name"],
        "org_name": line["org_name"],
        "foreign": line["foreign"],
        "hlc_ms": line["hlc_ms"],
        "text": stored(text[: views.LINE_TEXT_MAX], TextSource.of(held.delta)),
    }
