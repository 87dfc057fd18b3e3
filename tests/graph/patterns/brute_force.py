"""Random pattern queries, and their rows by trying every name for every variable."""

from collections import defaultdict
from dataclasses import replace
from itertools import product

from hive.graph.patterns.syntax import parse_pattern
from tests.graph.graph_oracle import NAMES, Oracle, pick

REPETITIONS = ("", "", "", "", "+", "+", "*", "{2}", "{1,2}", "{2,}", "{0,2}")


def random_request(stream):
    def pattern(subjects, objects, repetitions=REPETITIONS):
        ends = [pick(stream, subjects), pick(stream, objects)][:: pick(stream, (1, -1))]
        relation = pick(stream, ("r", "s", "r|s", "r|s")) + pick(stream, repetitions)
        text = f"{ends[0]} {relation} {ends[1]}"
        options = pick(stream, ({}, {}, {}, {}, {"org": "acme"}, {"as_of_ms": 12}))
        return {"link": text, **options}

    def variables(patterns):
        ends = (end for given in patterns for end in given["link"].split()[::2])
        return list(dict.fromkeys(end for end in ends if end.startswith("?")))

    name = pick(stream, NAMES)
    match = [pattern(("?x", "?x", name), ("?y",), REPETITIONS[:6])]
    for _ in range(stream.below(3)):
        match.append(
            pattern(variables(match), (*variables(match), "?z", "?z", pick(stream, NAMES)))
        )
    if not stream.below(8):
        match.insert(0, pattern((pick(stream, NAMES),), ("?w",)))
    bound = variables(match)
    request = {"match": match}
    if not stream.below(3):
        request["without"] = [[pattern(bound, (*bound, "?n", name))]]
    if not stream.below(3):
        group = [pattern(bound, ("?o",), REPETITIONS[:6])]
        group += [pattern(("?o",), (*bound, name)) for _ in range(stream.below(2))]
        request["optional"] = [group]
        bound = [*bound, "?o"]
    if not stream.below(3):
        operator = pick(stream, ("$eq", "$ne", "$lt", "$gte"))
        request["where"] = {pick(stream, bound): {operator: pick(stream, (name, *bound))}}
    if not stream.below(3):
        request["count_of"] = bound.pop(stream.below(len(bound)))
    if select := [variable for variable in bound if stream.below(3)]:
        request["select"] = select
    return request


class BruteForce:
    """An entity is its canonical name and the set of its names."""

    def __init__(self, statements, scope):
        self._statements = statements
        self._scope = scope
        self._cache = {}

    def rows(self, request):
        found = self._solutions(request["match"], {})
        for group in request.get("without", ()):
            found = [bound for bound in found if not self._solutions(group, bound)]
        for group in request.get("optional", ()):
            absent = {"?o": ("", frozenset([""]))}
            found = [
                x for bound in found for x in self._solutions(group, bound) or [bound | absent]
            ]
        for variable, test in request.get("where", {}).items():
            found = [bound for bound in found if _holds(bound, variable, *next(iter(test.items())))]
        counted = request.get("count_of")
        groups = [request["match"], *request.get("optional", ())]
        ends = (end for group in groups for given in group for end in given["link"].split()[::2])
        every = [end for end in dict.fromkeys(ends) if end.startswith("?") and end != counted]
        columns = request.get("select", every)
        members = defaultdict(set, {(): set()} if counted and not columns else {})
        for bound in found:
            members[tuple(bound[x][0] for x in columns)].add(bound[counted][0] if counted else "")
        return sorted((*key, len(own - {""})) if counted else key for key, own in members.items())

    def chains(self, given):
        """The entities at the two ends of every chain of links, with its shortest length."""
        options = {key: value for key, value in given.items() if key not in ("link", "org")}
        oracle = Oracle(self._statements, replace(self._scope, **options))
        triple = parse_pattern(given["link"], "")
        links = {
            (
                (oracle.canonical(edge.org, edge.body.subject), edge.subjects),
                (oracle.canonical(edge.org, edge.body.object), edge.objects),
            )
            for edge in oracle.edges
            if edge.body.relation in triple.relations and given.get("org") in (None, edge.org)
        }
        found = {}
        level = links
        for length in range(1, (triple.length_max or 2 * len(NAMES) + 2) + 1):
            if length >= triple.length_min:
                level = level - found.keys()
                found |= dict.fromkeys(level, length)
            level = {(first, d) for first, b in level for c, d in links if b[1] & c[1]}
        return found

    def _solutions(self, group, outer):
        patterns = [self._matches(given) for given in group]
        terms = dict.fromkeys(
            end for triple, _ in patterns for end in (triple.subject, triple.object)
        )
        choices = [
            sorted(outer[text][1]) if text in outer else NAMES if is_variable else [text]
            for text, is_variable in terms
        ]
        found = {}
        for names in product(*choices):
            named = dict(zip((term.text for term in terms), names, strict=True))
            links = [
                by_names.get((named[triple.subject.text], named[triple.object.text]), ())
                for triple, by_names in patterns
            ]
            for chosen in product(*links):
                if (bound := _shown([x for x, _ in patterns], chosen, outer)) is not None:
                    found[tuple(sorted(bound.items()))] = bound
        return list(found.values())

    def _matches(self, given):
        """For each pair of names, the chains that join them. None is a chain of no links."""
        if (key := repr(given)) not in self._cache:
            triple = parse_pattern(given["link"], "")
            by_names = defaultdict(list)
            for subject, object in self.chains(given):
                for names in product(subject[1], object[1]):
                    by_names[names].append((subject, object))
            is_from_name = triple.subject.is_variable != triple.object.is_variable
            for name in () if triple.length_min else NAMES:
                if not (is_from_name and by_names[name, name]):  # else a cycle names the entity
                    by_names[name, name].append(None)
            self._cache[key] = triple, by_names
        return self._cache[key]


def _shown(triples, chains, outer):
    """A variable is named by its first pattern that needs a link, or else by the other end."""
    bound = dict(outer)
    joined = sorted(zip(triples, chains, strict=True), key=lambda x: not x[0].length_min)
    for triple, chain in joined:
        ends = triple.subject, triple.object
        for at, (text, is_variable) in enumerate(ends):
            if is_variable and text not in bound:
                other = ends[1 - at].text
                bound[text] = chain[at] if chain else bound.get(other, (other, frozenset([other])))
    return bound


def _holds(bound, variable, operator, operand):
    shown, names = bound[variable]
    other, other_names = bound.get(operand, (operand, {operand}))
    if operator in ("$eq", "$ne"):
        return bool(names & other_names) == (operator == "$eq")
    return bool(shown and other) and (shown < other) == (operator == "$lt")
