"""The asynchronous client, for asyncio and trio."""

from __future__ import annotations

import os
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Self, Unpack, cast

import anyio

from hive.api.calls import results
from hive.client import shapes, watching
from hive.client.client import PAGE_COUNT, Client, connect
from hive.client.faults import closed, closed_early, forked, silent
from hive.client.graph import AsyncGraphMethods
from hive.client.links import AsyncLink, require_signable
from hive.client.methods import AsyncMethods
from hive.client.pool import SocketPool
from hive.client.positions import Positions
from hive.client.requests import Token, credentials_for, is_url
from hive.errors import HiveError
from hive.graph.shapes import LinkView
from hive.node.layout import control_socket
from hive.paths import read_path

if TYPE_CHECKING:
    from types import AsyncGeneratorType

    from hive.custody.passphrase import Passphrase


class _ThreadLink:
    """Reaches an embedded node, which has its own event loop, through worker threads."""

    def __init__(self, client: Client) -> None:
        self._client = client

    async def call(self, verb: str, arguments: Mapping[str, Any]) -> dict[str, Any]:
        run = partial(self._client.call, verb, **arguments)
        return await anyio.to_thread.run_sync(run, abandon_on_cancel=True)

    async def aclose(self) -> None:
        await anyio.to_thread.run_sync(self._client.close)


async def _signing(link: AsyncLink, key: Path | str) -> AsyncLink:
    from hive.client.signing.key_file import AgentKey
    from hive.client.signing.links import AsyncSigningLink

    try:
        return AsyncSigningLink(link, AgentKey(key))
    except HiveError:
        await link.aclose()
        raise


class AsyncClient(AsyncMethods, AsyncGraphMethods):
    """Takes the arguments of `connect`; use it in an `async with` block. Tasks may share it.

    Cancelling a call leaves the client usable, but a cancelled write may still complete.
    """

    def __init__(
        self,
        home: Path | str | Mapping[str, Token],
        passphrase: Passphrase | None = None,
        patience_s: float | None = None,
        *,
        opens_store: bool = True,
        token: Token | None = None,
        agent: str | None = None,
        ca_file: Path | str | None = None,
        key: Path | str | None = None,
    ) -> None:
        if key is not None:
            require_signable(home)
        self._key = key
        self._home, self._patience_s, self._ca_file = home, patience_s, ca_file
        self._token, self._credentials = token, credentials_for(home, token, agent)
        self._connect = partial(
            connect, home, passphrase, opens_store=opens_store, token=token, agent=agent
        )
        self._link: AsyncLink | None = None
        self._opening = anyio.Lock()
        self._watches: set[watching.AsyncPages] = set()
        self._pauses: set[anyio.CancelScope] = set()
        self._is_closed = self._is_embedded = False
        self._process = os.getpid()

    async def __aenter__(self) -> Self:
        await self._opened()
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.aclose()

    async def _opened(self) -> AsyncLink:
        async with self._opening:
            if self._is_closed:
                raise closed()
            if self._link is None:
                link = await self._open()
                self._is_embedded = isinstance(link, _ThreadLink)
                self._link = link if self._key is None else await _signing(link, self._key)
            return self._link

    async def _open(self) -> AsyncLink:
        if isinstance(self._home, Mapping):
            from hive.client.failover import AsyncFailoverLink, failover_options
            from hive.client.http import AsyncHttpLink

            options = failover_options(self._home, self._patience_s, self._ca_file)
            self._patience_s = None  # it applies to each node, so that a hung one is left
            return AsyncFailoverLink([*map(AsyncHttpLink, options)], self._patience_s)
        if is_url(self._home):
            from hive.client.http import AsyncHttpLink, http_options

            url, token = str(self._home), self._token
            return AsyncHttpLink(http_options(url, token, self._patience_s, self._ca_file))
        client = await anyio.to_thread.run_sync(self._connect)
        if client.is_embedded:
            return _ThreadLink(client)
        client.close()
        return SocketPool(control_socket(read_path(self._home)), self._credentials)

    async def aclose(self) -> None:
        """Closes the connections; an embedded node first saves its state."""
        self._is_closed = True
        for pause in self._pauses:
            pause.cancel()
        with anyio.CancelScope(shield=True):
            async with self._opening:
                if self._link is not None and os.getpid() == self._process:
                    for pages in list(self._watches):
                        await self._end_watch(pages)
                    await self._link.aclose()

    @property
    def is_embedded(self) -> bool:
        """Whether this process holds the store itself."""
        return self._is_embedded

    async def call(self, verb: str, **arguments: Any) -> dict[str, Any]:
        """Runs any operation by name, connecting first if needed; raises a `HiveError`."""
        if os.getpid() != self._process:
            raise forked()
        link = self._link or await self._opened()
        if self._patience_s is None:
            return await link.call(verb, arguments)
        with anyio.move_on_after(self._patience_s):
            return await link.call(verb, arguments)
        raise silent()

    async def remember_many(
        self, items: Sequence[Mapping[str, Any]], **options: Unpack[shapes.RememberManyOptions]
    ) -> list[str]:
        """Stores up to 4,096 memories and returns their ids in order.

        After a `TransportError` some may be stored. With `once=True` the call is safe to repeat.
        """
        done = await self.call("remember_many", items=list(items), **options)
        return list(done["ids"])

    async def forget(
        self, ids: Sequence[str] | None = None, **options: Unpack[shapes.ForgetOptions]
    ) -> results.Forgotten:
        """Erases memories by id or `key`, with all their versions, on every node."""
        wanted = ids if isinstance(ids, str | None) else list(ids)  # the node rejects a bare string
        return cast("results.Forgotten", await self.call("forget", ids=wanted, **options))

    async def watch(
        self, query: str = "", **options: Unpack[shapes.ChangesOptions]
    ) -> AsyncIterator[results.Change]:
        """`Client.watch`. It starts at the first iteration, unless it is given a `cursor`."""
        arguments = {**options, "query": query}
        positions = Positions(options.get("cursor"))
        first = await self.call("changes", **positions.first_call(arguments))
        links = watching.links_of(await self._opened())
        pages = watching.follow_async(arguments, first, links, self._pause)
        self._watches.add(pages)
        try:
            async for page in pages:
                for change in positions.new_changes(page):
                    yield change
        finally:
            await self._end_watch(pages)
        raise closed()

    async def _end_watch(self, pages: watching.AsyncPages) -> None:
        """Closes its stream. A watch that is being awaited fails when the link closes."""
        self._watches.discard(pages)
        if not cast("AsyncGeneratorType[Any, None]", pages).ag_running:
            with anyio.CancelScope(shield=True):
                await pages.aclose()

    async def _pause(self, seconds: float) -> None:
        with anyio.CancelScope() as scope:
            self._pauses.add(scope)
            try:
                await anyio.sleep(0 if self._is_closed else seconds)
            finally:
                self._pauses.remove(scope)
        if self._is_closed:
            raise closed_early()

    async def memories(
        self, **options: Unpack[shapes.ListOptions]
    ) -> AsyncIterator[results.Memory]:
        """Iterates over every page of `list`; `count` is the page size."""
        options.setdefault("count", PAGE_COUNT)
        while True:
            page = await self.list(**options)
            for memory in page["memories"]:
                yield memory
            if not page["cursor"]:
                return
            options["cursor"] = page["cursor"]
            options.pop("offset", None)

    async def links(self, **options: Unpack[shapes.KgLinksOptions]) -> AsyncIterator[LinkView]:
        """Iterates over every page of `kg_links`; `count` is the page size."""
        options.setdefault("count", PAGE_COUNT)
        while True:
            page = await self.kg_links(**options)
            for link in page["links"]:
                yield link
            if not page["cursor"]:
                return
            options["cursor"] = page["cursor"]

    async def status(self) -> dict[str, Any]:
        """The node's status; for the operator only."""
        return await self.call("status")

    if not TYPE_CHECKING:  # or a type checker would accept any misspelled method

        def __getattr__(self, verb: str) -> Callable[..., Awaitable[dict[str, Any]]]:
            """The operator's operations, as methods that take keyword arguments."""
            if verb.startswith("_"):
                raise AttributeError(verb)
            return partial(self.call, verb)
