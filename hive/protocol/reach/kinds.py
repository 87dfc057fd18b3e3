"""The payloads of recall and graph questions. A question's kind is its payload's label."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import asdict, replace
from typing import Annotated, Any, Final

from hive.errors import MalformedFrame
from hive.memory.deltas.bodies import KEY_BYTES_MAX, NAME_TEXT_BYTES_MAX, TEXT_BYTES_MAX
from hive.memory.queries.filters import RecallFilter
from hive.memory.queries.where import CONDITION_COUNT_MAX, PATH_BYTES, Clause, Condition, Group
from hive.protocol.reach.messages import PAYLOAD_BYTES_MAX
from hive.wire.codec import Array, Fields, Flag, Integer, Octets, Text
from hive.wire.schema import Record, record

HIT_COUNT_MAX: Final = 1_000
LOOKUP_COUNT_MAX: Final = 512

_Time = Annotated[tuple[int, ...], Array(Integer(-(2**47), 2**63 - 1), 1)]
_Ids = Annotated[tuple[bytes, ...], Array(Octets(32, 32), 1_024)]
_Labels = Annotated[tuple[str, ...], Array(Text(TEXT_BYTES_MAX), 32)]
_Value = Octets(0, 512)
_Packed = tuple[bytes, tuple[bytes, ...], bytes, bytes, bool, bool]
_CONDITION: Final = Fields(
    (Octets(PATH_BYTES, PATH_BYTES), Array(_Value, 16_384), _Value, _Value, Flag(), Flag())
)


def pack_time(ms: int | None) -> tuple[int, ...]:
    """Encodes an optional time as a tuple, because the codec has no null."""
    return () if ms is None else (ms,)


def unpack_time(packed: tuple[int, ...]) -> int | None:
    return packed[0] if packed else None


@record("recall", 1, bytes_max=PAYLOAD_BYTES_MAX, kw_only=True)
class RecallQuestion(Record):
    """Asks for the memories that best match a text."""

    text: Annotated[str, Text(TEXT_BYTES_MAX)]
    count: Annotated[int, Integer(1, HIT_COUNT_MAX)]
    is_exact: Annotated[bool, Flag()] = False
    is_keyword: Annotated[bool, Flag()] = False
    orgs: _Ids = ()
    authors: _Ids = ()
    tags: _Labels = ()
    kinds: _Labels = ()
    source: Annotated[str, Text(TEXT_BYTES_MAX)] = ""
    since: _Time = ()
    until: _Time = ()
    as_of: _Time = ()
    valid_at: _Time = ()
    include_superseded: Annotated[bool, Flag()] = False

    @classmethod
    def of(
        cls, text: str, count: int, filter: RecallFilter, *, is_exact: bool, is_keyword: bool
    ) -> RecallQuestion:
        return cls(
            text=text,
            count=min(count, HIT_COUNT_MAX),
            is_exact=is_exact,
            is_keyword=is_keyword,
            orgs=filter.orgs,
            authors=filter.authors,
            tags=filter.tags,
            kinds=filter.kinds,
            source=filter.source or "",
            since=pack_time(filter.since_ms),
            until=pack_time(filter.until_ms),
            as_of=pack_time(filter.as_of_ms),
            valid_at=pack_time(filter.valid_at_ms),
            include_superseded=filter.include_superseded,
        )

    def filter(self, hidden: frozenset[bytes]) -> RecallFilter:
        return RecallFilter(
            orgs=self.orgs,
            authors=self.authors,
            tags=self.tags,
            kinds=self.kinds,
            source=self.source or None,
            since_ms=unpack_time(self.since),
            until_ms=unpack_time(self.until),
            as_of_ms=unpack_time(self.as_of),
            valid_at_ms=unpack_time(self.valid_at),
            include_superseded=self.include_superseded,
            hidden=hidden,
        )


@record("recall-where", 1, bytes_max=PAYLOAD_BYTES_MAX, kw_only=True)
class WhereQuestion(RecallQuestion):
    """A recall that filters by metadata or key."""

    where: Annotated[tuple[_Packed, ...], Array(_CONDITION, CONDITION_COUNT_MAX)] = ()
    key_prefix: Annotated[str, Text(KEY_BYTES_MAX)] = ""

    @classmethod
    def of(
        cls, text: str, count: int, filter: RecallFilter, *, is_exact: bool, is_keyword: bool
    ) -> RecallQuestion:
        """Builds the simplest kind of question that can carry the filter."""
        plain = RecallQuestion.of(text, count, filter, is_exact=is_exact, is_keyword=is_keyword)
        if not (filter.where or filter.key_prefix):
            return plain
        clauses = list(_in_postfix_order(filter.where))
        where = tuple(_packed(each) for each in clauses if isinstance(each, Condition))
        fields: dict[str, Any] = asdict(plain) | {"where": where, "key_prefix": filter.key_prefix}
        if len(where) == len(clauses):
            return cls(**fields)
        return OrQuestion(**fields, postfix=tuple(map(_step, clauses)))

    def clauses(self) -> tuple[Clause, ...]:
        return tuple(map(_unpacked, self.where))

    def filter(self, hidden: frozenset[bytes]) -> RecallFilter:
        plain = RecallQuestion.filter(self, hidden)
        return replace(plain, where=self.clauses(), key_prefix=self.key_prefix)


@record("recall-or", 1, bytes_max=PAYLOAD_BYTES_MAX, kw_only=True)
class OrQuestion(WhereQuestion):
    """A recall whose filter has `$or`. Nodes that do not know this kind answer `unsupported`."""

    postfix: Annotated[
        tuple[int, ...],
        Array(Integer(-CONDITION_COUNT_MAX, CONDITION_COUNT_MAX), 2 * CONDITION_COUNT_MAX),
    ] = ()
    """The filter in postfix order: 0 is the next condition of `where`, n joins the last n clauses
    with OR, and -n joins them with AND."""

    def clauses(self) -> tuple[Clause, ...]:
        """Raises `MalformedFrame` if the steps do not fit the conditions."""
        if self.postfix.count(0) != len(self.where):
            raise MalformedFrame("the filter's steps do not use each condition once")
        conditions, stack = map(_unpacked, self.where), list[Clause]()
        for step in self.postfix:
            if (count := abs(step)) > len(stack):
                raise MalformedFrame("a step of the filter joins more clauses than precede it")
            if count:
                stack[-count:] = [Group(step > 0, tuple(stack[-count:]))]
            else:
                stack.append(next(conditions))
        return tuple(stack)


RECALL_KINDS: Final[dict[str, type[RecallQuestion]]] = {
    each.LABEL: each for each in (RecallQuestion, WhereQuestion, OrQuestion)
}


def _in_postfix_order(clauses: Iterable[Clause]) -> Iterator[Clause]:
    for each in clauses:
        if isinstance(each, Group):
            yield from _in_postfix_order(each.parts)
        yield each


def _step(clause: Clause) -> int:
    if isinstance(clause, Condition):
        return 0
    return len(clause.parts) if clause.is_any else -len(clause.parts)


def _packed(each: Condition) -> _Packed:
    """Without a range, `low` carries the path of a list's elements."""
    low = each.low if each.high else each.elements_path
    return each.path, each.values, low, each.high, each.or_missing, each.is_negated


def _unpacked(packed: _Packed) -> Condition:
    condition = Condition(*packed)
    if condition.high or len(condition.low) != PATH_BYTES:
        return condition
    return replace(condition, low=b"", elements_path=condition.low)


@record("graph", 1, bytes_max=PAYLOAD_BYTES_MAX, kw_only=True)
class GraphQuestion(Record):
    """Asks for the graph statements needed to answer `lookups`; see `hive.graph.query.partial`."""

    lookups: Annotated[
        tuple[tuple[str, str], ...],
        Array(Fields((Text(16), Text(NAME_TEXT_BYTES_MAX))), LOOKUP_COUNT_MAX),
    ]
    as_of: _Time = ()
    valid_at: _Time = ()
    relation: Annotated[str, Text(NAME_TEXT_BYTES_MAX)] = ""
    include_invalidated: Annotated[bool, Flag()] = False
