"""The synchronous client, for a running node, a URL or a store that it opens itself."""

from __future__ import annotations

import os
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, Self, Unpack, cast

from hive.api.calls import results
from hive.client import shapes, watching
from hive.client.faults import forked
from hive.client.graph import GraphMethods
from hive.client.links import Link, ProcessBound
from hive.client.methods import Methods
from hive.client.positions import Positions
from hive.client.requests import Token
from hive.client.target import Target
from hive.graph.shapes import LinkView

if TYPE_CHECKING:
    from hive.custody.passphrase import Passphrase

PAGE_COUNT: Final = 256


class Client(ProcessBound, Methods, GraphMethods):
    """What `connect` returns; use it in a `with` block. Threads may share it."""

    def __init__(self, link: Link) -> None:
        self._link = link
        self._closed = threading.Event()
        self._process = os.getpid()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def close(self) -> None:
        """Closes the connections. The last client of an embedded store saves and frees it."""
        if os.getpid() == self._process:  # a forked child must not close its parent's connection
            self._closed.set()
            self._link.close()

    @property
    def is_embedded(self) -> bool:
        """Whether this process holds the store itself."""
        return getattr(self._link, "holds_store", False)

    def call(self, verb: str, **arguments: Any) -> dict[str, Any]:
        """Runs any operation by name; raises a `HiveError`."""
        self._require_own_process()
        return self._link.call(verb, arguments)

    def _require_own_process(self) -> None:
        if os.getpid() != self._process:
            raise forked()

    def remember_many(
        self, items: Sequence[Mapping[str, Any]], **options: Unpack[shapes.RememberManyOptions]
    ) -> list[str]:
        """Stores up to 4,096 memories and returns their ids in order.

        After a `TransportError` some may be stored. With `once=True` the call is safe to repeat.
        """
        done = self.call("remember_many", items=list(items), **options)
        return list(done["ids"])

    def forget(
        self, ids: Sequence[str] | None = None, **options: Unpack[shapes.ForgetOptions]
    ) -> results.Forgotten:
        """Erases memories by id or `key`, with all their versions, on every node."""
        wanted = ids if isinstance(ids, str | None) else list(ids)  # the node rejects a bare string
        return cast("results.Forgotten", self.call("forget", ids=wanted, **options))

    def watch(
        self, query: str = "", **options: Unpack[shapes.ChangesOptions]
    ) -> Iterator[results.Change]:
        """The changes that match a query, `where` and `key_prefix`, from now on without end.

        It reconnects by itself, and raises the last error after ten minutes without the node.
        To continue after a change in another run, pass that change's `cursor`.
        """
        arguments = {**options, "query": query}
        positions = Positions(options.get("cursor"))
        first = self.call("changes", **positions.first_call(arguments))
        pages = watching.follow(arguments, first, watching.links_of(self._link), self._closed)
        changes = (change for page in pages for change in positions.new_changes(page))

        def in_own_process() -> Iterator[results.Change]:
            with closing(pages):
                while True:
                    self._require_own_process()
                    yield next(changes)

        return in_own_process()

    def memories(self, **options: Unpack[shapes.ListOptions]) -> Iterator[results.Memory]:
        """Iterates over every page of `list`; `count` is the page size."""
        options.setdefault("count", PAGE_COUNT)
        while True:
            page = self.list(**options)
            yield from page["memories"]
            if not page["cursor"]:
                return
            options["cursor"] = page["cursor"]
            options.pop("offset", None)

    def links(self, **options: Unpack[shapes.KgLinksOptions]) -> Iterator[LinkView]:
        """Iterates over every page of `kg_links`; `count` is the page size."""
        options.setdefault("count", PAGE_COUNT)
        while True:
            page = self.kg_links(**options)
            yield from page["links"]
            if not page["cursor"]:
                return
            options["cursor"] = page["cursor"]

    def status(self) -> dict[str, Any]:
        """The node's status; for the operator only."""
        return self.call("status")

    if not TYPE_CHECKING:  # or a type checker would accept any misspelled method

        def __getattr__(self, verb: str) -> Callable[..., dict[str, Any]]:
            """The operator's operations, as methods that take keyword arguments."""
            if verb.startswith("_"):
                raise AttributeError(verb)
            return partial(self.call, verb)


def connect(
    home: Path | str | Mapping[str, Token],
    passphrase: Passphrase | None = None,
    patience_s: float | None = None,
    *,
    opens_store: bool = True,
    token: Token | None = None,
    agent: str | None = None,
    ca_file: Path | str | None = None,
    key: Path | str | None = None,
) -> Client:
    """Connects to a URL, or to the running node of a home, or else opens the home's store.

    A URL needs `token`; `ca_file` names a private certificate authority. With a home the caller is
    the operator, unless `token` or `agent` ("" for the home's own) restricts it to one agent.

    For failover, pass a mapping from each node's URL to its token, in order of preference. A
    workload's JWT is valid on all of them; give a function that returns it, as it expires.

    `key` is the key file of an agent that signs its own writes; see `hive agent keygen`.

    With `opens_store=False` a stopped node is a `TransportError`. Use it beside `hive up`, which
    cannot start while a client holds the store. The clients of one process share a store, which
    closes with the last of them. `patience_s` is the timeout of each call; None waits as long as
    the node responds. A node that is starting is awaited for `patience_s`, or else for two minutes.

    Raises `ConfigError` if there is no home, `StateError` if the store is in use or a passphrase
    is missing, `StoreError`, `TransportError`, and `OSError` if the home is inaccessible.
    """
    target = Target(home, passphrase, patience_s, opens_store, token, agent, ca_file, key)
    return Client(target.open())
