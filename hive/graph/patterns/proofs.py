"""Finds the signed links behind a row.

A row of the joined table has a value for every variable. Its proof is a shortest chain between the
two values of each pattern, made of the oldest links. Absence has no proof.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import chain

from hive.graph.model import Edge, Link
from hive.graph.patterns.chains import LINKS_PER_STEP, Search
from hive.graph.patterns.ends import Ends
from hive.graph.patterns.evaluator import Evaluator
from hive.graph.patterns.plan import Group, Pattern, Plan
from hive.graph.patterns.table import Row
from hive.graph.patterns.values import Value, all_names, common_names, shown_name
from hive.graph.query.results import link_view
from hive.graph.query.view import FAR_END, End
from hive.graph.shapes import AliasView, LinkView
from hive.memory.stored_text import StoredText, TextSource, stored


class Prover:
    """Proves the rows of one page."""

    def __init__(self, plan: Plan, evaluator: Evaluator, columns: Sequence[str]) -> None:
        self._plan = plan
        self._evaluator = evaluator
        self._columns = columns
        self._searches: dict[tuple[str, Value], Search] = {}
        self._chains: dict[tuple[str, Value, Value], list[Edge]] = {}
        self._oldest: dict[tuple[str, Value, Value], Edge] = {}
        self._edges: dict[bytes, tuple[Edge, Ends]] = {}
        self._aliases: dict[bytes, AliasView] = {}
        self.sources: dict[str, TextSource] = {}
        """For each name at an end of a proving link, a statement that has it."""

    def prove(self, witnesses: Sequence[Row]) -> list[str]:
        """The ids of the links, in the order of the patterns and from subject to object."""
        edges: list[Edge] = []
        for witness in witnesses:
            bound = dict(zip(self._columns, witness, strict=True))
            edges += self._of_group(self._plan.match, bound)
            for group in self._plan.optional:
                if row := bound[group.place]:
                    columns = self._evaluator.columns[group.place]
                    edges += self._of_group(group, dict(zip(columns, row, strict=True)))
        self._evaluator.budget.charge(len(edges))
        return list(dict.fromkeys(edge.id.hex() for edge in edges))

    def links(self) -> list[tuple[LinkView, Ends]]:
        """Each link of the proofs once, with the scope in which it was first used."""
        by_scope: dict[Ends, list[Edge]] = {}
        for edge, ends in self._edges.values():
            by_scope.setdefault(ends, []).append(edge)
        decoded: dict[bytes, Link] = {}
        for ends, edges in by_scope.items():
            decoded |= ends.reader.decode(edges)
        found = []
        for id, (edge, ends) in self._edges.items():
            ends.reader.note_work(1)
            names = [edge.subject, edge.object]
            aliased = ends.with_other_names(names)
            org = edge.origin.org
            subject, object = (
                ends.entities.canonical(org, x) if x in aliased else x for x in names
            )
            found.append((link_view(decoded[id], subject, object), ends))
        return found

    def aliases(self) -> list[AliasView]:
        return list(self._aliases.values())

    def _of_group(self, group: Group, bound: Mapping[str, Value]) -> Iterator[Edge]:
        for pattern in group.patterns:
            key = pattern.place, bound[pattern.column("subject")], bound[pattern.column("object")]
            if key not in self._chains:
                self._chains[key] = self._chain(pattern, bound)
            yield from self._chains[key]

    def _chain(self, pattern: Pattern, bound: Mapping[str, Value]) -> list[Edge]:
        near = self._evaluator.near_ends[pattern.place]
        start = bound[pattern.column(near)]
        goal = bound[pattern.column(FAR_END[near])]
        is_one_name = start == goal or (
            len(common_names(start)) == 1 and common_names(start) == common_names(goal)
        )
        if is_one_name and not pattern.triple.length_min:
            return []
        steps = self._steps(pattern, near, start, goal)
        if near == "object":
            steps = [(far, end) for end, far in reversed(steps)]
            start, goal = goal, start
        ends = self._evaluator.ends(pattern)
        edges = [self._link(pattern, *step) for step in steps]
        # Two links of a chain meet at a name that both ends have, and the outer ends at a variable.
        joints = [start, *chain.from_iterable(steps), goal]
        for position, edge in enumerate(edges):
            before, subject, object, after = joints[2 * position : 2 * position + 4]
            self._note_end(ends, edge, edge.subject, subject, before)
            self._note_end(ends, edge, edge.object, object, after)
        return edges

    def _steps(
        self, pattern: Pattern, near: End, start: Value, goal: Value
    ) -> list[tuple[Value, Value]]:
        """The near and far end of each link of a shortest chain."""
        edges = self._evaluator.edges(pattern, near)
        edges.load([start])
        searches = []
        for end in self._fitting(pattern, near, start):
            if (pattern.place, end) not in self._searches:
                self._searches[pattern.place, end] = Search(edges, end, pattern.triple)
            searches.append(self._searches[pattern.place, end])
        length = 0
        while searches:
            length += 1
            for search in searches:
                if len(search.levels) == length:
                    edges.load(search.levels[-1] if length > 1 else ())
                    search.advance()
                if length < pattern.triple.length_min:
                    continue
                for end in self._fitting(pattern, FAR_END[near], goal):
                    if end in search.reached:
                        level = search.levels[length]
                        self._evaluator.budget.charge(len(level) // LINKS_PER_STEP)
                        if end in level:
                            return search.chain_to(end, length)
            searches = [x for x in searches if len(x.levels) > length + 1 or not x.is_finished]
        raise AssertionError(f"a row of {pattern.place} has no proof")

    def _fitting(self, pattern: Pattern, end: End, value: Value) -> list[Value]:
        """The link ends that can have given a variable this value."""
        common = set(common_names(value))
        is_loop = end == "object" and pattern.column("subject") == pattern.column("object")
        defines = pattern.column(end) in pattern.defines and not is_loop
        return [
            other
            for other in self._evaluator.values.meeting(value)
            if common.issubset(all_names(other))
            if not defines or shown_name(other) == shown_name(value)
        ]

    def _link(self, pattern: Pattern, subject: Value, object: Value) -> Edge:
        if (key := (pattern.place, subject, object)) not in self._oldest:
            ends = self._evaluator.ends(pattern)
            subjects = ends.signed_as(all_names(subject)[:1])
            objects = ends.signed_as(all_names(object)[:1])
            edge = self._oldest[key] = next(
                edge
                for edge in ends.reader.edges_between(pattern.triple.relations, subjects, objects)
                if ends.signed_value(edge.origin.org, edge.subject) == subject
                if ends.signed_value(edge.origin.org, edge.object) == object
            )
            self._edges.setdefault(edge.id, (edge, ends))
        return self._oldest[key]

    def _note_end(self, ends: Ends, edge: Edge, signed: str, end: Value, other: Value) -> None:
        """Records a name's source, and the statements by which the end meets the other value."""
        source = TextSource(edge.id, edge.origin.namespace)
        if isinstance(end, str):
            self.sources.setdefault(end, source)
            return
        canonical = ends.entities.canonical(edge.origin.org, signed)
        if canonical != signed and isinstance(canonical, StoredText):
            source = canonical.source
        self.sources.setdefault(end.shown, source)
        shared = [name for name in common_names(other) if name in end.names]
        for name in (signed, signed if signed in shared else shared[0]):
            self._note_aliases(ends, edge.origin.org, name)

    def _note_aliases(self, ends: Ends, org: str, name: str) -> None:
        """The statements that lead from a name to its canonical name."""
        passed = set()
        while name not in passed and (entity := ends.entities.references(name).get(org)):
            passed.add(name)
            namings = ends.reader.namings(name)
            _, id, origin = [x for x in namings if x.origin.org == org and x.entity == entity][-1]
            alias = self._aliases.setdefault(
                id,
                AliasView(
                    id=id.hex(),
                    aliases=[],
                    entity=entity,
                    namespace=origin.namespace,
                    author=origin.author,
                    author_name=origin.author_name,
                    org=origin.org,
                    org_name=origin.org_name,
                ),
            )
            if name not in alias["aliases"]:
                alias["aliases"].append(stored(name, TextSource(id, origin.namespace)))
            name = str(entity)
