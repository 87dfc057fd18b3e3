"""A best-first search for the paths that explain a question.

A path starts at an entity that the question names, and follows up to three links in either
direction. Its score is the number of the question's words that its names and relations match, less
a cost for each step after the first. A step costs less while the question has unexplained words,
and more if it passes through a hub or takes the words out of order. Two links also meet at names
that differ only in case or accents.

Paths with the same start and relations are answers to the same *reading* of the question. Each
further answer is worth less, and so is each further reading with the same first step. The best
reading may be wrong, so others get a place too.

Each set of organisations has its own queue and its own budget of lookups. The paths within one
organisation therefore do not depend on what others have written.
"""

from __future__ import annotations

import heapq
from bisect import insort
from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from itertools import chain, islice
from math import fsum, inf, sqrt
from typing import Final, NamedTuple

from hive.graph.marks import stance_of
from hive.graph.model import Link
from hive.graph.recall.lookups import FactKey, Group, Lookups, fact_key
from hive.graph.recall.question import Clarity, Mention, Question, RelationMatch, Unexplained
from hive.graph.storage.index import Lane
from hive.graph.words import key_of

LENGTH_MAX: Final = 3
MENTION_COUNT_MAX: Final = 12
LOOKUPS_PER_LINK: Final = 3
"""The budget of a queue, for each link that the recall may return."""
GROUPS_PER_LOOKUP: Final = 128
EMPTY_GROUP_COUNT_MAX: Final = 64
MIXED_QUEUE_COUNT_MAX: Final = 16
JOINED_COUNT: Final = 4
"""The most other entities, and aliases of each, in a search for common neighbours."""
JOINED_GROUP_COUNT: Final = 8
MIDDLE_COUNT_MAX: Final = 64

STEP_COST: Final = 1.05
FIT_WEIGHT: Final = 0.5
UNEXPLAINED_WEIGHT: Final = 0.5
ORDER_COST: Final = 0.7
BACKWARD_COST: Final = 0.05
FAN_OUT_COST: Final = 0.1
ENDED_COST: Final = 0.3
SPELLING_COST: Final = 0.1
"""Another spelling may be another entity, so the same spelling goes first."""
REPEAT_COST: Final = 0.4
BEST_REPEAT_COST: Final = 0.15
"""Instead of `REPEAT_COST` for the best reading, whose answers should be complete."""
BRANCH_COST: Final = 0.4
OPTIMISM: Final = 0.3
"""The gain that the search expects from extending a path with an unexplained word."""
MARGIN: Final = 1.0
"""A path that scores this much less than the best is dropped, unless it is a fact of its entity."""
ASKED_FIT: Final = 0.5


class Path(NamedTuple):
    """While it awaits the links of its last group, it has one group more than it has links."""

    score: float
    start: Mention
    orgs: tuple[str, ...]
    """The organisation of its start, and then the others of its links."""
    unexplained: Unexplained
    groups: tuple[Group, ...] = ()
    links: tuple[Link, ...] = ()
    reading: tuple[str, ...] = ()
    """Its start, and the relation and direction of each step."""
    onward_cost: float = 0
    """What its last step costs in addition if another one follows."""


class Ranked(NamedTuple):
    value: float
    """The score, reduced for earlier paths of the same reading."""
    path: Path


class _Tally:
    """Counts paths, to discount those that resemble earlier ones."""

    def __init__(self) -> None:
        self._readings: dict[tuple[str, ...], int] = {}
        self._branches: dict[tuple[str, ...], list[tuple[str, ...]]] = defaultdict(list)
        """For each first step, the readings that continue it."""
        self._best_score = -inf

    def add(self, path: Path) -> None:
        self._best_score = max(self._best_score, path.score)
        if path.reading not in self._readings and len(path.groups) > 1:
            self._branches[path.reading[:3]].append(path.reading)
        self._readings[path.reading] = self._readings.get(path.reading, 0) + 1

    def discount(self, path: Path) -> float:
        repeats = self._readings.get(path.reading, 0)
        rivals = 0
        if len(path.groups) > 1:
            branch = self._branches[path.reading[:3]]
            rivals = branch.index(path.reading) if repeats else len(branch)
        is_best = path.score >= self._best_score - 2 * BACKWARD_COST
        repeat_cost = BEST_REPEAT_COST if is_best else REPEAT_COST
        return repeat_cost * sqrt(repeats) + BRANCH_COST * sqrt(rivals)


class _Queue:
    """The search among the paths of one set of organisations."""

    def __init__(self) -> None:
        self.pending: list[tuple[float, int, float, Path]] = []
        """A heap of the negated priority, a serial number, the discount assumed, and the path."""
        self.found: dict[tuple[FactKey, ...], Ranked] = {}
        self.values: list[float] = []
        """Of `found`, ascending."""
        self.tally = _Tally()


class PathSearch:
    """One search. `facts` has what it read of each group: up to one fact more than `count`."""

    def __init__(self, lookups: Lookups, question: Question, count: int, is_strict: bool) -> None:
        """If it `is_strict`, paths start only at entities that the question clearly names."""
        self._lookups = lookups
        self._question = question
        self._count = count
        self._is_strict = is_strict
        self._queues: dict[tuple[str, ...], _Queue] = defaultdict(_Queue)
        self._mentions: dict[str, dict[str, Mention]] = {}
        self._matches: dict[tuple[str, str, Unexplained], RelationMatch] = {}
        self._serial = 0
        self.facts: dict[Group, list[Link]] = {}
        self.best: dict[str, Path] = {}
        """The best path within each organisation."""

    def run(self) -> list[Ranked]:
        """The relevant paths, best first."""
        for org, names in sorted(self._lookups.names(self._question.terms()).items()):
            mentions = sorted(filter(None, map(self._question.mention, names)), reverse=True)
            if self._is_strict:
                mentions = [named for named in mentions if named.clarity]
            self._mentions[org] = {named.name: named for named in mentions[:MENTION_COUNT_MAX]}
        for org in self._mentions:
            for mention in self._mentions[org].values():
                self._push(self._start(org, mention), 0)
            self._join_mentions(org)
            self._search(self._queues[org,])
        done: set[tuple[str, ...]] = {(org,) for org in self._mentions}
        for _ in range(MIXED_QUEUE_COUNT_MAX):
            waiting = [
                (queue.pending[0][0], orgs)
                for orgs, queue in self._queues.items()
                if queue.pending and orgs not in done
            ]
            if not waiting:
                break
            _, orgs = min(waiting)
            done.add(orgs)
            self._search(self._queues[orgs])
        found = chain(*(self._queues[orgs].found.values() for orgs in sorted(self._queues)))
        return _ranked(path for _, path in found if self._is_relevant(path, path.score))

    def has_unread_facts(self) -> bool:
        """Whether the search stopped before it had read every relevant name and group."""
        for org, best in self.best.items():
            keys = (key_of(self._question.stems[at]) for at in best.start.positions)
            if not best.start.is_whole and self._lookups.crowded_terms[org].issuperset(keys):
                return True
        pending = (
            entry[-1] for orgs in sorted(self._queues) for entry in self._queues[orgs].pending
        )
        groups = (
            path.groups[-1]
            for path in pending
            if len(path.groups) > len(path.links) and self._is_relevant(path, path.score)
        )
        unread = dict.fromkeys(group for group in groups if group not in self.facts)
        seen = {link.id for links in self.facts.values() for link in links}
        links = chain.from_iterable(map(self._lookups.links, unread))
        return len(unread) > EMPTY_GROUP_COUNT_MAX or any(link.id not in seen for link in links)

    def _is_relevant(self, path: Path, score: float) -> bool:
        best = self.best.get(path.orgs[0])
        if best is None or score >= best.score - MARGIN:
            return True
        is_other_entity = path.start.positions.isdisjoint(best.start.positions)
        is_named = path.start == best.start or (is_other_entity and path.start.is_whole)
        return is_named and len(path.groups) <= 1

    # The search.

    def _search(self, queue: _Queue) -> None:
        budget = LOOKUPS_PER_LINK * self._count
        empty_count = 0
        while queue.pending and budget > 0 and empty_count < EMPTY_GROUP_COUNT_MAX:
            priority = -queue.pending[0][0]
            if len(queue.values) > self._count and priority <= queue.values[-self._count]:
                break
            _, _, discount, path = heapq.heappop(queue.pending)
            if not self._is_relevant(path, _expected_score(path)):
                continue
            if len(path.groups) == len(path.links):
                budget -= bool(path.links) + self._expand(path) // GROUPS_PER_LOOKUP
            elif discount < (current := queue.tally.discount(path)):
                self._push(path, current)
            elif links := self._read(path.groups[-1]):
                budget -= 1
                self._follow(path, links)
            else:
                empty_count += 1

    def _push(self, path: Path, discount: float) -> None:
        if not self._is_relevant(path, expected := _expected_score(path)):
            return
        priority = expected - discount
        self._serial += 1
        heapq.heappush(self._queues[path.orgs].pending, (-priority, self._serial, discount, path))

    def _read(self, group: Group) -> list[Link]:
        if group not in self.facts:
            self.facts[group] = _distinct(self._lookups.links(group), self._count + 1)
        return self.facts[group]

    def _follow(self, step: Path, links: Sequence[Link]) -> None:
        taken = [*map(fact_key, step.links)]
        links = [link for link in links if fact_key(link) not in taken]
        for link in links:
            path = self._arrive(step, link, len(links))
            discount = self._record(path)
            if _may_extend(path):
                self._push(path, discount)

    def _record(self, path: Path) -> float:
        """Returns its discount."""
        queue = self._queues[path.orgs]
        discount = queue.tally.discount(path)
        value = path.score - discount
        key = tuple(sorted(map(fact_key, path.links)))
        if (earlier := queue.found.get(key)) is None or earlier.path.score < path.score:
            if earlier:
                queue.values.remove(earlier.value)
            queue.found[key] = Ranked(value, path)
            queue.tally.add(path)
            insort(queue.values, value)
        best = self.best.get(path.orgs[0])
        if len(path.orgs) == 1 and path.score > (best.score if best else -inf):
            self.best[path.orgs[0]] = path
        return discount

    def _expand(self, path: Path) -> int:
        """Queues the next steps. A further organisation gets a new queue.

        It counts their readings, so one relation in many namespaces does not use up the budget.
        """
        if path.links:
            last = path.links[-1]
            names = self._lookups.aliases(last.origin.org, path.groups[-1].far_end(last))
            variants = self._lookups.case_variants(names)
            orgs = path.orgs[-1:]
            if any(link.origin.org in orgs for link in path.links):  # else the rest are done
                orgs = path.orgs
                for other in self._lookups.other_orgs([*chain(names, *variants.values())], orgs):
                    self._push(path._replace(orgs=(*orgs, other)), 0)
            groups = [
                group
                for org in orgs
                for group in self._lookups.groups(
                    org, [*names, *variants.get(org, ())], self._question.stems
                )
            ]
        else:
            variants = {}
            groups = self._first_groups(path)
        crossing = path._replace(score=path.score - SPELLING_COST) if variants else path
        # Groups of one reading differ only in their namespace. The budget ends before the surplus.
        readable_count = LOOKUPS_PER_LINK * self._count + EMPTY_GROUP_COUNT_MAX
        readings = Counter[tuple[str, ...]]()
        for group in groups:
            reading = group.relation, group.end, group.lane.org
            readings[reading] += 1
            if readings[reading] <= readable_count:
                is_crossing = group.name in variants.get(group.lane.org, ())
                self._push(self._step(crossing if is_crossing else path, group), 0)
            else:
                self._lookups.limit_count += 1
        return len(readings)

    def _first_groups(self, start: Path) -> list[Group]:
        groups = self._lookups.groups(start.orgs[0], [start.start.name], self._question.stems)
        return [group for group in groups if self._may_start(start, group)]

    def _may_start(self, path: Path, group: Group) -> bool:
        """One word of a longer name needs a matching relation, unless the question is short."""
        start = path.start
        fit = self._match(path, group.relation).fit
        is_asked = fit >= ASKED_FIT
        if self._is_strict:
            # A statement or an instruction often has one word of a relation by chance.
            is_asked &= self._question.is_interrogative or fit == 1
            # Many objects are ordinary phrases, such as the tag "real time".
            needed = Clarity.PHRASE if group.end == "subject" else Clarity.PROPER_NOUN
            return is_asked or (start.clarity >= needed and not self._is_category(group))
        is_short = len(self._question.stems) <= 2
        return start.is_whole or len(start.positions) > 1 or is_asked or is_short

    def _is_category(self, group: Group) -> bool:
        """Whether more subjects share this object than can be shown, as with "English"."""
        return group.end == "object" and len(self._read(group)) > self._count

    # The score.

    def _start(self, org: str, mention: Mention) -> Path:
        unexplained = _without((1,) * len(self._question.words), mention)
        return Path(mention.score, mention, (org,), unexplained, reading=(mention.name,))

    def _match(self, path: Path, relation: str) -> RelationMatch:
        key = relation, path.start.name, path.unexplained
        if key not in self._matches:
            self._matches[key] = self._question.match(relation, path.start, path.unexplained)
        return self._matches[key]

    def _step(self, path: Path, group: Group) -> Path:
        gain, premature, fit, unexplained = self._match(path, group.relation)
        if path.links and not self._question.may_repeat_relation:
            fit = min(fit, gain)
        score = path.score + gain + FIT_WEIGHT * fit - BACKWARD_COST * (group.end == "object")
        if path.links:
            score -= path.onward_cost + STEP_COST - UNEXPLAINED_WEIGHT * max(path.unexplained)
        orgs = path.orgs if group.lane.org in path.orgs else (*path.orgs, group.lane.org)
        groups = (*path.groups, group)
        reading = (*path.reading, group.relation, group.end)
        onward_cost = ORDER_COST * premature
        return Path(score, path.start, orgs, unexplained, groups, path.links, reading, onward_cost)

    def _arrive(self, step: Path, link: Link, fan_out: int, named: Mention | None = None) -> Path:
        score, start, orgs, unexplained, groups, links, reading, onward_cost = step
        score -= ENDED_COST * (not self._lookups.holds(link))
        named = named or self._mentions.get(link.origin.org, {}).get(groups[-1].far_end(link))
        if named and named.is_second_to(start):
            share = fsum(unexplained[at] for at in named.positions) / len(named.positions)
            score += named.score * share
            unexplained = _without(unexplained, named)
            reading = (*reading, named.name)
        elif links:
            score -= FAN_OUT_COST * sqrt(fan_out - 1)
            onward_cost += FAN_OUT_COST * sqrt(fan_out - 1)
        return Path(score, start, orgs, unexplained, groups, (*links, link), reading, onward_cost)

    # Questions about two entities. The few links that `_read` takes of two hubs would not meet.

    def _join_mentions(self, org: str) -> None:
        first = next((named for named in self._mentions[org].values() if named.is_whole), None)
        if first is None:
            return
        start = self._start(org, first)
        targets = []
        for other in dict.fromkeys((org, *self._mentions)):
            apart = (
                self._start(other, named)
                for named in self._mentions[other].values()
                if named.is_second_to(first)
            )
            targets += list(islice(apart, 2 if other == org else 1))
        for target in targets[:JOINED_COUNT]:
            limit_count = self._lookups.limit_count
            self._join(start, target)
            if self._lookups.limit_count > limit_count:
                self._join(target, start)

    def _join(self, start: Path, target: Path) -> None:
        """Records the paths of one or two links between two entities."""
        names = self._lookups.aliases(target.orgs[0], target.start.name)[:JOINED_COUNT]
        if start.orgs == target.orgs:
            for name in self._lookups.aliases(start.orgs[0], start.start.name)[:JOINED_COUNT]:
                self._close(start, name, target, names)
        steps = [self._step(start, group) for group in self._first_groups(start)]
        steps.sort(key=lambda step: -step.score)
        closed_count = 0
        for step in steps[:JOINED_GROUP_COUNT]:
            group = step.groups[-1]
            near = self._lookups.links_towards(group, target.orgs[0], names)
            for link in _distinct(near, MIDDLE_COUNT_MAX):
                path = self._arrive(step, link, 1)
                closed_count += self._close(path, group.far_end(link), target, names)
                if 2 * closed_count > self._count:
                    break

    def _close(self, path: Path, middle: str, target: Path, names: Sequence[str]) -> bool:
        pairs = [pair for name in names for pair in ((middle, name), (name, middle))]
        links = [link for link in self._lookups.between(pairs) if link.origin.org in target.orgs]
        for link in links:
            lane = Lane(link.origin.org, link.origin.namespace)
            is_forward = link.subject == middle
            group = Group(middle, link.relation, "subject" if is_forward else "object", lane)
            if link not in path.links and (path.links or self._may_start(path, group)):
                self._record(self._arrive(self._step(path, group), link, 1, target.start))
        return bool(links)


def _ranked(paths: Iterable[Path]) -> list[Ranked]:
    tallies: dict[tuple[str, ...], _Tally] = defaultdict(_Tally)
    ranked = []
    for path in sorted(paths, key=lambda path: -path.score):
        ranked.append(Ranked(path.score - tallies[path.orgs].discount(path), path))
        tallies[path.orgs].add(path)
    return sorted(ranked, key=lambda entry: -entry.value)


def _may_extend(path: Path) -> bool:
    return len(path.groups) < LENGTH_MAX and any(path.unexplained)


def _expected_score(path: Path) -> float:
    """The best score that the search expects from working on a path."""
    if not path.groups:
        return path.score + 1 + FIT_WEIGHT
    if not _may_extend(path):
        return path.score
    change = OPTIMISM * max(path.unexplained) - path.onward_cost
    return path.score + (change if len(path.groups) == len(path.links) else max(change, 0))


def _without(unexplained: Unexplained, mention: Mention) -> Unexplained:
    return tuple(0 if at in mention.positions else left for at, left in enumerate(unexplained))


def _distinct(links: Iterable[Link], count: int) -> list[Link]:
    """The first link of up to `count` facts. Disputes and confirmations are not facts."""
    found: dict[FactKey, Link] = {}
    for link in links:
        if stance_of(link.relation, link.object) is None:
            found.setdefault(fact_key(link), link)
            if len(found) == count:
                break
    return list(found.values())
