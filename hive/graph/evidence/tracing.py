"""The real state of each delta in a lineage, and the memories that rest on some deltas."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import islice
from typing import Final, NamedTuple

from hive.graph.evidence.lineage import Relative
from hive.graph.evidence.reader import EvidenceReader, Flaw, Standing
from hive.graph.model import fact_of, format_time
from hive.graph.storage.deltas import intact_body
from hive.memory.deltas.bodies import LinkBody, LinkBodyV2, content_of
from hive.memory.deltas.expiry import replaced_by
from hive.memory.deltas.log import Held
from hive.memory.reissue import cited_parents

VISIT_COUNT_MAX: Final = 20_000


class Traced(NamedTuple):
    relative: Relative
    parents: list[str]
    flaws: list[Flaw]
    standing: Standing


def trace(reader: EvidenceReader, relatives: Sequence[Relative]) -> list[Traced]:
    reader.prefetch(each.held for each in relatives if each.held)
    found = []
    for each in relatives:
        held, flaws = each.held, reader.flaws(each.id, each.held)
        if held is None:
            found.append(Traced(each, [], flaws, Standing()))
            continue
        cited = {id: reader.cited(id, held) for id in cited_parents(held.delta.header)}
        parents = [(source.delta.id if source else id).hex() for id, source in cited.items()]
        standing = reader.standing(held)
        found.append(Traced(each, parents, flaws + _ageing(reader, held, standing), standing))
    return found


def _ageing(reader: EvidenceReader, held: Held, standing: Standing) -> list[Flaw]:
    """The states that are no fault of the delta, and so flag nothing that rests on it."""
    body, found = intact_body(held.delta), []
    said = fact_of(body) if isinstance(body, LinkBody | LinkBodyV2) else content_of(body)
    if said and said.valid_until_ms and said.valid_until_ms <= reader.now_ms:
        found.append(Flaw("ended", f"true until {format_time(said.valid_until_ms)}"))
    if said and (reason := standing.superseded_reason(held.delta.id)):
        found.append(Flaw("superseded", reason))
    return found


def resting_on(
    reader: EvidenceReader, sources: Sequence[bytes], kind: str | None, count: int
) -> tuple[list[Relative], bool]:
    """The current memories that cite these ids, directly or not, and whether there are more.

    An update of a source does not rest on it, but what cites that update does.
    """
    found: list[Relative] = []
    depths, resting = dict.fromkeys(sources, 0), set[bytes]()
    frontier, visits_left = list(sources), VISIT_COUNT_MAX
    while frontier:
        children = list(islice(reader.lineage.children_of(frontier), visits_left + 1))
        frontier, visits_left = [], visits_left - len(children)
        reader.expect(children)
        for held in children:
            id, content = held.delta.id, reader.content(held)
            replaced = replaced_by(held.delta.header)
            parents = [each for each in cited_parents(held.delta.header) if each in depths]
            steps = [
                depths[x] + (x not in replaced)
                for x in parents
                if x not in replaced or x in resting
            ]
            if id in resting or (id in depths and not steps):
                continue
            names = reader.lineage.names(held)
            frontier += names
            depths.update(dict.fromkeys(names, min(steps, default=0)))
            reader.ask_children([held])
            if steps:
                resting.add(id)
            if steps and content and kind in (None, content.kind) and _is_newest(reader, held):
                if len(found) == count:
                    return found, True
                found.append(Relative(id, depths[id], held))
        if visits_left < 0:
            return found, True
    return found, False


def _is_newest(reader: EvidenceReader, held: Held) -> bool:
    heads = reader.standing(held).life.heads
    return any(each.id == held.delta.id and not each.is_removal for each in heads)
