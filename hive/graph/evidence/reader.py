"""What other deltas say about a memory: its state, disputes, citations and flawed sources.

Everything is read through a `View`, so nothing comes from a delta that is unreadable, forgotten or
too late. Each list takes a few entries from every organisation, so that none can crowd out another.

The reader notes the ids that it asked about and the deltas that it used. A holder answers a
federation-wide question with the deltas used, and the asker runs the same reader over them.

The limits for one memory:

- Disputes, and confirmations, of one memory: The newest 3 of each organisation; 32 in all.
- Citing memories: 3 of each organisation; 8 in all; 1,000 characters each, and only what fits in
  `budget_tokens`.
- Ancestors examined: 256 a memory, or down to 16 in a result with over 16 memories; 16 flawed ones
  are listed.
- Earlier versions whose marks and sources count: The newest 256 that have any, invalidated ones
  first. Also those with each organisation's newest 64 disputes and 64 confirmations.
"""

from __future__ import annotations

from collections import ChainMap
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import field, replace
from itertools import chain
from typing import Final, NamedTuple

from hive.graph.evidence.lineage import Lineage
from hive.graph.evidence.shared_lives import SharedLife, SharedLives
from hive.graph.marks import Mark, MarkKind, in_turns
from hive.graph.model import Scope
from hive.graph.query.view import VERSION_COUNT_MAX, View
from hive.graph.storage.deltas import intact_body, is_from_move
from hive.graph.storage.index import GraphIndex
from hive.lazy_dataclass import dataclass
from hive.memory.deltas.bodies import Content, ForgetBody, content_of
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.expiry import has_expired, replaced_by
from hive.memory.deltas.log import Held, State
from hive.memory.life_cycle import Invalidation, Life, Version
from hive.memory.reissue import cited_parents
from hive.memory.stored_text import TextSource, stored
from hive.wire.ids import DeltaId

MARKS_PER_ORG: Final = 3
STANCE_COUNT_MAX: Final = 32
CITATION_COUNT_MAX: Final = 8
ANCESTOR_COUNT_MAX: Final = 256
ANCESTOR_COUNT_MIN: Final = 16
WORK_COUNT: Final = 4_096
"""Ancestors examined for one result. Each memory has an equal share, within the bounds above."""


@dataclass(slots=True)
class Standing:
    """The marks on a memory or link, its other versions and its duplicates."""

    life: Life = field(default_factory=lambda: Life((), 0))
    """It has no versions for a link."""
    invalidation: Mark | None = None
    """The earliest end of this version, which may lie in the future."""
    disputes: list[Mark] = field(default_factory=list)
    confirmations: list[Mark] = field(default_factory=list)
    citations: list[Mark] = field(default_factory=list)
    links: list[Mark] = field(default_factory=list)
    is_truncated: bool = False

    def superseded_reason(self, id: bytes) -> str:
        """What replaced a version; "" if nothing did."""
        life, version = self.life, self.life.get(id)
        if version and version not in life.heads:
            return f"by {life.current.id.hex()[:12]}" if life.current else "by an erased version"
        if life.is_displaced(id):
            return "the key no longer has this version"
        if version and (cut := life.cut_off_successor(version)):
            return f"by {cut.id.hex()[:12]}, which a revocation or a fork cut off"
        return ""


class Citation(NamedTuple):
    """The current version of a memory that cites `target`."""

    held: Held
    content: Content
    target: str
    is_correction: bool


class Flaw(NamedTuple):
    """Why a source should not be relied on."""

    state: str
    reason: str
    org: str = ""
    """Who wrote the reason, in hex; "" if hive did."""


class Ancestor(NamedTuple):
    """`held` is None for a delta of which only its forget is known."""

    id: bytes
    depth: int
    held: Held | None
    flaws: list[Flaw]


class Evidence(NamedTuple):
    standing: Standing
    citations: list[Citation]
    ancestors: list[Ancestor]
    is_truncated: bool


LinkEvidence = dict[str, tuple[Held, Evidence]]
"""The delta and the evidence of each link, by its hex id."""


def reference_ms(scope: Scope, wall_ms: int) -> int:
    """The time at which states are judged. With `as_of` it is the same on every node."""
    return wall_ms if scope.as_of_ms is None else min(scope.as_of_ms, wall_ms)


class EvidenceReader:
    """Reads the evidence for one result."""

    def __init__(self, index: GraphIndex, scope: Scope, wall_ms: int) -> None:
        self.view = View(index, scope)
        self.now_ms = reference_ms(scope, wall_ms)
        self._wall_ms, self._uncommitted = wall_ms, index.versions.uncommitted
        self.asked: dict[str, str] = {}
        """Each id looked up, with the namespace in which it was found."""
        self.asked_children: dict[str, str] = {}
        self.statements: dict[bytes, None] = {}
        """The ids of the links, invalidations and forgets used."""
        self._versions: dict[bytes, None] = {}
        self.lineage = Lineage(index, index.deltas, self.view.readable)
        self._marks: dict[str, list[Mark]] = {}
        self._lives = self.view.lives(wall_ms)
        self._shared_lives = SharedLives(self._lives, index.versions)
        self._shared_standings: dict[SharedLife, Standing] = {}
        self._endings: dict[tuple[SharedLife, str, str], dict[Invalidation, Mark]] = {}
        self._own_sources: dict[tuple[SharedLife, bytes], list[tuple[bytes, Held | None]]] = {}
        self._cited: dict[bytes, Held | None] = {}
        self._absent_sources: set[tuple[bytes, str]] = set()
        """Each id that is not stored, with an organisation that cites it."""
        self._standings: dict[bytes, Standing] = {}

    def read(
        self,
        memories: Sequence[Held],
        duplicates: Mapping[bytes, Sequence[Held]],
        result_count: int = 0,
    ) -> list[Evidence]:
        """`duplicates` has the memories that were folded into each.

        `result_count` is the size of the whole result, if these memories are only a part of it.
        """
        share = WORK_COUNT // max(1, len(memories), result_count)
        share = max(ANCESTOR_COUNT_MIN, min(ANCESTOR_COUNT_MAX, share))
        cited = [self.cited(id, x) for x in memories for id in cited_parents(x.delta.header)[:2]]
        folded = [one for each in duplicates.values() for one in each]
        self.prefetch(filter(None, (*memories, *cited, *folded)))
        found = []
        for held in memories:
            for each in (held, *duplicates.get(held.delta.id, ())):
                self.asked.update(dict.fromkeys(_ids(each), each.delta.header.namespace))
            standing = self.standing(held, duplicates.get(held.delta.id, ()))
            has_parents = bool(held.delta.header.parents)
            ancestors, is_truncated = self.ancestors(held, share) if has_parents else ([], False)
            is_truncated |= standing.is_truncated or len(standing.citations) > CITATION_COUNT_MAX
            found.append(
                Evidence(standing, self.citations(held, standing), ancestors, is_truncated)
            )
        return found

    def read_links(
        self, ids: Iterable[str], duplicates: Mapping[str, Sequence[str]] | None = None
    ) -> LinkEvidence:
        """`read` for links by their hex ids. `duplicates` has the links folded into each."""

        def load(wanted: Iterable[str]) -> list[Held]:
            return list(filter(None, (self.cited(bytes.fromhex(id)) for id in wanted)))

        links = load(ids)
        folded = {bytes.fromhex(id): load(others) for id, others in (duplicates or {}).items()}
        found = zip(links, self.read(links, folded), strict=True)
        return {held.delta.id.hex(): (held, evidence) for held, evidence in found}

    def read_absent(self, ids: Sequence[str]) -> list[Mark]:
        """Uses what is said here about deltas that are stored elsewhere; returns their links."""
        self._load(ids)
        links = []
        for id in ids:
            self.sort_into(standing := Standing(), self.marks([id]))
            for mark in standing.citations[:CITATION_COUNT_MAX]:
                if held := self.cited(mark.id):
                    self.current(held)
            links += standing.links
        return links

    def used(self) -> list[bytes]:
        """The ids of all deltas used, in an order that is fair if an answer must be truncated."""
        memories = in_turns(
            filter(None, self._cited.values()), lambda x: self.view.deltas.org(x.delta)
        )
        return [
            *dict.fromkeys((*self.statements, *(x.delta.id for x in memories), *self._versions))
        ]

    def ask_children(self, parents: Iterable[Held]) -> None:
        """Notes that a walk looked for the children of these deltas."""
        for held in parents:
            self.asked_children.update(dict.fromkeys(_ids(held), held.delta.header.namespace))

    def cited(self, id: bytes, by: Held | None = None) -> Held | None:
        """The delta in scope with this real or blinded id."""
        if id not in self._cited:
            held = self.lineage.cited(id)
            self._cited[id] = held = held if held and self.view.sees(held) else None
            if by and not held:
                self.asked.setdefault(id.hex(), by.delta.header.namespace)
        if by and not self._cited[id]:
            self._absent_sources.add((id, self.view.deltas.org(by.delta)))
        return self._cited[id]

    def marks(self, ids: Sequence[str]) -> list[Mark]:
        """The marks on these ids, newest first."""
        if not all(map(self._marks.__contains__, ids)):
            self._load(ids)
        return sorted([mark for id in ids for mark in self._marks[id]], reverse=True)

    def expect(self, deltas: Iterable[Held]) -> None:
        """Lets the versions of one memory among these deltas share their work."""
        self._shared_lives.expect(held.delta.id for held in deltas)

    def prefetch(self, deltas: Iterable[Held]) -> None:
        expected = list(deltas)
        self.expect(expected)
        self._load(id for held in expected for id in _ids(held))

    def _load(self, ids: Iterable[str]) -> None:
        if missing := [id for id in dict.fromkeys(ids) if id not in self._marks]:
            self._marks.update((id, []) for id in missing)
            for mark in self.view.marks(missing, self.now_ms, MARKS_PER_ORG + 1):
                self._marks[mark.target].append(mark)
            for link in self.view.restated(id for id in missing if self._marks[id]):
                self.statements.update(dict.fromkeys((link.invalidation, link.ended)))

    def standing(
        self, held: Held, duplicates: Sequence[Held] = (), other_ids: Sequence[str] = ()
    ) -> Standing:
        """The marks on `duplicates` and on `other_ids` count too."""
        id, header = held.delta.id, held.delta.header
        if not (duplicates or other_ids) and id in self._standings:
            return self._standings[id]
        shared = self._shared_lives.of(held)
        self.asked.setdefault(id.hex(), header.namespace)
        names = [each.hex() for each in self.lineage.names(held)]
        names += [name for each in duplicates for name in _ids(each)]
        names += other_ids
        of_versions = shared.real_ids if len(shared.life.versions) > 1 else {}
        if of_versions and shared not in self._shared_standings:
            self._use_versions(shared.life, header.namespace)
        further = self.marks([name for name in dict.fromkeys(names) if name not in of_versions])
        if further or not of_versions:
            found = self._marked(shared.life, [*of_versions], further)
        else:
            if shared not in self._shared_standings:
                self._shared_standings[shared] = self._marked(shared.life, [*of_versions], [])
            found = replace(self._shared_standings[shared])
        if further or of_versions:
            found.invalidation = self._invalidation(held, shared.life.get(id))
        if not (duplicates or other_ids):
            self._standings[id] = found
        return found

    def _marked(self, life: Life, ids: Sequence[str], further: list[Mark]) -> Standing:
        found = Standing(life)
        if marks := sorted(self.marks(ids) + further, reverse=True) if ids else further:
            self.sort_into(found, marks)
        return found

    def _use_versions(self, life: Life, namespace: str) -> None:
        for each in reversed(life.versions):
            self.asked.setdefault(each.id.hex(), namespace)
            self._versions[each.id] = None

    def use_history(self, held: Held, *, is_brief: bool) -> None:
        """Adds the versions by which an asker connects those used. Hints make that unnecessary."""
        versions = self.standing(held).life.versions
        if not (is_brief and all(x.first_hint for x in versions if x.has_body and x.replaces)):
            life = self._lives.of(held, VERSION_COUNT_MAX)
            self._use_versions(life, held.delta.header.namespace)

    def is_gone(self, id: bytes) -> bool:
        """Whether a version's text is forgotten, or its memory has ended."""
        life = self._lives.of(held) if (held := self.view.deltas.delta(DeltaId(id))) else None
        version = life.get(id) if life else None
        return bool(life and version and (version.is_forgotten or not life.current))

    def sort_into(self, standing: Standing, marks: Sequence[Mark]) -> None:
        """Fills the lists of a standing from marks that are sorted newest first."""

        def fairly(chosen: Iterable[Mark], count: int = STANCE_COUNT_MAX) -> list[Mark]:
            lanes: dict[str, dict[bytes, Mark]] = {}
            for each in chosen:
                lanes.setdefault(each.origin.org, {}).setdefault(each.id, each)
            kept = [each for lane in lanes.values() for each in [*lane.values()][:MARKS_PER_ORG]]
            standing.is_truncated |= min(count, len(kept)) < sum(map(len, lanes.values()))
            return in_turns(kept, lambda each: each.origin.org)[:count]

        current = list(current_stances(marks))
        standing.disputes = fairly(x for x in current if x.kind == MarkKind.DISPUTE)
        standing.confirmations = fairly(x for x in current if x.kind == MarkKind.CONFIRMATION)
        citing = [x for x in marks if x.kind in (MarkKind.CORRECTION, MarkKind.CITATION)]
        citing = [each for each in citing if each.id not in self._uncommitted]
        standing.citations = fairly(sorted(citing, key=lambda each: each.kind))
        links = (each for each in marks if each.kind == MarkKind.LINK)
        standing.links = in_turns(links, lambda each: each.origin.org)[:CITATION_COUNT_MAX]
        for each in (*standing.disputes, *standing.confirmations):
            self.statements[each.id] = None

    def _binding_invalidations(self, held: Held) -> dict[Invalidation, Mark]:
        """Those of a link, or of any version of a memory, from its namespace and organisation."""
        shared = self._shared_lives.of(held)
        owner = held.delta.header.namespace, self.view.deltas.org(held.delta)
        if (key := (shared, *owner)) not in self._endings:
            self._endings[key] = {
                invalidation_in(each)._replace(is_reissue=self._lives.is_reissue(each.id)): each
                for each in self.marks(shared.ids or [held.delta.id.hex()])
                if each.kind == MarkKind.INVALIDATION
                if (each.origin.namespace, each.origin.org) == owner
            }
        return self._endings[key]

    def _invalidation(self, held: Held, version: Version | None) -> Mark | None:
        """The invalidation that ends a version of `held`'s memory or, without one, a link."""
        life = self._shared_lives.of(held).life
        binding = self._binding_invalidations(held)
        first = life.invalidation(version, binding) if version else min(binding, default=None)
        if first is None:
            return None
        self.statements[first.id] = None
        return binding[first]

    def is_in_force(self, invalidation: Mark) -> bool:
        return invalidation_in(invalidation).is_in_force(self.now_ms)

    def flaws(self, id: bytes, held: Held | None) -> list[Flaw]:
        """What is wrong with a source, worst first. A later version's retraction reaches it."""
        if forgets := self._forgets(id, held):
            first = min(forgets, key=lambda each: (each.delta.header.hlc, each.delta.id)).delta
            self.statements[first.id] = None
            body = intact_body(first)
            reason = (
                stored(body.reason, TextSource.of(first)) if isinstance(body, ForgetBody) else ""
            )
            return [Flaw("forgotten", reason, self.view.deltas.org(first))]
        if held and held.delta.id in self.view.index.hidden.ids:
            # Its forget is not stored yet, so it is part of no past state.
            return [Flaw("forgotten", "")] if self.view.scope.as_of_ms is None else []
        if held is None or held.state is not State.LIVE:
            return []
        standing, found = self.standing(held), []
        life, version = standing.life, standing.life.get(held.delta.id)
        if version and version.is_forgotten:
            return [Flaw("forgotten", "")]
        named = {life.get(ending.target) for ending in self._binding_invalidations(held)}
        later = sorted(x for x in named if x and x.hlc > held.delta.header.hlc)
        endings = (self._invalidation(held, x) for x in later)
        for ending in filter(None, chain([standing.invalidation], endings)):
            if self.is_in_force(ending):
                found.append(Flaw("invalidated", ending.stored_text, ending.origin.org))
                break
        if life.current and life.current.is_removal:
            found.append(Flaw("removed", ""))
        for dispute in standing.disputes[:1]:
            reason = dispute.stored_text or _conflict(dispute)
            found.append(Flaw("disputed", reason, dispute.origin.org))
        return found

    def _forgets(self, id: bytes, held: Held | None) -> list[Held]:
        """Only the citing organisation can say that a source was forgotten before its move."""
        deltas = self.view.deltas
        return [
            each
            for each in filter(self.view.sees, deltas.forgets(id, held))
            if held
            or not is_from_move(each.delta)
            or (id, deltas.org(each.delta)) in self._absent_sources
        ]

    def ancestors(self, start: Held, count: int) -> tuple[list[Ancestor], bool]:
        """What a memory rests on, nearest first, and whether there is more than `count`."""
        found: list[Ancestor] = []
        frontier, seen, depth = [start], {bytes(start.delta.id)}, 0
        while frontier:
            generation: dict[bytes, Held | None] = {}
            for id, held in (source for each in frontier for source in self._sources(each)):
                if id not in seen and len(found) + len(generation) <= count:
                    seen.add(id)
                    generation[id] = held
            frontier, depth = list(filter(None, generation.values())), depth + 1
            self.prefetch(frontier)
            found += [Ancestor(id, depth, x, self.flaws(id, x)) for id, x in generation.items()]
            if len(found) > count:
                return found[:count], True
        return found, False

    def _sources(self, held: Held) -> Iterator[tuple[bytes, Held | None]]:
        """What this version and the earlier ones cite, other than each other."""
        header = held.delta.header
        if header.kind != Kind.SUPERSEDE:
            yield from self._cited_by(held, None)
            return
        self.standing(held)  # it asks the other holders for the versions
        shared = self._shared_lives.of(held)
        yield from self._cited_by(held, shared.life)
        for version in shared.with_sources:
            if version.hlc < header.hlc and version.id not in self._uncommitted:
                if (key := (shared, version.id)) not in self._own_sources:
                    citing = self.cited(version.id)
                    self._own_sources[key] = (
                        [*self._cited_by(citing, shared.life)] if citing else []
                    )
                yield from self._own_sources[key]

    def _cited_by(self, citing: Held, life: Life | None) -> Iterator[tuple[bytes, Held | None]]:
        for id in cited_parents(citing.delta.header):
            if not (life and life.get(id)) and id not in replaced_by(citing.delta.header):
                source = self.cited(id, citing)
                yield (source.delta.id if source else id), source

    def citations(self, cited: Held, standing: Standing) -> list[Citation]:
        if not standing.citations:
            return []
        marks = sorted(standing.citations[:CITATION_COUNT_MAX], key=lambda each: each.kind)
        own_ids = {cited.delta.blinded_id.hex(): cited.delta.id.hex()}
        real_ids = ChainMap(own_ids, self._shared_lives.of(cited).real_ids)
        citing = [(mark, held) for mark in marks if (held := self.cited(mark.id))]
        self.prefetch(held for _, held in citing)
        found: dict[bytes, Citation] = {}
        for mark, first in citing:
            held = self.current(first)
            if held and held.delta.id != cited.delta.id and (content := self.content(held)):
                target, corrects = real_ids.get(mark.target, mark.target), MarkKind.CORRECTION
                found.setdefault(
                    held.delta.id, Citation(held, content, target, mark.kind == corrects)
                )
        return list(found.values())

    def current(self, held: Held) -> Held | None:
        """The current version of a memory; None if it was removed, displaced or invalidated."""
        life = self.standing(held).life
        if (current := life.current) and life.is_displaced(current.id):
            return None
        if current is None or current.is_removal or (newest := self.cited(current.id)) is None:
            return None
        ending = self.standing(newest).invalidation
        return None if ending and self.is_in_force(ending) else newest

    def content(self, held: Held) -> Content | None:
        is_over = self.view.has_expired(held) or has_expired(held.delta.header, self._wall_ms)
        is_live = held.state is State.LIVE and not is_over
        return content_of(intact_body(held.delta)) if is_live else None


def invalidation_in(mark: Mark) -> Invalidation:
    return Invalidation(mark.valid_until_ms, mark.hlc, mark.id, bytes.fromhex(mark.target))


def current_stances(marks: Iterable[Mark]) -> Iterator[Mark]:
    """An agent's confirmation replaces all that it said before, and a dispute its confirmations.

    A link between two memories is a statement of its own, and replaces nothing.
    """
    disputing, confirming = set[str](), set[str]()
    for mark in marks:
        author = mark.origin.author
        if mark.kind > MarkKind.CONFIRMATION:
            continue
        if mark.other:
            yield mark
        elif mark.kind == MarkKind.DISPUTE and author not in confirming:
            disputing.add(author)
            yield mark
        elif mark.kind == MarkKind.CONFIRMATION:
            if author not in disputing and author not in confirming:
                yield mark
            confirming.add(author)


def _ids(held: Held) -> tuple[str, str]:
    return held.delta.id.hex(), held.delta.blinded_id.hex()


def _conflict(dispute: Mark) -> str:
    return f"contradicts {dispute.other[:12]}" if dispute.other else ""
