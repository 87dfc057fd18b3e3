"""The operation that answers a pattern query."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from functools import partial
from typing import Annotated, Any, NotRequired, TypedDict

from hive.api.calls.arguments import Prefix
from hive.api.calls.call import Call
from hive.api.calls.operation import Cost, operation
from hive.api.calls.results import Warned
from hive.api.calls.schema import Range
from hive.api.calls.times import time_of
from hive.api.graph.arguments import AsOf, ValidAt
from hive.api.graph.completeness import missing_link_causes, unknown_link_warnings
from hive.api.graph.evidence import mark_links
from hive.api.graph.pattern_arguments import GivenGroup, GivenPattern, Options, PatternReader
from hive.api.graph.queries import Cursor, LinkCount, Suggestion, suggested
from hive.api.graph.signers import Author, Org
from hive.graph.model import Scope, format_time
from hive.graph.patterns.evaluator import DeadEnd
from hive.graph.patterns.leads import Leads
from hive.graph.patterns.pages import MatchPage, MatchRequest, Proofs, match_page
from hive.graph.patterns.plan import PATTERN_COUNT_MAX, Output, Plan, make_plan
from hive.graph.shapes import AliasView, LinkView, RelationCount
from hive.memory.queries.filters import RecallFilter
from hive.memory.stored_text import INDEX, stored
from hive.node.runtime.followers.backlog import limited_wait
from hive.trust.capability import RECALL

Groups = Annotated[Sequence[GivenGroup], Range(0, PATTERN_COUNT_MAX)]
Variables = Annotated[Sequence[str], Range(0, 2 * PATTERN_COUNT_MAX + 1)]
Cell = str | int | None


class Unmatched(TypedDict):
    """The part of the request that left no rows."""

    place: Annotated[str, "Such as match[1], without[0] or where."]
    pattern: str | None
    cause: str


class LinkSource(TypedDict):
    """An organisation whose links the query read. The rows may have names that it chose."""

    org: str
    org_name: str


class Matches(Warned):
    """`digest` covers the rows up to the end of this page. `truncated` means that `cursor` leads to
    another page. A cell is null if its optional pattern has no match."""

    columns: list[str]
    rows: list[list[Cell]]
    row_count: Annotated[int, "On all pages."]
    complete: Annotated[bool, "False if this node knows that it lacks links of the scope."]
    incomplete_because: NotRequired[list[str]]
    proofs: NotRequired[Annotated[list[list[str]], "For each row, the ids of its links."]]
    links: NotRequired[Annotated[list[LinkView], "Each link of the proofs, with its evidence."]]
    aliases: NotRequired[Annotated[list[AliasView], "The statements that join those links' names."]]
    read_from: list[LinkSource]
    digest: str
    cursor: str | None
    truncated: bool
    as_of: str | None
    valid_at: str | None
    final: bool
    unmatched: NotRequired[Unmatched]
    suggestions: list[Suggestion]
    other_relations: NotRequired[Annotated[list[RelationCount], "What to ask for instead."]]
    evidence_incomplete: NotRequired[Annotated[str, "Why links may lack some evidence."]]


@operation(agents=True, read_only=True, tool="memory_kg_match", needs=RECALL, cost=Cost.STORE)
async def kg_match(
    call: Call,
    match: Annotated[Sequence[GivenPattern], Range(1, PATTERN_COUNT_MAX), "All must hold."],
    optional: Annotated[Groups, "Each pattern, or list of them, adds columns if it holds."] = (),
    without: Annotated[Groups, "No pattern, or list of them, may hold."] = (),
    where: Annotated[Mapping[str, Any] | None, 'Such as {"?score": {"$gte": 7.5}}.'] = None,
    select: Annotated[Variables | None, "The columns; by default all. Rows are distinct."] = None,
    count_of: Annotated[str | None, "Count this variable's values for each row, as ?count."] = None,
    order: Annotated[Variables, 'Variables to sort by; "-?count" is descending.'] = (),
    org: Org = None,
    author: Author = None,
    proof: Annotated[bool, "Also return the signed links that prove each row."] = False,
    valid_at: ValidAt = None,
    as_of: AsOf = None,
    prefix: Prefix = "",
    count: LinkCount = 100,
    cursor: Cursor = None,
) -> Matches:
    """Find every way in which patterns of links hold together, as a table.

    A pattern is a subject, a relation and an object, as in `?svc depends_on+ "Acme SDK"`. An end is
    a ?variable or a name. `a|b` is either relation, and `+`, `*` or `{1,3}` repeats it.
    """
    defaults = Options(prefix, time_of(as_of, "as_of"), time_of(valid_at, "valid_at"), org, author)
    reader = PatternReader(call, defaults, is_continued=bool(cursor))
    plan = make_plan(
        await reader.patterns("match", match),
        await reader.groups("optional", optional),
        await reader.groups("without", without),
        where or {},
        Output(select, count_of, order),
    )
    asked = match, optional, without, where or {}, plan.columns, count_of, order, defaults[1:]
    name = json.dumps(asked, sort_keys=True).encode()
    # The read log needs the links behind the rows, and so does the read gate's last attempt.
    needs_sources = proof or bool(call.node.access.policies.audited) or not call.may_repeat
    request = MatchRequest(plan, name, count, cursor, needs_sources)
    prefixes = [options.prefix for options in reader.scopes]
    causes = missing_link_causes(call, prefixes)  # a catch-up can end while the query runs
    page = await call.node.graph.query(
        partial(match_page, request=request), await reader.whole_scope()
    )
    call.summarises_scope = True
    _disclose(call, page.proofs)
    unknown = unknown_link_warnings(page.unknown_links)
    call.warnings += unknown
    causes = list(dict.fromkeys([*causes, *missing_link_causes(call, prefixes), *unknown]))
    result = _table(plan, page, defaults, has_sources=needs_sources)
    if causes:
        result["complete"] = False
        result["incomplete_because"] = causes
    _add_leads(call, result, page.leads)
    if proof:
        await _add_proofs(call, result, page.proofs, prefix)
    result["final"] = reader.is_final
    return result


def _table(plan: Plan, page: MatchPage, options: Options, *, has_sources: bool) -> Matches:
    sources = page.proofs.sources

    def cell(value: str | int) -> Cell:
        if isinstance(value, int) or not value:
            return value if isinstance(value, int) else None
        if not has_sources:
            return stored(value, INDEX)
        # A chain of no links returns the caller's own name, which has no source.
        return stored(value, sources[value]) if value in sources else value

    orgs = sorted({(origin.org_name, origin.org) for origin in page.origins})
    return Matches(
        columns=list(plan.columns),
        rows=[list(map(cell, row)) for row in page.rows],
        row_count=page.row_count,
        complete=True,
        read_from=[LinkSource(org=org, org_name=name) for name, org in orgs],
        digest=page.digest,
        cursor=page.cursor,
        truncated=page.cursor is not None,
        as_of=None if options.as_of_ms is None else format_time(options.as_of_ms),
        valid_at=None if options.valid_at_ms is None else format_time(options.valid_at_ms),
        final=False,
        suggestions=suggested(page.leads.suggestions),
    )


def _disclose(call: Call, proofs: Proofs) -> None:
    """Reports the statements behind the rows. If one is lost, the gate withholds the whole page."""
    statements: list[LinkView | AliasView] = [*(link for link, _ in proofs.links), *proofs.aliases]
    for statement in statements:
        call.quoted[statement["id"]] = statement["namespace"]
        call.disclose(statement["namespace"], [bytes.fromhex(statement["id"])])


def _add_leads(call: Call, result: Matches, leads: Leads) -> None:
    if leads.dead_end:
        result["unmatched"] = _unmatched(leads.dead_end)
    if leads.other_relations:
        result["other_relations"] = leads.other_relations
    call.warnings += [
        f"{pattern.place}: no link in its scope has the relation {relation!r}."
        for pattern, relation in leads.unused_relations
    ]


def _unmatched(dead_end: DeadEnd) -> Unmatched:
    if dead_end.pattern is None:
        return Unmatched(place=dead_end.place, pattern=None, cause="it excludes every row")
    cause = "no link matches it"
    if dead_end.values:
        cause += " for the values that the other patterns give"
    return Unmatched(place=dead_end.place, pattern=dead_end.pattern.text, cause=cause)


async def _add_proofs(call: Call, result: Matches, proofs: Proofs, prefix: str) -> None:
    result["proofs"] = proofs.ids
    result["links"] = [link for link, _ in proofs.links]
    if proofs.aliases:
        result["aliases"] = proofs.aliases
    by_scope: dict[Scope, list[LinkView]] = {}
    for link, scope in proofs.links:
        by_scope.setdefault(scope, []).append(link)
    # As in other graph queries, it waits only briefly for the namespaces outside its own.
    with limited_wait() as budget:
        for scope, links in by_scope.items():
            known = RecallFilter(as_of_ms=scope.as_of_ms, hidden=scope.hidden)
            await mark_links(call, links, known, prefix)
    if budget.skipped and prefix and any(scope.as_of_ms is None for scope in by_scope):
        result["evidence_incomplete"] = "the node is still indexing other namespaces"
