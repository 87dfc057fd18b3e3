"""What one delta says about another. The index stores these marks under their target's id."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from enum import IntEnum
from typing import Final, NamedTuple

from hive.graph.model import OPEN_END, OPEN_START, Fact, Origin
from hive.graph.words import ID
from hive.memory.deltas.bodies import Content
from hive.memory.deltas.delta import Delta
from hive.memory.deltas.expiry import replaced_by
from hive.memory.reissue import cited_parents
from hive.memory.stored_text import TextSource, stored

CONTRADICTS: Final = "contradicts"
"""The relation of a dispute. Its object is the disputed id; its subject is the reason or an id."""
CONFIRMS: Final = "confirms"
"""The relation of a confirmation. Without a reason, its subject is the confirmed id too."""
LANES_PER_ORG: Final = 8
"""Marks are indexed in one lane for each organisation and kind, and read from each separately."""

_CORRECTION: Final = re.compile(
    r"\b(?:correct(?:ion|ed|s|ing)|errat(?:um|a)|actually|instead|no longer|wrong|incorrect"
    r"|mistaken?|outdated|retract\w*|in fact|rather than|not)\b|^update\b",
    re.IGNORECASE,
)
_CUE_LENGTH: Final = 500


class MarkKind(IntEnum):
    DISPUTE = 0
    CONFIRMATION = 1
    CORRECTION = 2
    """A memory that cites the target, and whose kind, tags or wording say that it corrects."""
    CITATION = 3
    LINK = 4
    INVALIDATION = 5
    DERIVATION = 6
    """A link that has the target as a parent."""


class Marking(NamedTuple):
    """A mark as a delta states it. Ids are in hex."""

    target: str
    kind: MarkKind
    text: str = ""
    """A reason."""
    other: str = ""
    """The id at a link's other end."""
    valid_from_ms: int = OPEN_START
    valid_until_ms: int = OPEN_END


class Mark(NamedTuple):
    """A stored mark. Marks sort by stamp and id, which is the same order on every node."""

    hlc: int
    id: bytes
    target: str
    kind: int
    text: str
    other: str
    valid_until_ms: int
    origin: Origin

    @property
    def stored_text(self) -> str:
        """`text`, for an answer."""
        return stored(self.text, TextSource(self.id, self.origin.namespace))


def stance_of(relation: str, object: str) -> MarkKind | None:
    """Whether a link disputes or confirms its object."""
    if relation not in (CONTRADICTS, CONFIRMS) or not ID.fullmatch(object):
        return None
    return MarkKind.DISPUTE if relation == CONTRADICTS else MarkKind.CONFIRMATION


def link_markings(fact: Fact) -> Iterator[Marking]:
    """Two memories that contradict each other are both disputed."""
    interval = fact.valid_from_ms, fact.valid_until_ms
    kind = stance_of(fact.relation, fact.object)
    if kind is None:
        for end in filter(ID.fullmatch, dict.fromkeys((fact.subject, fact.object))):
            yield Marking(end, MarkKind.LINK, "", "", *interval)
    elif not ID.fullmatch(fact.subject):
        yield Marking(fact.object, kind, fact.subject, "", *interval)
    elif fact.subject == fact.object:
        yield Marking(fact.object, kind, "", "", *interval)
    else:
        yield Marking(fact.object, kind, "", fact.subject, *interval)
        back = kind if kind is MarkKind.DISPUTE else MarkKind.LINK
        yield Marking(fact.subject, back, "", fact.object, *interval)


def derivation_markings(link: Delta) -> Iterator[Marking]:
    for id in dict.fromkeys(cited_parents(link.header)) if link.header.parents else ():
        yield Marking(id.hex(), MarkKind.DERIVATION)


def memory_markings(delta: Delta, content: Content) -> Iterator[Marking]:
    replaced = content.supersedes, *replaced_by(delta.header)
    sources = [id for id in dict.fromkeys(cited_parents(delta.header)) if id not in replaced]
    if sources and content.indexed:
        kind = MarkKind.CORRECTION if is_correction(content) else MarkKind.CITATION
        yield from (Marking(id.hex(), kind) for id in sources)


def is_correction(content: Content) -> bool:
    """A guess from English cue words. It orders and labels citations, and hides none."""
    cues = content.kind, *content.tags, content.title, content.text[:_CUE_LENGTH]
    return any(map(_CORRECTION.search, cues))


def in_turns[T](items: Iterable[T], org_of: Callable[[T], str]) -> list[T]:
    """The first item of each organisation, then the second of each, and so on."""
    taken = Counter[str]()

    def turn(item: T) -> int:
        taken[org_of(item)] += 1
        return taken[org_of(item)]

    return sorted(items, key=turn)
