"""Pages, cursors and digests.

A cursor names the query, the last item returned and the digest so far. It holds no rights and
nothing local, so it works after a restart and on another node: the query is run again up to that
item. A few unfinished queries are kept, which saves that work (`suspended`).
The items before the cursor are compared by key, and only those of the page are decoded.

The digest is a hash chain over all items up to the end of the page, so that of the last page
covers the whole answer whatever the page size.
"""

from __future__ import annotations

import base64
import hashlib
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import chain, islice
from typing import Final, NamedTuple, TypeVar

from hive.errors import ConfigError, StateError
from hive.graph.model import Edge, Hop, Link, Origin, Scope
from hive.graph.query.suspended import RunningQuery, SuspendedQueries
from hive.graph.query.view import STEP_COUNT_MAX, Sharing, View, WorkLimitReached
from hive.graph.query.walks import Graph, Variant
from hive.graph.shapes import Summary
from hive.graph.storage.index import GraphIndex

T = TypeVar("T")

SUGGESTION_COUNT_MAX: Final = 20
_EMPTY_DIGEST: Final = hashlib.sha256(b"hive/graph-answer").digest()
_TAG_BYTES: Final = 8
_RESTART_HINT: Final = "run the query again without a cursor"


class Item[T](NamedTuple):
    """One result: `key` is unique in its answer, and `content` enters the digest."""

    key: bytes
    content: bytes
    value: T


class Undecoded[T](NamedTuple):
    """A result of a walk. `decode` makes its item, which has the same key, from the hops' links."""

    key: bytes
    hops: Sequence[Hop | Edge]
    decode: Callable[[Graph, Sequence[Link]], Item[T]]


class DepthEnd(NamedTuple):
    """Follows the last result of a walk that has a depth. `goes_on` looks beyond that depth."""

    goes_on: Callable[[], bool | None]
    key: bytes = b""


Result = Item[T] | Undecoded[T]


class Page[T](NamedTuple):
    """`truncated`: more may exist. If there is no cursor then, the work limit was reached."""

    items: list[T]
    digest: str
    cursor: str | None
    truncated: bool
    suggestions: tuple[Variant, ...] = ()
    summary: Summary | None = None
    beyond_depth: bool | None = None
    """On the last page of a walk: whether links go on beyond its depth, if that was found out."""
    unknown_links: Sequence[Origin] = ()
    """The authors of the links in scope that this release cannot decode."""


class Query[T](NamedTuple):
    """A function of `hive.graph.query.results` with its arguments after the graph.

    If it `seeks`, it takes the key to continue after as a last argument. Its pages suggest
    variants of `names`.
    """

    run: Callable[..., Iterator[Result[T] | DepthEnd]]
    arguments: tuple[object, ...] = ()
    seeks: bool = False
    names: tuple[str, ...] = ()
    label: str = ""
    """Its name in cursors, which must never change. The default is the function's name."""
    summarise: Callable[[Graph, Page[T]], Summary] | None = None
    """A function of `hive.graph.summaries.first_page`, for the first page."""
    inner_names: Callable[[T], Iterable[str]] | None = None
    """The names in an item from which the query continues."""
    reads_new_links: bool = False
    """Whether a new link can only add a result, at its place in the order of stamps."""
    has_depth: bool = False
    """Whether its last page must say if links go on beyond its depth."""


def cursor_name[T](query: Query[T], scope: Scope) -> bytes:
    """What a cursor is bound to. Changing this text invalidates the cursors that clients hold."""
    return (
        f"({query.label or query.run.__name__!a}, {query.arguments!a}, Scope(namespaces=(), "
        f"as_of_ms={scope.as_of_ms}, valid_at_ms={scope.valid_at_ms}, relation={scope.relation!a}, "
        f"include_invalidated={scope.include_invalidated}, hidden=frozenset()))"
        f"{'+' if scope.follow else ''}{(scope.org, scope.authors) if scope.org else ''}"
    ).encode()


class Pager(SuspendedQueries):
    """Runs queries a page at a time."""

    def __init__(
        self,
        view: Callable[[GraphIndex, Scope, int], View] = View,
        pause: Callable[[], None] = lambda: None,
    ) -> None:
        """Queries call `pause` regularly. Meanwhile others may run, and rows may be added."""
        super().__init__()
        self._view = view
        self._pause = pause

    def sharing(self, index: GraphIndex) -> Sharing:
        """For a query that starts now."""
        last_row, _ = index.newest_ahead() or (index.last_row, b"")
        return Sharing(self._pause, last_row)

    def page(
        self, index: GraphIndex, scope: Scope, query: Query[T], count: int, cursor: str | None
    ) -> Page[T]:
        sharing = self.sharing(index)

        def new_graph() -> Graph:
            view = self._view(index, scope, STEP_COUNT_MAX)
            view.share_index(sharing)
            return Graph(view)

        page = self._page(new_graph, query, count, cursor)
        if query.summarise and not cursor:
            page = page._replace(summary=query.summarise(new_graph(), page))
        graph = new_graph()
        page = page._replace(unknown_links=graph.view.unknown_link_origins())
        names = suggestions(graph, query.names, is_empty=not page.items)
        if query.inner_names and scope.as_of_ms is not None:
            inner = dict.fromkeys(chain.from_iterable(map(query.inner_names, page.items)))
            suggested = {variant.name for variant in names}
            uncrossed = new_graph().uncrossed(list(inner))
            further = (variant for variant in uncrossed if variant.name not in suggested)
            with suppress(WorkLimitReached):  # suggestions are only advice
                names = tuple(islice(chain(names, further), SUGGESTION_COUNT_MAX))
        return page._replace(suggestions=names)

    def _page(
        self, new_graph: Callable[[], Graph], query: Query[T], count: int, cursor: str | None
    ) -> Page[T]:
        graph = new_graph()
        scope = graph.view.scope
        name = cursor_name(query, scope)
        digest, key = read_cursor(name, cursor)
        found: list[Result[T]] = []
        is_stopped = False
        running = self._running_query(graph.view, query, cursor)
        try:
            item, rest = running.state or self._start(graph, query, key)
            while isinstance(item, Item | Undecoded) and len(found) < count:
                found.append(item)
                key = item.key
                item = next(rest, None)
        except WorkLimitReached:
            is_stopped = True
        values: list[T] = []
        try:  # in a new graph, because the walk may have used all of its steps
            for decoded in _decoded(new_graph(), found):
                values.append(decoded.value)
                digest = hashlib.sha256(digest + decoded.content).digest()
        except WorkLimitReached:  # from an endless chain of aliases
            is_stopped = True
        if is_stopped:
            return Page(values, digest.hex(), None, truncated=True)
        if not isinstance(item, Item | Undecoded):
            page = Page(values, digest.hex(), None, truncated=False)
            if item is not None and query.has_depth:
                with running.views[0].trying(STEP_COUNT_MAX):
                    page = page._replace(beyond_depth=item.goes_on())
            return page
        cursor = write_cursor(name, digest, key)
        if not query.seeks:
            running.state = item, rest
            self.suspend(cursor, running)
        return Page(values, digest.hex(), cursor, truncated=True)

    def _running_query(self, view: View, query: Query[T], cursor: str | None) -> RunningQuery:
        """The one that was kept for the cursor, or else a new one in this view."""
        if running := self.resume(view.index, cursor, [view.scope]):
            running.views[0].share_index(view.sharing)
            return running
        # A new link may have a new origin, which the view's filter of authors lacks.
        reads_new_links = query.reads_new_links and not view.scope.authors
        running = self.begin([view.scope], reads_new_links=reads_new_links)
        running.views.append(view)
        return running

    def _start(
        self, graph: Graph, query: Query[T], after: bytes
    ) -> tuple[Result[T] | DepthEnd | None, Iterator[Result[T] | DepthEnd]]:
        if query.seeks:
            items = query.run(graph, *query.arguments, after)
        else:
            items = query.run(graph, *query.arguments)
            if after and not any(item.key == after for item in items):
                raise lost_position()
        return next(items, None), items


def _decoded[T](graph: Graph, results: Sequence[Result[T]]) -> Iterator[Item[T]]:
    """Leaves out a result whose link left the scope while the query paused."""
    hops = (hop for result in results if isinstance(result, Undecoded) for hop in result.hops)
    links = graph.view.decode(hops)
    graph.entities.prefetch(name for link in links.values() for name in (link.subject, link.object))
    for result in results:
        if isinstance(result, Item):
            yield result
            continue
        own = [
            link._replace(via=hop.via) if hop.via else link
            for hop in result.hops
            if (link := links.get(hop.id))
        ]
        if len(own) == len(result.hops):
            yield result.decode(graph, own)


def suggestions(graph: Graph, names: tuple[str, ...], *, is_empty: bool) -> tuple[Variant, ...]:
    """Other names to try. They are advice, so running out of steps only leaves them out."""
    found: list[Variant] = []
    with suppress(WorkLimitReached):
        for name in names:
            unique = {variant.name: variant for variant in graph.variants(name)}
            for variant in graph.similar(name, unique.values(), by_words=is_empty):
                unique.setdefault(variant.name, variant)
            found += list(unique.values())[:SUGGESTION_COUNT_MAX]
    return tuple(found)


def _tag(query: bytes, state: bytes) -> bytes:
    return hashlib.sha256(query + state).digest()[:_TAG_BYTES]


def lost_position() -> StateError:
    return StateError("the cursor's position has left the answer", hint=_RESTART_HINT)


def write_cursor(query: bytes, digest: bytes, key: bytes) -> str:
    state = digest + key
    return base64.urlsafe_b64encode(_tag(query, state) + state).decode()


def read_cursor(query: bytes, cursor: str | None) -> tuple[bytes, bytes]:
    """The digest so far, and the key of the last item. Raises `ConfigError` for another query's."""
    if not cursor:
        return _EMPTY_DIGEST, b""
    try:
        raw = base64.urlsafe_b64decode(cursor)
    except ValueError:
        raw = b""
    state = raw[_TAG_BYTES:]
    if raw[:_TAG_BYTES] != _tag(query, state):
        raise ConfigError(
            "the cursor does not belong to this query",
            hint=f"repeat the same arguments, or {_RESTART_HINT}",
        )
    return state[:32], state[32:]
