"""Reads the patterns of `kg_match`, and gives each the scope that its options select."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated, NamedTuple, Required, TypedDict

from hive.api.calls.arguments import require_namespace
from hive.api.calls.call import Call
from hive.api.calls.past import PastView
from hive.api.calls.times import time_of
from hive.api.graph.arguments import node_name
from hive.api.graph.queries import with_namespaces
from hive.api.graph.signers import signed_by
from hive.errors import ConfigError
from hive.graph.model import Scope
from hive.graph.patterns.plan import PATTERN_COUNT_MAX, Pattern
from hive.graph.patterns.syntax import Term, parse_pattern
from hive.node.namespace_aliases import real_namespace


class LinkPattern(TypedDict, total=False):
    """A pattern with options of its own, which replace the request's."""

    link: Required[str]
    org: str | None
    author: str | None
    prefix: Annotated[str | None, "Within the request's."]
    as_of: str | int | None
    valid_at: str | int | None


GivenPattern = str | LinkPattern
GivenGroup = str | LinkPattern | Sequence[GivenPattern]


class Options(NamedTuple):
    """What selects the links of a pattern."""

    prefix: str
    as_of_ms: int | None
    valid_at_ms: int | None
    org: str | None
    author: str | None


class PatternReader:
    """For one request."""

    def __init__(self, call: Call, defaults: Options, *, is_continued: bool) -> None:
        """A query that `is_continued` may be kept for its next page, beyond this call."""
        self._call = call
        self._is_continued = is_continued
        self._defaults = defaults
        self._count = 0
        self._times: dict[str | int, int | None] = {}
        self.scopes: dict[Options, Scope] = {}
        """Those of the patterns."""
        self._pasts: dict[tuple[str, int | None, int | None], tuple[Scope, PastView]] = {}

    @property
    def is_final(self) -> bool:
        """Whether nothing can be added to the scope of any pattern. Read it after the query."""
        return all(self._pasts[options[:3]][1].final for options in self.scopes)

    async def groups(self, argument: str, entries: Sequence[GivenGroup]) -> list[list[Pattern]]:
        """An entry of `optional` or `without` is one pattern, or a list of them."""
        found = []
        for position, entry in enumerate(entries):
            place = f"{argument}[{position}]"
            if isinstance(entry, Sequence) and not isinstance(entry, str):
                found.append(await self.patterns(place, entry))
            else:
                found.append([await self._pattern(place, entry)])
        return found

    async def patterns(self, place: str, given: Sequence[GivenPattern]) -> list[Pattern]:
        return [await self._pattern(f"{place}[{at}]", pattern) for at, pattern in enumerate(given)]

    async def whole_scope(self) -> Scope:
        """The request's scope, which has the namespaces of all patterns."""
        return (await self._past(self._defaults))[0]

    async def _pattern(self, place: str, given: GivenPattern) -> Pattern:
        self._count += 1
        if self._count > PATTERN_COUNT_MAX:
            raise ConfigError(
                f"a query has at most {PATTERN_COUNT_MAX} patterns",
                hint="join relations with `|`, repeat one with `+`, or ask in several queries",
            )
        given = LinkPattern(link=given) if isinstance(given, str) else given
        triple = parse_pattern(given["link"], place)
        triple = triple._replace(
            subject=self._term(triple.subject), object=self._term(triple.object)
        )
        options = self._options(place, given)
        if options not in self.scopes:
            scope, _ = await self._past(options)
            self.scopes[options] = signed_by(self._call, scope, options.org, options.author)
        return Pattern(place, given["link"], triple, self.scopes[options])

    def _term(self, term: Term) -> Term:
        return term if term.is_variable else term._replace(text=node_name(self._call, term.text))

    def _options(self, place: str, given: LinkPattern) -> Options:
        for name, value in given.items():
            if value == "":
                raise ConfigError(
                    f"{place}: `{name}` is empty",
                    hint="check for an unset variable; give it a value, or leave it out",
                )
        options = self._defaults
        if prefix := given.get("prefix"):
            options = options._replace(prefix=self._prefix(place, prefix))
        if (as_of := given.get("as_of")) is not None:
            options = options._replace(as_of_ms=self._time(as_of, f"{place}.as_of"))
        if (valid_at := given.get("valid_at")) is not None:
            options = options._replace(valid_at_ms=self._time(valid_at, f"{place}.valid_at"))
        if org := given.get("org"):
            options = options._replace(org=org)
        if author := given.get("author"):
            options = options._replace(author=author)
        return options

    def _time(self, value: str | int, field: str) -> int | None:
        """Each text is read once, so that `now` is the same in every pattern."""
        if value not in self._times:
            self._times[value] = time_of(value, field)
        return self._times[value]

    def _prefix(self, place: str, given: str) -> str:
        call = self._call
        require_namespace(given)
        prefix = real_namespace(call.node, given, call.caller.forwarder_settings)
        if not call.scope.covers(self._defaults.prefix, prefix):
            raise ConfigError(
                f"{place}: the prefix {given} is outside the request's namespace",
                hint="give the request a namespace that covers both, or none",
            )
        if not (call.may_read(prefix) or call.namespaces(prefix, 1)):
            call.denied.setdefault(prefix, [])
        return prefix

    async def _past(self, options: Options) -> tuple[Scope, PastView]:
        if (key := options[:3]) not in self._pasts:
            times = Scope((), options.as_of_ms, options.valid_at_ms)
            scope, then = await with_namespaces(self._call, options.prefix, times)
            self._pasts[key] = (scope.listed() if self._is_continued else scope), then
        return self._pasts[key]
