"""The lookups of a graph question that ask for evidence, and a holder's answer to them."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import islice
from typing import Final

from hive.graph.evidence.reader import EvidenceReader
from hive.graph.model import Link, Scope
from hive.graph.query.partial import Lookup
from hive.graph.query.view import VERSION_COUNT_MAX, View
from hive.graph.recall.lookups import LinkFilter, Lookups
from hive.graph.recall.question import Lexicon, Question
from hive.graph.recall.selection import LINK_COUNT, choose_links
from hive.graph.storage.index import GraphIndex
from hive.graph.words import ID
from hive.wire.ids import DeltaId

ABOUT: Final = "about"
"""What is said about the delta with this id, which the asker has."""
SOURCE: Final = "source"
"""The same, and the delta itself or the forget that erased it."""
CHILDREN: Final = "children"
"""The deltas that cite this id."""
WORDS: Final = "words"
"""The links that are relevant to this question."""
ERASED: Final = "erased"
"""If this version is erased: the versions of its memory, with headers alone for the erased ones."""
BRIEF: Final = "brief"
"""The asker reads version hints and needs no history. A node that does not know this ignores it."""
ANSWERED: Final = b"evidence"
"""The payload of an answer from a node that knows these lookups."""
CHILD_COUNT_MAX: Final = 1_000
HOLDER_LINK_COUNT: Final = 2 * LINK_COUNT


def is_about_evidence(lookups: Sequence[Lookup]) -> bool:
    return any(what in (ABOUT, SOURCE, CHILDREN, WORDS) for what, _ in lookups)


def used_by(
    index: GraphIndex, scope: Scope, untrusted: Sequence[Lookup], now_ms: int, lexicon: Lexicon
) -> list[bytes]:
    """The ids of the deltas that answer these lookups."""
    reader = EvidenceReader(index, scope, now_ms)
    named = [(what, bytes.fromhex(name)) for what, name in untrusted if ID.fullmatch(name)]
    found = {id: reader.cited(id) for _, id in named}
    present = {held.delta.id: held for held in found.values() if held}
    for id, held in present.items():
        reader.flaws(id, held)
        reader.use_history(held, is_brief=(BRIEF, "") in untrusted)
    links = [mark for each in reader.read([*present.values()], {}) for mark in each.standing.links]
    links += reader.read_absent([id.hex() for id, held in found.items() if held is None])
    questions = [name for what, name in untrusted if what == WORDS]
    relevant = reader.view.links_of(links)
    if questions:
        relevant += _links_for(reader, Question(questions[0], lexicon))
    for link in relevant:
        reader.statements.update(dict.fromkeys(filter(None, (link.invalidated_by, link.id))))
    children = reader.lineage.children_of([id for what, id in named if what == CHILDREN])
    cited_by = [x.delta.id for x in filter(reader.view.sees, islice(children, CHILD_COUNT_MAX))]
    known = {id for what, id in named if what == ABOUT}
    used = dict.fromkeys((*reader.used(), *cited_by))
    # Erased versions are not sent, so an asker would take the ones before them for current.
    return [id for id in used if id not in known and not reader.is_gone(id)]


def _links_for(reader: EvidenceReader, question: Question) -> list[Link]:
    """More links than the asker shows, so that it can tell if it leaves some out."""
    lookups = Lookups(reader.view, LinkFilter(), reader.now_ms)
    facts = choose_links(lookups, question, count=HOLDER_LINK_COUNT).facts
    links = [link for fact in facts for link in {x.origin.org: x for x in reversed(fact)}.values()]
    for link in links:
        reader.statements.update(dict.fromkeys(lookups.naming_ids(link)))
    return links


def versions_behind_marks(
    index: GraphIndex, scope: Scope, untrusted: Sequence[Lookup], now_ms: int
) -> dict[bytes, bool]:
    """The versions of each named memory in which a dispute or another mark names an erased version,
    and whether to send each body. An erased version has no hint, so only headers connect it."""
    if (BRIEF, "") not in untrusted:
        return {}
    reader, found = EvidenceReader(index, scope, now_ms), dict[bytes, bool]()
    ids = (bytes.fromhex(name) for _, name in untrusted if ID.fullmatch(name))
    for held in filter(None, map(reader.cited, ids)):
        life = reader.view.lives(now_ms).of(held)
        erased = [each.id.hex() for each in life.versions if not life.is_readable(each)]
        if held.delta.id not in found and life.current and reader.marks(erased):
            life = reader.view.lives(now_ms).of(held, VERSION_COUNT_MAX)
            found |= {x.id: life.is_readable(x) for x in life.versions if not x.is_cut_off}
    return found


def versions_after_erasure(
    index: GraphIndex, scope: Scope, untrusted: Sequence[Lookup], now_ms: int
) -> dict[bytes, bool]:
    """Answers the first lookup `ERASED`: whether to send the body, for each version."""
    view = View(index, scope)
    name = next((name for what, name in untrusted if what == ERASED and ID.fullmatch(name)), "")
    held = view.deltas.delta(DeltaId(bytes.fromhex(name))) if name else None
    if held is None or not view.sees(held):
        return {}
    life = view.lives(now_ms).of(held, VERSION_COUNT_MAX)
    named = life.get(held.delta.id)
    if named is None or life.current is None or life.is_readable(named):
        return {}
    return {each.id: each in life.unreplaced for each in (named, *reversed(life.versions))}
