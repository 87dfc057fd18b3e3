"""The dashboard's graph queries. They add each link's state to the public queries' answers."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Annotated, Final, NotRequired, TypedDict, cast

from hive.api.calls.arguments import Prefix
from hive.api.calls.call import Call, CallScope
from hive.api.calls.mistakes import namespace_warnings
from hive.api.calls.operation import Cost, operation
from hive.api.calls.results import Warned
from hive.api.calls.schema import Range
from hive.api.graph.arguments import AsOf, Name, ValidAt
from hive.api.graph.pattern_arguments import GivenPattern
from hive.api.graph.patterns import Groups, Matches, kg_match
from hive.api.graph.queries import (
    CountedLinks,
    Depth,
    Follow,
    Relation,
    Suggestion,
    kg_links,
    kg_query,
)
from hive.api.memories.scoping import internal_namespaces
from hive.graph.marks import MarkKind, stance_of
from hive.graph.model import parse_time
from hive.graph.patterns.plan import PATTERN_COUNT_MAX
from hive.graph.shapes import LinkView
from hive.graph.words import ID
from hive.wire.clock import hlc_wall_ms

LINK_COUNT_MAX: Final = 200
ROW_COUNT_MAX: Final = 100


class StatedLink(LinkView):
    """A link with its state at the query's `valid_at`, or else at its `as_of`, or else now."""

    state: Annotated[str, "current, upcoming, ended or invalidated."]
    stance: NotRequired[Annotated[str, "dispute or confirmation, if it is about its object."]]


class GraphAnswer(Warned):
    """`ever` has the links of all times, which the page needs for a stable layout."""

    links: list[StatedLink]
    crowded_out: list[StatedLink]
    ever: list[StatedLink]
    change_times_ms: Annotated[list[int], "When links were written, judged or invalidated."]
    suggestions: list[Suggestion]
    digest: str
    truncated: bool
    as_of: str | None
    final: bool
    evidence_incomplete: NotRequired[str]


class MatchAnswer(TypedDict):
    """The answer of `kg_match`, and the links of its proofs."""

    matches: Matches
    links: list[StatedLink]


@operation(read_only=True, cost=Cost.STORE)
async def dashboard_graph(
    call: Call,
    entity: Name | None = None,
    depth: Depth = 2,
    relation: Relation = None,
    follow: Follow = False,
    valid_at: ValidAt = None,
    as_of: AsOf = None,
    prefix: Prefix = "",
) -> GraphAnswer:
    """List up to 200 links around an entity, or the oldest, with their states."""
    call.scope = CallScope(prefix, is_internal=internal_namespaces(call))

    async def query(as_of: str | int | None, *, include_invalidated: bool) -> CountedLinks:
        options = relation, valid_at, as_of, include_invalidated, prefix, LINK_COUNT_MAX
        if entity is None:
            return cast("CountedLinks", await kg_links(call, *options))
        return await kg_query(call, entity, depth, "both", *options, follow=follow)

    ever = (await query(None, include_invalidated=True))["links"]
    found = await query(as_of, include_invalidated=False)
    call.warnings[:] = dict.fromkeys(call.warnings)  # both queries give the same ones
    call.warnings += namespace_warnings(call, prefix, {"links": ever})
    at_ms = _reference_ms(call, found["valid_at"], found["as_of"])
    answer = GraphAnswer(
        links=with_states(found["links"], at_ms),
        crowded_out=with_states(found.get("crowded_out", ()), at_ms),
        ever=with_states(ever, at_ms),
        change_times_ms=_change_times_ms(call, [*ever, *found["links"]]),
        suggestions=found.get("suggestions", []),
        digest=found["digest"],
        truncated=found["truncated"],
        as_of=found["as_of"],
        final=found["final"],
    )
    if gap := found.get("evidence_incomplete"):
        answer["evidence_incomplete"] = gap
    return answer


@operation(read_only=True, cost=Cost.STORE)
async def dashboard_match(
    call: Call,
    match: Annotated[Sequence[GivenPattern], Range(1, PATTERN_COUNT_MAX)],
    optional: Groups = (),
    without: Groups = (),
    valid_at: ValidAt = None,
    as_of: AsOf = None,
    prefix: Prefix = "",
) -> MatchAnswer:
    """Run `kg_match` for up to 100 rows with their proofs, and add the links' states."""
    call.scope = CallScope(prefix, is_internal=internal_namespaces(call))
    found = await kg_match(
        call,
        match,
        optional,
        without,
        proof=True,
        valid_at=valid_at,
        as_of=as_of,
        prefix=prefix,
        count=ROW_COUNT_MAX,
    )
    call.warnings += namespace_warnings(call, prefix, found)
    at_ms = _reference_ms(call, found["valid_at"], found["as_of"])
    return {"links": with_states(found.pop("links"), at_ms), "matches": found}


def with_states(links: Iterable[LinkView], at_ms: int) -> list[StatedLink]:
    """The links with their states at a time."""
    found = []
    for link in links:
        stated = cast("StatedLink", {**link, "state": _state(link, at_ms)})
        if stance := stance_name(link["subject"], link["relation"], link["object"]):
            stated["stance"] = stance
        found.append(stated)
    return found


def stance_name(subject: str, relation: str, object: str) -> str:
    """`dispute` or `confirmation` for a link that joins no two things, and otherwise "".

    The subject of such a link is the reason, or repeats the object if there is no reason.
    """
    kind = stance_of(relation, object)
    if kind is None or (subject != object and ID.fullmatch(subject)):
        return ""
    return "dispute" if kind is MarkKind.DISPUTE else "confirmation"


def interval_state(valid_from: str | None, valid_until: str | None, at_ms: int) -> str:
    """Whether a link's interval has begun or ended at a time."""
    if valid_until and parse_time(valid_until, "valid_until") <= at_ms:
        return "ended"
    if valid_from and parse_time(valid_from, "valid_from") > at_ms:
        return "upcoming"
    return "current"


def _state(link: LinkView, at_ms: int) -> str:
    """An invalidation moves the end of the interval, and the link holds until then."""
    state = interval_state(link["valid_from"], link["valid_until"], at_ms)
    return "invalidated" if state == "ended" and link["invalidated_by"] else state


def _reference_ms(call: Call, valid_at: str | None, as_of: str | None) -> int:
    if valid_at:
        return parse_time(valid_at, "valid_at")
    return min(parse_time(as_of, "as_of"), call.now_ms) if as_of else call.now_ms


def _change_times_ms(call: Call, links: Sequence[LinkView]) -> list[int]:
    times_ms: set[int] = set()
    for link in links:
        stances = *link.get("disputed_by", ()), *link.get("confirmed_by", ())
        times_ms.add(link["hlc_ms"])
        times_ms.update(stance["hlc_ms"] for stance in stances)
        if (id := link["invalidated_by"]) and (invalidation := call.get(bytes.fromhex(id))):
            times_ms.add(hlc_wall_ms(invalidation.delta.header.hlc))
    return sorted(times_ms)
