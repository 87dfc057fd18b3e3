"""Random histories, and a naive implementation of the graph that scans them for every answer."""

from dataclasses import dataclass, replace

from hive.graph.model import OPEN_END, OPEN_START, Origin
from hive.memory.deltas.bodies import EntityBody, InvalidateBody, LinkBody
from hive.memory.deltas.delta import Delta, Header, Kind, Proof, commitment_of
from hive.memory.deltas.log import Held, State

ZERO = bytes(32)
NAMES = "abcdefghi"
NAMESPACES = ("commons", "secret")
KINDS = {LinkBody: Kind.LINK, InvalidateBody: Kind.INVALIDATE, EntityBody: Kind.ENTITY}


@dataclass(frozen=True)
class Statement:
    body: object
    at_ms: int
    org: str
    namespace: str
    delta: Delta

    @property
    def id(self):
        return self.delta.id


def statement(body, at_ms=1, org="acme", namespace="commons"):
    """An unsigned delta; raw bytes become the body of a link."""
    raw = body if isinstance(body, bytes) else body.to_body()
    kind, author = int(KINDS.get(type(body), Kind.LINK)), org.encode().ljust(32)
    position = (1, ZERO, at_ms << 16, (1,), 0, ())
    header = Header(ZERO, namespace, author, ZERO, ZERO, *position, kind, (), commitment_of(raw))
    encoded = header.to_body()
    delta = Delta(Header.id_of(encoded), header, encoded, Proof(bytes(64), 0, 0, ()), raw, b"")
    return Statement(body, at_ms, org, namespace, delta)


def feed(index, statements):
    """Indexes statements and returns their rows."""
    rows = {each: row for row, each in enumerate(statements, index.last_row + 1)}
    index.add(
        [
            (Held(row, each.delta, State.LIVE), Origin(each.namespace, *[each.org] * 6))
            for each, row in rows.items()
        ]
    )
    return rows


def pick(stream, choices):
    return choices[stream.below(len(choices))]


def history(stream, count=50):
    """Few names and stamps, so that ties, cycles and reversed intervals are common."""
    made = []
    for number in range(count):
        salt, draw = number.to_bytes(32), stream.below(10)
        first, second, third = (pick(stream, NAMES) for _ in range(3))
        start, end = (pick(stream, (0, stream.below(20))) for _ in range(2))
        if draw < 5 or not made:
            body = LinkBody(salt, first, pick(stream, "rs"), second, "", start, end)
        elif draw < 8:
            body = InvalidateBody(salt, pick(stream, made).id, end, "")
        else:
            operation = pick(stream, ("define", "merge", "merge", "split", "explode"))
            body = EntityBody(salt, operation, first, (second, third)[: stream.below(3)])
        org, namespace = pick(stream, ("acme", "bell")), NAMESPACES[stream.below(4) == 0]
        made.append(statement(body, 1 + stream.below(20), org, namespace))
    return made


@dataclass(frozen=True)
class Edge:
    id: str
    body: LinkBody
    org: str
    start: int
    end: int
    subjects: frozenset
    objects: frozenset


class Oracle:
    def __init__(self, statements, scope):
        expired = dict(scope.namespaces)
        self.known = [
            each
            for each in sorted(statements, key=lambda each: (each.at_ms, each.id))
            if each.namespace in expired
            and each.at_ms > expired[each.namespace]
            and (scope.as_of_ms is None or each.at_ms <= scope.as_of_ms)
            and each.id not in scope.hidden
        ]
        self.references = {}
        for each in self._of(EntityBody):
            for alias in set(each.body.aliases) - {each.body.name}:
                if each.body.operation in ("define", "merge"):
                    self.references[each.org, alias] = each.body.name
                elif each.body.operation == "split":
                    self.references.pop((each.org, alias), None)
        self.edges = [edge for each in self._of(LinkBody) if (edge := self._edge(each, scope))]

    def _of(self, kind):
        return [each for each in self.known if isinstance(each.body, kind)]

    def canonical(self, org, name):
        trail = [name]
        for _ in range(2 * len(NAMES)):
            trail.append(self.references.get((org, trail[-1]), trail[-1]))
        return min(trail[len(NAMES) :])

    def _names(self, org, name):
        root = self.canonical(org, name)
        return frozenset(each for each in NAMES if self.canonical(org, each) == root)

    def _edge(self, link, scope):
        body = link.body
        start, end = body.valid_from_ms or OPEN_START, body.valid_until_ms or OPEN_END
        if start >= end or scope.relation not in (None, body.relation):
            return None
        is_invalidated = False
        for each in self._of(InvalidateBody):
            if (each.body.target, each.org, each.namespace) == (link.id, link.org, link.namespace):
                end = max(start, min(end, each.body.valid_until_ms or each.at_ms))
                is_invalidated |= each.body.valid_until_ms <= each.at_ms
        if scope.valid_at_ms is not None:
            if not start <= scope.valid_at_ms < end:
                return None
        elif is_invalidated and not scope.include_invalidated:
            return None
        ends = self._names(link.org, body.subject), self._names(link.org, body.object)
        return Edge(link.id.hex(), body, link.org, start, end, *ends)

    def _directed(self, direction):
        back = [replace(edge, subjects=edge.objects, objects=edge.subjects) for edge in self.edges]
        return {"out": self.edges, "in": back, "both": self.edges + back}[direction]

    def traverse(self, start, depth, direction):
        reached, depths = {start}, {}
        for distance in range(1, depth + 1):
            for edge in [edge for edge in self._directed(direction) if edge.subjects & reached]:
                depths.setdefault(edge.id, distance)
                reached |= edge.objects
        return depths

    def timeline(self, name, direction):
        near = self.traverse(name, 1, direction)
        return [edge.id for edge in sorted(self.edges, key=lambda e: e.start) if edge.id in near]

    def paths(self, source, target, depth, direction):
        edges, walks, found = self._directed(direction), [((), {source}, {source})], set()
        for _ in range(depth):
            walks = [
                ((*ids, edge.id), edge.objects, visited | edge.objects)
                for ids, names, visited in walks
                for edge in edges
                if edge.subjects & names and not edge.objects & visited
            ]
            found |= {ids for ids, names, _ in walks if target in names}
        return found

    def contradictions(self, names):
        def objects(edge):
            return {edge.body.object, self.canonical(edge.org, edge.body.object)}

        def conflict(a, b):
            return max(a.start, b.start) < min(a.end, b.end) and not objects(a) & objects(b)

        groups = [
            [
                edge
                for edge in self.edges
                if name in edge.subjects and edge.body.relation == relation
            ]
            for name in names
            for relation in "rs"
        ]
        found = {
            tuple(a.id for a in group if any(conflict(a, b) for b in group)) for group in groups
        }
        return found - {()}
