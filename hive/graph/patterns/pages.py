"""One page of a pattern query.

Cursors and digests work as in `hive.graph.query.paging`. A whole answer is computed for its first
page. If the pager has not kept it, a later page computes it again and passes over the earlier rows.
"""

from __future__ import annotations

import hashlib
from dataclasses import dataclass, field
from itertools import islice
from typing import NamedTuple

from hive.graph.model import Origin, Scope
from hive.graph.patterns.answer import Answer
from hive.graph.patterns.budget import STEP_COUNT_MAX, Budget
from hive.graph.patterns.evaluator import Evaluator, refusing
from hive.graph.patterns.leads import Leads, find_leads
from hive.graph.patterns.plan import Plan
from hive.graph.patterns.proofs import Prover
from hive.graph.patterns.table import Row
from hive.graph.query.paging import Pager, lost_position, read_cursor, write_cursor
from hive.graph.shapes import AliasView, LinkView
from hive.graph.storage.index import GraphIndex
from hive.memory.stored_text import TextSource


class MatchRequest(NamedTuple):
    plan: Plan
    name: bytes
    """What its cursors are bound to."""
    page_size: int
    cursor: str | None = None
    needs_proofs: bool = False


@dataclass(slots=True)
class Proofs:
    ids: list[list[str]] = field(default_factory=list)
    """For each row, its links."""
    links: list[tuple[LinkView, Scope]] = field(default_factory=list)
    aliases: list[AliasView] = field(default_factory=list)
    sources: dict[str, TextSource] = field(default_factory=dict)
    """For each name in the rows, a statement that has it."""


class MatchPage(NamedTuple):
    rows: list[Row]
    row_count: int
    digest: str
    cursor: str | None
    proofs: Proofs
    leads: Leads
    origins: list[Origin]
    """Those of the links that the query read."""
    unknown_links: list[Origin]
    """Those of the links in scope that this release cannot decode."""


@dataclass(slots=True)
class _Progress:
    evaluator: Evaluator
    answer: Answer
    origins: list[Origin]
    returned_count: int = 0


def match_page(index: GraphIndex, pager: Pager, request: MatchRequest) -> MatchPage:
    """Raises `ConfigError` at the work limit or for another query's cursor."""
    plan = request.plan
    scopes = tuple(dict.fromkeys(pattern.scope for pattern in plan.patterns))
    digest, key = read_cursor(request.name, request.cursor)
    if not (running := pager.resume(index, request.cursor, scopes)):
        running = pager.begin(scopes)
        running.state = _start(index, pager, plan, key)
    progress: _Progress = running.state
    answer = progress.answer
    rows = list(islice(answer.rows, request.page_size))
    progress.returned_count += len(rows)
    for row in rows:
        digest = hashlib.sha256(digest + ascii(row).encode()).digest()
    evaluator = progress.evaluator
    proofs = _proofs(plan, progress, rows) if request.needs_proofs else Proofs()
    leads = Leads() if request.cursor else find_leads(plan, evaluator, answer)
    readers = dict.fromkeys(evaluator.ends(pattern).reader for pattern in plan.patterns)
    unknown = [origin for reader in readers for origin in reader.unknown_link_origins()]
    cursor = None
    if progress.returned_count < answer.row_count:
        cursor = write_cursor(request.name, digest, _position(answer, rows[-1]))
        running.views = list(evaluator.readers())
        pager.suspend(cursor, running)
    return MatchPage(
        rows, answer.row_count, digest.hex(), cursor, proofs, leads, progress.origins, unknown
    )


def _start(index: GraphIndex, pager: Pager, plan: Plan, after: bytes) -> _Progress:
    sharing = pager.sharing(index)
    evaluator = Evaluator(index, sharing, Budget(sharing.pause, STEP_COUNT_MAX))
    table = evaluator.evaluate(plan)
    with refusing("select"):
        answer = Answer(plan, table, has_entities=evaluator.values.has_entities)
    progress = _Progress(evaluator, answer, evaluator.origins_read())
    if not after:
        return progress
    for row in answer.rows:
        progress.returned_count += 1
        evaluator.budget.note_work(2)
        if _position(answer, row) == after:
            return progress
    raise lost_position()


def _position(answer: Answer, row: Row) -> bytes:
    """A hash, because a cursor must hold no name."""
    return hashlib.sha256(ascii(answer.key_of(row)).encode()).digest()


def _proofs(plan: Plan, progress: _Progress, rows: list[Row]) -> Proofs:
    """Each page's proofs have a budget of their own."""
    answer = progress.answer
    progress.evaluator.budget.steps_left = STEP_COUNT_MAX
    prover = Prover(plan, progress.evaluator, answer.table_columns)
    with refusing("proof", hint="ask for fewer rows in a page"):
        ids = [prover.prove(answer.witnesses(row)) for row in rows]
        links = [(link, ends.reader.scope) for link, ends in prover.links()]
    return Proofs(ids, links, prover.aliases(), prover.sources)
