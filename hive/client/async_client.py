"""The asynchronous client, for asyncio and trio."""

from __future__ import annotations

import os
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Self, Unpack, cast

import anyio

from hive.api.aggregates.results import Aggregates, Budgets
from hive.api.calls import results
from hive.client import shapes, watching
from hive.client.client import PAGE_COUNT, Client, connect
from hive.client.faults import closed, closed_early, forked, silent
from hive.client.graph import AsyncGraphMethods
from hive.client.links import AsyncLink, require_signable
from hive.client.pool import SocketPool
from hive.client.positions import Positions
from hive.client.requests import Token, credentials_for, is_url
from hive.errors import HiveError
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


class AsyncClient(AsyncGraphMethods):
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

    async def remember(self, text: str, **more: Unpack[shapes.MemoryOptions]) -> results.Remembered:
        """Stores a memory, or replaces the one with the same `key`; it is durable on return."""
        return cast("results.Remembered", await self.call("remember", text=text, **more))

    async def remember_many(
        self, items: Sequence[Mapping[str, Any]], **more: Unpack[shapes.BatchOptions]
    ) -> list[str]:
        """Stores up to 4,096 memories and returns their ids in order.

        After a `TransportError` some may be stored. With `once=True` the call is safe to repeat.
        """
        done = await self.call("remember_many", items=list(items), **more)
        return list(done["ids"])

    async def claim(self, name: str, **more: Unpack[shapes.ClaimOptions]) -> results.Claim:
        """Claims a name for a time; raises `Conflict` while it is held."""
        return cast("results.Claim", await self.call("claim", name=name, **more))

    async def claim_renew(
        self, name: str, fence: int, **more: Unpack[shapes.ClaimOptions]
    ) -> results.Claim:
        """Extends a claim; raises `Conflict` if it has ended."""
        return cast("results.Claim", await self.call("claim_renew", name=name, fence=fence, **more))

    async def claim_release(
        self, name: str, fence: int, **more: Unpack[shapes.Place]
    ) -> results.Claim:
        """Ends a claim now; raises `Conflict` if it has ended."""
        return cast(
            "results.Claim", await self.call("claim_release", name=name, fence=fence, **more)
        )

    async def wait_durable(
        self, ids: Sequence[str], **more: Unpack[shapes.WaitOptions]
    ) -> results.WrittenIds:
        """Waits again after `NotYetDurable`, or fetches storage receipts for earlier writes."""
        return cast("results.WrittenIds", await self.call("wait_durable", ids=ids, **more))

    async def recall(self, text: str, **more: Unpack[shapes.RecallOptions]) -> results.Recollection:
        """Finds memories by meaning and by words, best first."""
        return cast("results.Recollection", await self.call("recall", text=text, **more))

    async def search(self, text: str, **more: Unpack[shapes.SearchOptions]) -> results.Recollection:
        """Finds memories that contain every word of the query."""
        return cast("results.Recollection", await self.call("search", text=text, **more))

    async def get(
        self, id: str | None = None, **more: Unpack[shapes.GetOptions]
    ) -> results.Current:
        """The current version of a memory, by id or `key`; raises `NotFound`."""
        return cast("results.Current", await self.call("get", id=id, **more))

    async def update(self, id: str, **more: Unpack[shapes.UpdateOptions]) -> results.Updated:
        """Writes a new version with the given fields replaced."""
        return cast("results.Updated", await self.call("update", id=id, **more))

    async def history(
        self, id: str | None = None, **more: Unpack[shapes.HistoryOptions]
    ) -> results.Page:
        """One page of a memory's versions, the current one first."""
        return cast("results.Page", await self.call("history", id=id, **more))

    async def forget(
        self, ids: Sequence[str] | None = None, **more: Unpack[shapes.ForgetKeyOptions]
    ) -> results.Forgotten:
        """Erases memories by id or `key`, with all their versions, on every node."""
        wanted = ids if isinstance(ids, str | None) else list(ids)  # the node rejects a bare string
        return cast("results.Forgotten", await self.call("forget", ids=wanted, **more))

    async def forget_matching(
        self, **more: Unpack[shapes.ForgetMatchingOptions]
    ) -> results.ForgottenMatches:
        """Erases the memories that match a filter; try `dry_run=True` first."""
        return cast("results.ForgottenMatches", await self.call("forget_matching", **more))

    async def aggregate(
        self, namespace: str, text: str = "", **more: Unpack[shapes.AggregateOptions]
    ) -> Aggregates:
        """Noisy counts from another organisation. Spends budget, or raises `BudgetSpent`."""
        return cast(
            "Aggregates", await self.call("aggregate", namespace=namespace, text=text, **more)
        )

    async def aggregate_budget(self, namespace: str = "", **more: Unpack[shapes.Scoped]) -> Budgets:
        """The grants of aggregates, and what is left of their budgets."""
        return cast("Budgets", await self.call("aggregate_budget", namespace=namespace, **more))

    async def taxonomy(self, **more: Unpack[shapes.TaxonomyOptions]) -> results.Taxonomy:
        """The readable namespaces with their counts."""
        return cast("results.Taxonomy", await self.call("taxonomy", **more))

    async def capabilities(self, **more: Unpack[shapes.Acting]) -> results.Capabilities:
        """What this node and caller can do now."""
        return cast("results.Capabilities", await self.call("capabilities", **more))

    async def changes(self, **more: Unpack[shapes.ChangesOptions]) -> results.Changes:
        """Deltas that arrived after a cursor; waits up to `wait_s` for the first."""
        return cast("results.Changes", await self.call("changes", **more))

    async def watch(self, query: str = "", **more: Any) -> AsyncIterator[results.Change]:
        """`Client.watch`. It starts at the first iteration, unless it is given a `cursor`."""
        arguments = {**more, "query": query}
        positions = Positions(more.get("cursor"))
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

    async def list(self, **more: Unpack[shapes.ListOptions]) -> results.MemoryList:
        """One page of memories, newest first."""
        return cast("results.MemoryList", await self.call("list", **more))

    async def memories(self, **more: Unpack[shapes.ListOptions]) -> AsyncIterator[results.Memory]:
        """Iterates over every page of `list`; `count` is the page size."""
        more.setdefault("count", PAGE_COUNT)
        while True:
            page = await self.list(**more)
            for memory in page["memories"]:
                yield memory
            if not page["cursor"]:
                return
            more["cursor"] = page["cursor"]
            more.pop("offset", None)

    async def status(self) -> dict[str, Any]:
        """The node's status; for the operator only."""
        return await self.call("status")

    def __getattr__(self, verb: str) -> Callable[..., Awaitable[dict[str, Any]]]:
        """Any other operation, as a method that takes keyword arguments."""
        if verb.startswith("_"):
            raise AttributeError(verb)
        return partial(self.call, verb)
