"""The synchronous client, for a running node, a URL or a store that it opens itself."""

from __future__ import annotations

import os
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing
from functools import partial
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, Self, Unpack, cast

from hive.api.calls import results
from hive.client import shapes, watching
from hive.client.faults import forked
from hive.client.graph import GraphMethods
from hive.client.links import Link, require_signable
from hive.client.methods import Methods
from hive.client.positions import Positions
from hive.client.remote import Remote
from hive.client.requests import Credentials, Token, credentials_for, is_url
from hive.errors import ConfigError, TransportError
from hive.graph.shapes import LinkView
from hive.node.layout import CONFIG_FILE, absent, control_socket
from hive.node.starting import require_no_socket, wait_for_start
from hive.paths import read_path
from hive.system import exists

if TYPE_CHECKING:
    from hive.custody.passphrase import Passphrase

PAGE_COUNT: Final = 256


class Client(Methods, GraphMethods):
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
        """Closes the connection; an embedded node first saves its state."""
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
    cannot start while a client holds the store. `patience_s` is the timeout of each call to a
    running node; None waits as long as the node responds. A node that is starting is awaited for
    `patience_s`, or else for two minutes.

    Raises `ConfigError` if there is no home, `StateError` if the store is in use or a passphrase
    is missing, `StoreError`, `TransportError`, and `OSError` if the home is inaccessible.
    """
    if key is not None:
        require_signable(home)
    link = _link(home, passphrase, patience_s, opens_store, token, agent, ca_file)
    if key is None:
        return Client(link)
    from hive.client.signing.links import SigningLink

    return Client(SigningLink(link, key))


def _link(
    home: Path | str | Mapping[str, Token],
    passphrase: Passphrase | None,
    patience_s: float | None,
    opens_store: bool,
    token: Token | None,
    agent: str | None,
    ca_file: Path | str | None,
) -> Link:
    credentials = credentials_for(home, token, agent)
    if isinstance(home, Mapping):
        from hive.client.failover import FailoverLink, failover_options
        from hive.client.http import HttpLink

        return FailoverLink(
            [*map(HttpLink, failover_options(home, patience_s, ca_file))], patience_s
        )
    if isinstance(home, list | tuple):
        raise ConfigError("each node has its own tokens", hint="pass {URL: TOKEN, ...}, not a list")
    if is_url(home):
        from hive.client.http import HttpLink, http_options

        return HttpLink(http_options(str(home), token, patience_s, ca_file))
    folder = read_path(home)
    if not exists(folder / CONFIG_FILE):
        raise absent(folder / CONFIG_FILE)
    if remote := _running_node(folder, patience_s, credentials):
        return remote
    # The client-only distribution has no embedded node.
    if not opens_store or find_spec(".embedded", __package__) is None:
        raise TransportError(f"no node is running in {home}", hint="start it with `hive up`")
    from hive.client.embedded import Embedded
    from hive.node.home import Home
    from hive.store.lock import StoreInUse

    try:
        return Embedded(Home(folder), passphrase, credentials)
    except StoreInUse:
        if remote := _running_node(folder, patience_s, credentials):  # it has started meanwhile
            return remote
        raise


def _running_node(home: Path, patience_s: float | None, credentials: Credentials) -> Remote | None:
    """A connection to the home's node, after waiting for its start. None if it is stopped."""

    def attempt() -> Remote | None:
        try:
            return Remote(control_socket(home), patience_s, credentials)
        except ConnectionRefusedError, FileNotFoundError:  # a killed node leaves its socket
            return None
        except PermissionError as error:
            require_no_socket(home, error)
            return None

    if remote := attempt():
        return remote
    wait_for_start(home, patience_s)
    return attempt()
