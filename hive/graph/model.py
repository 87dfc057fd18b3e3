"""The values of the knowledge graph, and the rules for names and valid-time intervals."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Mapping
from dataclasses import field, replace
from datetime import UTC, datetime, timedelta
from functools import lru_cache
from typing import Final, Literal, NamedTuple, Protocol

from hive.errors import ConfigError, DeltaTooLarge
from hive.lazy_dataclass import dataclass
from hive.memory.deltas.bodies import NAME_TEXT_BYTES_MAX, LinkBody, LinkBodyV2
from hive.wire.clock import iso_time

Direction = Literal["out", "in", "both"]

OPEN_START: Final = -62_135_596_800_001
"""The start of an interval that has none: 1 ms before the year 1."""
OPEN_END: Final = 253_402_300_800_000
"""The end of an interval that has none: the year 10000."""

_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_CONTROL: Final = re.compile("[\x00-\x1f\x7f\ud800-\udfff]")
DATE_WITH_ZONE: Final = re.compile(
    r"(\d{4}-\d\d-\d\d|\d{8})(Z|\+\d\d(?::?\d\d)?|-(?:0\d|1[0-2]):[03]0)", re.ASCII
)
"""As in XML Schema. `fromisoformat` would take the sign for a "T", and the zone for the time."""
_YEAR_OR_MONTH: Final = re.compile(r"(\d{4})(-\d\d)?")


class Origin(NamedTuple):
    """Where a delta was written and by whom. Identities are inceptions in hex."""

    namespace: str
    org: str
    org_name: str
    author: str
    author_name: str
    writer: str
    writer_name: str


class Fact(NamedTuple):
    """What a link says. The interval is half-open: it includes its start and excludes its end."""

    subject: str
    relation: str
    object: str
    valid_from_ms: int = OPEN_START
    valid_until_ms: int = OPEN_END
    observed_by: str = ""

    def to_body(self, salt: bytes) -> LinkBody | LinkBodyV2:
        """The body to sign: version 1 unless a bound lies at or before the Unix epoch."""
        names = self.subject, self.relation, self.object, self.observed_by
        start = () if self.valid_from_ms == OPEN_START else (self.valid_from_ms,)
        end = () if self.valid_until_ms == OPEN_END else (self.valid_until_ms,)
        if any(bound <= 0 for bound in (*start, *end)):
            return LinkBodyV2(salt, *names, start, end)
        return LinkBody(salt, *names, start[0] if start else 0, end[0] if end else 0)


class Link(NamedTuple):
    """A link as a query sees it: `valid_until_ms` reflects the invalidations in scope.

    Links sort by stamp and id, which is the same order on every node.
    """

    hlc: int
    id: bytes
    subject: str
    relation: str
    object: str
    valid_from_ms: int
    valid_until_ms: int
    observed_by: str
    invalidated_by: bytes | None
    origin: Origin
    via: str = ""
    """How a query reached it other than by the name asked: `spelling`, `alias` or `version`."""


class Hop(NamedTuple):
    """What a walk needs of a link. `View.decode` gives the rest. Hops sort like links."""

    hlc: int
    id: bytes
    row: int
    org: str
    far: str
    """The name at the end that was not looked up."""
    via: str = ""


class Edge(NamedTuple):
    """What a comparison of names needs of a link. Like a `Hop`, it is read from an index alone."""

    hlc: int
    id: bytes
    row: int
    subject: str
    relation: str
    object: str
    origin: Origin
    via: str = ""


Intervals = Mapping[int, tuple[int, int]]
"""By a link's row: its start, and its end after the invalidations in scope."""


class Unlisted(Protocol):
    """Decides for the namespaces that a scope does not list, because there are too many."""

    def look_up(self, name: str) -> int | None:
        """The time as in `Scope.namespaces`; None if the namespace is not in the scope."""

    def list_all(self) -> tuple[tuple[str, int], ...]:
        """`Scope.namespaces` of the whole scope."""


@dataclass(frozen=True, slots=True)
class Scope:
    """The part of the graph that one query sees."""

    namespaces: tuple[tuple[str, int], ...]
    """Each readable namespace, with the time in ms up to which its deltas have expired, or 0."""
    as_of_ms: int | None = None
    valid_at_ms: int | None = None
    relation: str | None = None
    include_invalidated: bool = False
    """Keep invalidated links. With `valid_at_ms` the interval alone decides."""
    hidden: frozenset[bytes] = frozenset()
    """Ids of deltas to treat as never written."""
    follow: bool = field(default=False, repr=False)
    """Treat other spellings of a name, and every organisation's aliases, as that name."""
    org: str | None = None
    """Only the links and entity statements of this organisation, in hex. Marks are not filtered."""
    authors: tuple[str, ...] = ()
    """If there are any, only the links of these agents, in hex."""
    unlisted: Unlisted | None = field(default=None, repr=False)
    """If set, `namespaces` has only some of them. Such a scope is valid only during its call."""

    def listed(self) -> Scope:
        """The same scope with every namespace in `namespaces`."""
        if self.unlisted is None:
            return self
        return replace(self, namespaces=self.unlisted.list_all(), unlisted=None)


def fact_of(body: LinkBody | LinkBodyV2) -> Fact | None:
    """The fact in a peer's link body; None if a name or the interval is empty."""
    if isinstance(body, LinkBody):
        start, end = body.valid_from_ms or OPEN_START, body.valid_until_ms or OPEN_END
    else:
        start = body.valid_from_ms[0] if body.valid_from_ms else OPEN_START
        end = body.valid_until_ms[0] if body.valid_until_ms else OPEN_END
    start, end = max(start, OPEN_START), min(end, OPEN_END)
    if not (body.subject and body.relation and body.object and start < end):
        return None
    return Fact(body.subject, body.relation, body.object, start, end, body.observed_by)


def checked_fact(
    subject: str,
    relation: str,
    object: str,
    valid_from: str | int | None = None,
    valid_until: str | int | None = None,
    observed_by: str = "",
) -> Fact:
    """Validates and normalises a user's link."""
    start = OPEN_START if valid_from is None else parse_time(valid_from, "valid_from")
    end = OPEN_END if valid_until is None else parse_time(valid_until, "valid_until")
    if end <= start:
        raise ConfigError(
            f"valid_until ({format_time(end)}) is not after valid_from ({format_time(start)})",
            hint="an interval includes its start and excludes its end, so the end must be later",
        )
    return Fact(
        checked_name(subject, "subject"),
        checked_name(relation, "relation"),
        checked_name(object, "object"),
        start,
        end,
        checked_name(observed_by, "observed_by") if observed_by else "",
    )


def checked_name(text: str, field: str = "name") -> str:
    """A user's name for an entity or relation, in NFC and with white space collapsed."""
    name = " ".join(unicodedata.normalize("NFC", text).split())
    if not name:
        raise ConfigError(f"{field} is empty", hint="give at least one visible character")
    if _CONTROL.search(name):
        raise ConfigError(f"{field} contains a control character", hint="remove it")
    if len(name.encode()) > NAME_TEXT_BYTES_MAX:
        raise DeltaTooLarge(
            f"{field} is longer than {NAME_TEXT_BYTES_MAX} bytes",
            hint="store long text as a memory and link to its id",
        )
    return name


def parse_time(value: str | int, field: str) -> int:
    """Unix milliseconds from ISO 8601 (UTC by default); a year or month means its start."""
    hint = "use ISO 8601, such as 2026-05-17 or 2026-05-17T10:30:00+02:00"
    if isinstance(value, str):
        text = value.strip().upper()
        if short := _YEAR_OR_MONTH.fullmatch(text):
            text = f"{short[1]}{short[2] or '-01'}-01"
        elif zoned := DATE_WITH_ZONE.fullmatch(text):
            text = f"{zoned[1]}T00:00{zoned[2]}"
        try:
            # `fromisoformat` takes any character as the "T", so it would misread Unix times.
            parsed = datetime.fromisoformat("" if text[:9].isdigit() and text[8:] else text)
        except ValueError:
            raise ConfigError(f"{field} {value[:60]!r} is not a valid time", hint=hint) from None
        value = (parsed.replace(tzinfo=parsed.tzinfo or UTC) - _EPOCH) // timedelta(milliseconds=1)
    if not OPEN_START < value < OPEN_END:
        raise ConfigError(f"{field} is outside the years 1 to 9999", hint=hint)
    return value


def is_ambiguous_ms(value: int) -> bool:
    """Whether a number is more likely a year or Unix seconds than milliseconds in early 1970."""
    return 0 < value < 10**10


@lru_cache(maxsize=4_096)
def format_time(at_ms: int) -> str | None:
    """ISO 8601 in UTC; None for an open bound."""
    if not OPEN_START < at_ms < OPEN_END:
        return None
    return iso_time(at_ms, "milliseconds" if at_ms % 1_000 else "seconds")
