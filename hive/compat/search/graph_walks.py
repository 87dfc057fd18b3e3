"""The graph's walks of earlier releases, which gave decoded links instead of hops."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, NamedTuple

from hive.graph.model import Direction, Edge, Hop, Link

if TYPE_CHECKING:
    from hive.graph.query.view import End, View
    from hive.graph.query.walks import Graph


class Contradiction(NamedTuple):
    """Links that give one subject and relation different objects at the same time."""

    subject: str
    relation: str
    links: list[Link]


def contradictions(self: Graph, entity: str | None) -> Iterator[Contradiction]:
    for subject, relation, edges in self.conflicts(entity):
        yield Contradiction(subject, relation, [_link(self.view, edge) for edge in edges])


def traverse(
    self: Graph, start: str, depth: int, direction: Direction
) -> Iterator[tuple[Link, int]]:
    for hop, distance in self.hops_within(start, depth, direction):
        yield _link(self.view, hop), distance


def timeline(self: Graph, entity: str, direction: Direction) -> Iterator[Link]:
    return (_link(self.view, hop) for hop in self.hops_in_time(entity, direction))


def paths(
    self: Graph, source: str, target: str, depth: int, direction: Direction
) -> Iterator[tuple[Link, ...]]:
    for path in self.hop_paths(source, target, depth, direction):
        yield tuple(_link(self.view, hop) for hop in path)


def links_at(
    self: View, end: End, name: str, org: str | None, *, by_validity: bool = False
) -> Iterator[Link]:
    if not by_validity:
        return self.links_at(end, name, org)
    return (_link(self, hop) for _, hop in self.hops_by_validity(end, name, org))


def _link(view: View, hop: Hop | Edge) -> Link:
    return view.decode([hop])[hop.id]._replace(via=hop.via)
