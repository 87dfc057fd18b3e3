"""A best-first search for the paths that explain a question.

A path starts at an entity that the question names, and follows up to three links in either
direction. Its score is the number of the question's words that its names and relations match, less
a cost for each step. A step costs less if the question expresses its relation or still has
unexplained words, and more if it is one of many alike.

Paths with the same start and relations are answers to the same reading of the question. Each
further one is worth less, so that a second reading gets a place too.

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

from hive.graph.index import Lane
from hive.graph.marks import stance_of
from hive.graph.model import Link
from hive.graph.recall.lookups import Group, Lookups
from hive.graph.recall.question import Mention, Question, RelationMatch, Unexplained

LENGTH_MAX: Final = 3
MENTION_COUNT_MAX: Final = 12
LOOKUPS_PER_LINK: Final = 3
"""The budget of a queue, for each link that the recall may return."""
EMPTY_GROUP_COUNT_MAX: Final = 64
MIXED_QUEUE_COUNT_MAX: Final = 16
JOINED_COUNT: Final = 4
"""The most other entities, and groups of each, in a search for common neighbours."""

STEP_COST: Final = 0.9
FIT_WEIGHT: Final = 0.5
UNEXPLAINED_WEIGHT: Final = 0.5
BACKWARD_COST: Final = 0.05
FAN_OUT_COST: Final = 0.1
ENDED_COST: Final = 0.3
REPEAT_COST: Final = 0.25
OPTIMISM: Final = 0.7
"""The gain that the search expects from extending a path with an unexplained word."""
MARGIN: Final = 1.0
"""A path that scores this much less than the best is dropped, unless it is a fact of its entity."""
ASKED_FIT: Final = 0.5

FactKey = tuple[str, str, str, int, int]


def fact_key(link: Link) -> FactKey:
    """Links with the same key state the same fact."""
    return link.subject, link.relation, link.object, link.valid_from_ms, link.valid_until_ms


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


class Ranked(NamedTuple):
    value: float
    """The score, reduced for earlier paths of the same reading."""
    path: Path


class _Queue:
    """The search among the paths of one set of organisations."""

    def __init__(self) -> None:
        self.pending: list[tuple[float, int, int, Path]] = []
        """A heap of the negated priority, a serial number, the repeats assumed, and the path."""
        self.found: dict[tuple[FactKey, ...], Ranked] = {}
        self.values: list[float] = []
        """Of `found`, ascending."""
        self.repeats = Counter[tuple[str, ...]]()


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
                mentions = [named for named in mentions if self._question.is_clear(named, True)]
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
        relevant = [ranked for ranked in found if self._is_relevant(ranked.path, ranked.path.score)]
        return sorted(relevant, key=lambda ranked: -ranked.value)

    def has_unread_facts(self) -> bool:
        """Whether the search stopped before it had read every relevant group that it found."""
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
        while queue.pending and budget and empty_count < EMPTY_GROUP_COUNT_MAX:
            priority = -queue.pending[0][0]
            if len(queue.values) > self._count and priority <= queue.values[-self._count]:
                break
            _, _, repeats, path = heapq.heappop(queue.pending)
            if not self._is_relevant(path, path.score + _hope(path)):
                continue
            if len(path.groups) == len(path.links):
                budget -= bool(path.links)
                for step in self._steps(path):
                    self._push(step, 0)
            elif repeats < queue.repeats[path.reading]:
                self._push(path, queue.repeats[path.reading])
            elif links := self._read(path.groups[-1]):
                budget -= 1
                self._follow(path, links)
            else:
                empty_count += 1

    def _push(self, path: Path, repeats: int) -> None:
        priority = path.score + _hope(path) - REPEAT_COST * sqrt(repeats)
        self._serial += 1
        heapq.heappush(self._queues[path.orgs].pending, (-priority, self._serial, repeats, path))

    def _read(self, group: Group) -> list[Link]:
        if group not in self.facts:
            self.facts[group] = _distinct(self._lookups.links(group), self._count + 1)
        return self.facts[group]

    def _follow(self, step: Path, links: Sequence[Link]) -> None:
        taken = [*map(fact_key, step.links)]
        links = [link for link in links if fact_key(link) not in taken]
        for link in links:
            path = self._arrive(step, link, len(links))
            repeats = self._record(path)
            if _hope(path):
                self._push(path, repeats)

    def _record(self, path: Path) -> int:
        """Returns how many paths of its reading came before."""
        queue = self._queues[path.orgs]
        repeats = queue.repeats[path.reading]
        value = path.score - REPEAT_COST * sqrt(repeats)
        key = tuple(sorted(map(fact_key, path.links)))
        if (earlier := queue.found.get(key)) is None or earlier.path.score < path.score:
            if earlier:
                queue.values.remove(earlier.value)
            queue.found[key] = Ranked(value, path)
            queue.repeats[path.reading] += 1
            insort(queue.values, value)
        best = self.best.get(path.orgs[0])
        if len(path.orgs) == 1 and path.score > (best.score if best else -inf):
            self.best[path.orgs[0]] = path
        return repeats

    def _steps(self, path: Path) -> list[Path]:
        stems = self._question.stems
        if not path.links:
            own = [
                g for g in self._lookups.groups(path.start.name, stems) if g.lane.org in path.orgs
            ]
            return [self._step(path, group) for group in own if self._may_start(path, group)]
        last = path.links[-1]
        names = self._lookups.aliases(last.origin.org, path.groups[-1].far_end(last))
        groups = dict.fromkeys(chain(*(self._lookups.groups(name, stems) for name in names)))
        return [self._step(path, group) for group in groups]

    def _may_start(self, path: Path, group: Group) -> bool:
        """One word of a longer name needs a matching relation, unless the question is short."""
        start = path.start
        is_asked = self._match(path, group.relation).fit >= ASKED_FIT
        if self._is_strict:
            return self._question.is_clear(start, is_asked)
        is_short = len(self._question.stems) <= 2
        return start.is_whole or len(start.positions) > 1 or is_asked or is_short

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
        gain, fit, unexplained = self._match(path, group.relation)
        score = path.score + gain + FIT_WEIGHT * fit - BACKWARD_COST * (group.end == "object")
        if path.links:
            score -= STEP_COST - UNEXPLAINED_WEIGHT * max(path.unexplained)
        orgs = path.orgs if group.lane.org in path.orgs else (*path.orgs, group.lane.org)
        groups = (*path.groups, group)
        reading = (*path.reading, group.relation, group.end)
        return Path(score, path.start, orgs, unexplained, groups, path.links, reading)

    def _arrive(self, step: Path, link: Link, fan_out: int, named: Mention | None = None) -> Path:
        score, start, orgs, unexplained, groups, links, reading = step
        score -= ENDED_COST * (not self._lookups.holds(link))
        named = named or self._mentions.get(link.origin.org, {}).get(groups[-1].far_end(link))
        if named and named.is_whole and named.positions.isdisjoint(start.positions):
            share = fsum(unexplained[at] for at in named.positions) / len(named.positions)
            score += named.score * share
            unexplained = _without(unexplained, named)
            reading = (*reading, named.name)
        elif links:
            score -= FAN_OUT_COST * sqrt(fan_out - 1)
        return Path(score, start, orgs, unexplained, groups, (*links, link), reading)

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
                if named.is_whole and named.positions.isdisjoint(first.positions)
            )
            targets += list(islice(apart, 2 if other == org else 1))
        for target in targets[:JOINED_COUNT]:
            limit_count = self._lookups.limit_count
            self._join(start, target)
            if self._lookups.limit_count > limit_count:
                self._join(target, start)

    def _join(self, start: Path, target: Path) -> None:
        """Records the paths of one or two links between two entities."""
        names = self._lookups.aliases(target.orgs[0], target.start.name)
        if start.orgs == target.orgs:
            for name in self._lookups.aliases(start.orgs[0], start.start.name):
                self._close(start, name, target, names)
        steps = sorted(self._steps(start), key=lambda step: -step.score)
        closed_count = 0
        for step in steps[: 2 * JOINED_COUNT]:
            group = step.groups[-1]
            for link in _distinct(self._lookups.links(group, names), EMPTY_GROUP_COUNT_MAX):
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


def _hope(path: Path) -> float:
    """What further steps are expected to add to the score."""
    if not path.groups:
        return 1 + FIT_WEIGHT
    return OPTIMISM * max(path.unexplained) if len(path.groups) < LENGTH_MAX else 0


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
