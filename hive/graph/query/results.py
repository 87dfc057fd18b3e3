"""Query results as plain values, each with the key and content that cursors and digests use."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterator, Sequence
from functools import partial
from typing import Final, TypedDict

from hive.graph.model import Direction, Edge, Hop, Link, format_time
from hive.graph.query.depth_ends import has_further_links, has_further_paths
from hive.graph.query.paging import DepthEnd, Item, Undecoded
from hive.graph.query.walks import Graph, Trail
from hive.graph.shapes import LinkView
from hive.memory.stored_text import TextSource, derived, stored
from hive.wire.clock import hlc_wall_ms

CONTRADICTION_LINK_COUNT_MAX: Final = 100


class PathView(TypedDict):
    """The links from the source to the target, in order."""

    length: int
    links: list[LinkView]


class ContradictionView(TypedDict):
    """Conflicting links, oldest first. `links` holds the newest 100 of `link_count`."""

    subject: str
    relation: str
    link_count: int
    truncated: bool
    links: list[LinkView]


def neighbourhood(
    graph: Graph, entity: str, depth: int, direction: Direction
) -> Iterator[Undecoded[LinkView] | DepthEnd]:
    trail = Trail()
    decoders = [partial(_single_link, distance) for distance in range(depth + 1)]
    for hop, distance in graph.hops_within(entity, depth, direction, trail):
        yield Undecoded(_key_of(hop), (hop,), decoders[distance])
    yield DepthEnd(partial(has_further_links, graph, trail, direction))


def timeline(graph: Graph, entity: str, direction: Direction) -> Iterator[Undecoded[LinkView]]:
    decode = partial(_single_link, 0)
    for hop in graph.hops_in_time(entity, direction):
        yield Undecoded(_key_of(hop), (hop,), decode)


def undecoded(edge: Edge) -> Undecoded[LinkView]:
    return Undecoded(_key_of(edge), (edge,), partial(_single_link, 0))


def _single_link(depth: int, graph: Graph, links: Sequence[Link]) -> Item[LinkView]:
    return link_item(graph, links[0], depth)


def all_links(graph: Graph, after: bytes) -> Iterator[Item[LinkView]]:
    """Every link after the one with this key, oldest first."""
    for link in graph.view.links_after(int.from_bytes(after[:8], signed=True), after[8:]):
        yield link_item(graph, link)


def of_relation(graph: Graph, after: bytes) -> Iterator[Item[LinkView]]:
    """The items of an overview. It lists links only if it is about one relation."""
    if graph.view.scope.relation is not None:
        yield from all_links(graph, after)


def paths(
    graph: Graph, source: str, target: str, depth: int, direction: Direction
) -> Iterator[Undecoded[PathView] | DepthEnd]:
    for path in graph.hop_paths(source, target, depth, direction):
        yield Undecoded(_group_key(path), path, _path_item)
    yield DepthEnd(partial(has_further_paths, graph, source, target, depth, direction))


def _path_item(graph: Graph, path: Sequence[Link]) -> Item[PathView]:
    content, links = _group(graph, path)
    return Item(_group_key(path), content, PathView(length=len(path), links=links))


def contradictions(
    graph: Graph, entity: str | None, between_orgs: bool
) -> Iterator[Undecoded[ContradictionView]]:
    for subject, relation, found in graph.conflicts(entity):
        if between_orgs and len({edge.origin.org for edge in found}) < 2:
            continue
        key = hashlib.sha256(json.dumps((subject, relation)).encode()).digest()
        decode = partial(_contradiction_item, key, subject, relation, len(found))
        yield Undecoded(key, found[-CONTRADICTION_LINK_COUNT_MAX:], decode)


def _contradiction_item(
    key: bytes, subject: str, relation: str, link_count: int, graph: Graph, newest: Sequence[Link]
) -> Item[ContradictionView]:
    content, links = _group(graph, newest)
    view = ContradictionView(
        subject=derived(subject, links[0]["subject_entity"]),
        relation=derived(relation, links[0]["relation"]),
        link_count=link_count,
        truncated=len(links) < link_count,
        links=links,
    )
    return Item(key, key + link_count.to_bytes(8) + content, view)


def _group(graph: Graph, links: Sequence[Link]) -> tuple[bytes, list[LinkView]]:
    items = [link_item(graph, link) for link in links]
    content = b"".join(hashlib.sha256(item.content).digest() for item in items)
    return content, [item.value for item in items]


def _group_key(links: Sequence[Hop | Link]) -> bytes:
    return hashlib.sha256(b"".join(map(_key_of, links))).digest()


def _key_of(link: Hop | Edge | Link) -> bytes:
    return link.hlc.to_bytes(8) + link.id


def link_view(link: Link, subject: str, object: str) -> LinkView:
    """`subject` and `object` are the canonical names of its ends."""
    origin = link.origin
    source = TextSource(link.id, origin.namespace)
    signed_subject = stored(link.subject, source)
    signed_object = stored(link.object, source)
    view: LinkView = {
        "id": link.id.hex(),
        "subject": signed_subject,
        "relation": stored(link.relation, source),
        "object": signed_object,
        "subject_entity": signed_subject if subject == link.subject else subject,
        "object_entity": signed_object if object == link.object else object,
        "valid_from": format_time(link.valid_from_ms),
        "valid_until": format_time(link.valid_until_ms),
        "invalidated_by": link.invalidated_by.hex() if link.invalidated_by else None,
        "observed_by": stored(link.observed_by, source) or origin.author_name,
        "known_at": format_time(hlc_wall_ms(link.hlc)),
        "hlc_ms": hlc_wall_ms(link.hlc),
        "namespace": origin.namespace,
        "author": origin.author,
        "author_name": origin.author_name,
        "org": origin.org,
        "org_name": origin.org_name,
        "writer": origin.writer,
        "writer_name": origin.writer_name,
    }
    if link.via:
        view["via"] = link.via
    return view


def link_item(graph: Graph, link: Link, depth: int = 0) -> Item[LinkView]:
    subject = graph.entities.canonical(link.origin.org, link.subject)
    object = graph.entities.canonical(link.origin.org, link.object)
    view = link_view(link, subject, object)
    if depth:
        view["depth"] = depth
    # The two ids commit to everything that was signed; the rest is what the query derived.
    content = f"{view['id']} {view['invalidated_by']} {depth} {len(subject)} {subject}{object}"
    return Item(_key_of(link), content.encode(), view)
