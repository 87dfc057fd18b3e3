"""Pages, cursors and digests.

A cursor names the query, the last item returned and the digest so far. It holds no rights and
nothing local, so it works after a restart and on another node: the query is run again up to that
item. A few unfinished queries are kept, which saves that work while the graph does not change.

The digest is a hash chain over all items up to the end of the page, so that of the last page
covers the whole answer whatever the page size.
"""

from __future__ import annotations

import base64
import hashlib
from collections.abc import Callable, Iterator
from typing import Any, Final, Generic, NamedTuple, TypeVar

from hive.errors import ConfigError, StateError
from hive.graph.index import GraphIndex
from hive.graph.model import Scope
from hive.graph.queries import Graph, Variant
from hive.graph.view import STEP_COUNT_MAX, View, WorkLimitReached

T = TypeVar("T")

SUSPENDED_COUNT_MAX: Final = 2
SUGGESTION_COUNT_MAX: Final = 20
_EMPTY_DIGEST: Final = hashlib.sha256(b"hive/graph-answer").digest()
_TAG_BYTES: Final = 8
_RESTART_HINT: Final = "run the query again without a cursor"


class Item(NamedTuple, Generic[T]):
    """One result: `key` is unique in its answer, and `content` enters the digest."""

    key: bytes
    content: bytes
    value: T


class Page(NamedTuple, Generic[T]):
    """`truncated`: more may exist. If there is no cursor then, the work limit was reached."""

    items: list[T]
    digest: str
    cursor: str | None
    truncated: bool
    suggestions: tuple[Variant, ...] = ()


class Query(NamedTuple, Generic[T]):
    """A function of `hive.graph.results` with its arguments after the graph.

    If it `seeks`, it takes the key to continue after as a last argument. Its pages suggest
    variants of `names`.
    """

    run: Callable[..., Iterator[Item[T]]]
    arguments: tuple[object, ...] = ()
    seeks: bool = False
    names: tuple[str, ...] = ()
    label: str = ""
    """Its name in cursors, which must never change. The default is the function's name."""


def cursor_name(query: Query[T], scope: Scope) -> bytes:
    """What a cursor is bound to. Changing this text invalidates the cursors that clients hold."""
    return (
        f"({query.label or query.run.__name__!a}, {query.arguments!a}, Scope(namespaces=(), "
        f"as_of_ms={scope.as_of_ms}, valid_at_ms={scope.valid_at_ms}, relation={scope.relation!a}, "
        f"include_invalidated={scope.include_invalidated}, hidden=frozenset()))"
        f"{'+' if scope.follow else ''}"
    ).encode()


class Pager:
    """Runs queries a page at a time. Call `reset` before the index changes."""

    def __init__(
        self, steps: int = STEP_COUNT_MAX, view: Callable[[GraphIndex, Scope, int], View] = View
    ) -> None:
        self._view = view
        self._steps = steps
        self._suspended: dict[tuple[str, Scope], tuple[Item[Any], Iterator[Item[Any]]]] = {}

    def reset(self) -> None:
        self._suspended.clear()

    def page(
        self, index: GraphIndex, scope: Scope, query: Query[T], count: int, cursor: str | None
    ) -> Page[T]:
        page = self._page(index, scope, query, count, cursor)
        graph = Graph(self._view(index, scope, self._steps))
        return page._replace(suggestions=suggestions(graph, query.names))

    def _page(
        self, index: GraphIndex, scope: Scope, query: Query[T], count: int, cursor: str | None
    ) -> Page[T]:
        name = cursor_name(query, scope)
        digest, key = _decode(name, cursor) if cursor else (_EMPTY_DIGEST, b"")
        values: list[T] = []
        try:
            suspended = self._suspended.pop((cursor or "", scope), None)
            item, rest = suspended or self._start(index, scope, query, key)
            while item is not None and len(values) < count:
                values.append(item.value)
                digest, key = hashlib.sha256(digest + item.content).digest(), item.key
                item = next(rest, None)
        except WorkLimitReached:
            return Page(values, digest.hex(), None, truncated=True)
        if item is None:
            return Page(values, digest.hex(), None, truncated=False)
        cursor = _encode(name, digest + key)
        if not query.seeks:
            self._suspended[cursor, scope] = item, rest
            if len(self._suspended) > SUSPENDED_COUNT_MAX:
                del self._suspended[next(iter(self._suspended))]
        return Page(values, digest.hex(), cursor, truncated=True)

    def _start(
        self, index: GraphIndex, scope: Scope, query: Query[T], after: bytes
    ) -> tuple[Item[T] | None, Iterator[Item[T]]]:
        graph = Graph(self._view(index, scope, self._steps))
        if query.seeks:
            items = query.run(graph, *query.arguments, after)
        else:
            items = query.run(graph, *query.arguments)
            if after and not any(item.key == after for item in items):
                raise StateError("the cursor's position has left the answer", hint=_RESTART_HINT)
        return next(items, None), items


def suggestions(graph: Graph, names: tuple[str, ...]) -> tuple[Variant, ...]:
    """Other names to try. They are advice, so running out of steps only leaves them out."""
    try:
        return tuple(x for name in names for x in graph.variants(name)[:SUGGESTION_COUNT_MAX])
    except WorkLimitReached:
        return ()


def _tag(query: bytes, state: bytes) -> bytes:
    return hashlib.sha256(query + state).digest()[:_TAG_BYTES]


def _encode(query: bytes, state: bytes) -> str:
    return base64.urlsafe_b64encode(_tag(query, state) + state).decode()


def _decode(query: bytes, cursor: str) -> tuple[bytes, bytes]:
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
