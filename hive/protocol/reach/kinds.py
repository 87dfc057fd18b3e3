"""The payloads of recall and graph questions. A question's kind is its payload's label."""

from __future__ import annotations

from dataclasses import asdict, astuple, dataclass, replace
from typing import Annotated, Final

from hive.memory.bodies import KEY_BYTES_MAX, NAME_TEXT_BYTES_MAX, TEXT_BYTES_MAX
from hive.memory.filters import RecallFilter
from hive.memory.where import CONDITION_COUNT_MAX, PATH_BYTES, Condition
from hive.protocol.reach.messages import PAYLOAD_BYTES_MAX
from hive.wire.codec import Array, Fields, Flag, Integer, Octets, Text
from hive.wire.schema import Record, record

HIT_COUNT_MAX: Final = 1_000
LOOKUP_COUNT_MAX: Final = 512

_Time = Annotated[tuple[int, ...], Array(Integer(-(2**47), 2**63 - 1), 1)]
_Ids = Annotated[tuple[bytes, ...], Array(Octets(32, 32), 1_024)]
_Labels = Annotated[tuple[str, ...], Array(Text(TEXT_BYTES_MAX), 32)]
_Value = Octets(0, 512)
_CONDITION: Final = Fields(
    (Octets(PATH_BYTES, PATH_BYTES), Array(_Value, 16_384), _Value, _Value, Flag(), Flag())
)


def pack_time(ms: int | None) -> tuple[int, ...]:
    """Encodes an optional time as a tuple, because the codec has no null."""
    return () if ms is None else (ms,)


def unpack_time(packed: tuple[int, ...]) -> int | None:
    return packed[0] if packed else None


@record("recall", 1, bytes_max=PAYLOAD_BYTES_MAX)
@dataclass(frozen=True, slots=True, kw_only=True)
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


@record("recall-where", 1, bytes_max=PAYLOAD_BYTES_MAX)
@dataclass(frozen=True, slots=True, kw_only=True)
class WhereQuestion(RecallQuestion):
    """A recall that filters by metadata or key. Nodes before protocol 7 answer `unsupported`."""

    where: Annotated[
        tuple[tuple[bytes, tuple[bytes, ...], bytes, bytes, bool, bool], ...],
        Array(_CONDITION, CONDITION_COUNT_MAX),
    ] = ()
    key_prefix: Annotated[str, Text(KEY_BYTES_MAX)] = ""

    @classmethod
    def of(
        cls, text: str, count: int, filter: RecallFilter, *, is_exact: bool, is_keyword: bool
    ) -> RecallQuestion:
        """Builds a plain `RecallQuestion` if the filter allows it, so that older nodes
        can answer.
        """
        plain = RecallQuestion.of(text, count, filter, is_exact=is_exact, is_keyword=is_keyword)
        if not (filter.where or filter.key_prefix):
            return plain
        where = tuple(map(astuple, filter.where))
        return cls(**asdict(plain), where=where, key_prefix=filter.key_prefix)

    def filter(self, hidden: frozenset[bytes]) -> RecallFilter:
        where = tuple(Condition(*each) for each in self.where)
        return replace(RecallQuestion.filter(self, hidden), where=where, key_prefix=self.key_prefix)


@record("graph", 1, bytes_max=PAYLOAD_BYTES_MAX)
@dataclass(frozen=True, slots=True, kw_only=True)
class GraphQuestion(Record):
    """Asks for the graph statements needed to answer `lookups`; see `hive.graph.partial`."""

    lookups: Annotated[
        tuple[tuple[str, str], ...],
        Array(Fields((Text(16), Text(NAME_TEXT_BYTES_MAX))), LOOKUP_COUNT_MAX),
    ]
    as_of: _Time = ()
    valid_at: _Time = ()
    relation: Annotated[str, Text(NAME_TEXT_BYTES_MAX)] = ""
    include_invalidated: Annotated[bool, Flag()] = False
