"""Operations that trace and export lineage."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Annotated, Final, Literal, NotRequired, TypedDict

from hive.api import exports
from hive.api.arguments import Id
from hive.api.call import Call
from hive.api.log import entry
from hive.api.operation import operation
from hive.api.pacing import from_base64, paced_map, to_base64
from hive.api.schema import Range
from hive.errors import DeltaTooLarge
from hive.graph.index import GraphIndex
from hive.graph.lineage import Lineage, Relative
from hive.memory.bodies import InvalidateBody, searchable_text
from hive.memory.bundle import DELTA_COUNT_MAX, PART_BYTES_MAX
from hive.memory.lineage import write_lineage
from hive.node import views
from hive.trust.capability import RECALL

COUNT_MAX: Final = 10_000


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


class LineageFound(TypedDict):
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


@operation(agents=True, read_only=True, needs=RECALL, tool="memory_lineage")
async def lineage(
    call: Call,
    id: Id,
    direction: Literal["up", "down", "both"] = "both",
    depth: Annotated[int, Range(1, COUNT_MAX), "The most generations to follow."] | None = None,
    count: Annotated[int, Range(1, COUNT_MAX), "The most items in each direction."] = 100,
) -> LineageFound:
    """Trace what informed a memory or link (up) and what it informed (down), nearest first."""
    held, readable = call.find(id), frozenset(call.namespaces())
    start = Relative(held.delta.id, 0, held)
    found: dict[str, list[Relative]] = {"up": [], "down": []}
    parents: dict[bytes, list[str]] = {}

    def walk(index: GraphIndex) -> bool:
        graph, truncated = Lineage(index, call.node.store, readable), False
        for way in ("up", "down"):
            if direction in (way, "both"):
                found[way], is_cut = _take(graph.walk(held, way), count, depth or count)
                truncated |= is_cut
        for each in (start, *found["up"], *found["down"]):
            cited = graph.parents(each.held) if each.held else ()
            parents[each.id] = [parent.hex() for parent, _ in cited]
        return truncated

    def item(relative: Relative) -> LineageItem:
        return _item(call, relative, parents[relative.id])

    truncated = await call.node.graph.read(walk)
    return {
        "item": item(start),
        "ancestors": await paced_map(item, found["up"]),
        "descendants": await paced_map(item, found["down"]),
        "truncated": truncated,
    }


@operation(agents=True, read_only=True, needs=RECALL)
async def lineage_bundle(call: Call, id: Id) -> LineageBundle:
    """Export a delta with all of its ancestors and their proofs, for offline verification."""
    held, readable = call.find(id), frozenset(call.namespaces())

    def walk(index: GraphIndex) -> tuple[list[Relative], bool]:
        ancestors = Lineage(index, call.node.store, readable).walk(held, "up")
        return _take(ancestors, DELTA_COUNT_MAX, DELTA_COUNT_MAX)

    ancestors, is_cut = await call.node.graph.read(walk)
    if is_cut:
        raise DeltaTooLarge(
            f"the lineage of {id} exceeds {DELTA_COUNT_MAX:,} deltas or {PART_BYTES_MAX:,} bytes",
            hint="export its namespaces with `hive export --namespace`",
        )
    relatives = [Relative(held.delta.id, 0, held), *ancestors]
    items = await paced_map(lambda relative: _item(call, relative, []), relatives)
    made = await exports.export(call.node, [each.held for each in relatives if each.held], None, "")
    content = write_lineage(held.delta.id, await from_base64(made["bundle"]))
    return {
        "bundle": await to_base64(content),
        "count": made["count"],
        "unavailable": [each["id"] for each in items if each["state"] not in ("live", "forgotten")],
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
    line, text = entry(call, held), ""
    if line["state"] == "live" and (body := views.body_of(held.delta)):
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
        "text": text[: views.LINE_TEXT_MAX],
    }
