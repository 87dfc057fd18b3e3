"""The asynchronous client, for asyncio and trio."""

from __future__ import annotations

import os
import threading
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from concurrent.futures import Future
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Self, Unpack, cast

import anyio

from hive.api.calls import results
from hive.client import shapes, watching
from hive.client.client import PAGE_COUNT
from hive.client.faults import LATE_HINT, closed, closed_early, forked, silent
from hive.client.graph import AsyncGraphMethods
from hive.client.links import AsyncLink, ProcessBound
from hive.client.loops import Wakeup, current_loop, in_own_thread, until_done
from hive.client.methods import AsyncMethods
from hive.client.positions import Positions
from hive.client.requests import Token
from hive.client.target import Target
from hive.errors import StateError
from hive.graph.shapes import LinkView

if TYPE_CHECKING:
    from types import AsyncGeneratorType

    from hive.custody.passphrase import Passphrase


class AsyncClient(ProcessBound, AsyncMethods, AsyncGraphMethods):
    """Takes the arguments of `connect`; use it in an `async with` block.

    Tasks of any event loop and thread may share it. Cancelling a call leaves the client usable, but
    a cancelled write may still complete.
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
        self._target = Target(home, passphrase, patience_s, opens_store, token, agent, ca_file, key)
        self._patience_s = self._target.call_patience_s
        self._opening: Future[AsyncLink] | None = None
        self._link: AsyncLink | None = None
        self._process: int | None = None
        """Set by the first use, so that a server may create the client before it forks."""
        self._is_closed = False
        self._lock = threading.Lock()
        """Guards `_opening`, `_link` and `_is_closed`. It is never held during an `await`."""
        self._watches: dict[watching.AsyncPages, object] = {}
        """The event loop of each watch."""
        self._pauses: set[Wakeup] = set()

    async def __aenter__(self) -> Self:
        try:
            await self._opened()
        except BaseException:
            self._abandon_opening()  # `__aexit__` will not run
            raise
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.aclose()

    async def _opened(self) -> AsyncLink:
        """Opens the link in a thread. If the caller is cancelled, the next call takes over."""
        if self._is_inherited:
            raise forked()
        while True:
            with self._lock:
                if self._is_closed:
                    raise closed()
                if self._link is not None:
                    return self._link
                self._process = os.getpid()
                opening = self._opening
                if opening is None or (opening.done() and opening.exception()):
                    opening = self._opening = in_own_thread(self._target.open_async)
            await until_done(opening)
            with self._lock:
                if self._opening is opening and not self._is_closed:
                    self._opening = None
                    self._link = opening.result()
            opening.result()  # every call that waited for it gets its error

    def _abandon_opening(self) -> None:
        if self._is_inherited:
            return
        with self._lock:
            opening = self._opening
            self._opening = None
        if opening is not None:
            opening.add_done_callback(_close_unused)

    @property
    def _is_inherited(self) -> bool:
        return self._process not in (None, os.getpid())

    async def aclose(self) -> None:
        """Closes the connections. The last client of an embedded store saves and frees it."""
        if self._is_inherited:
            return
        with self._lock:
            self._is_closed = True
            link = self._link
            opening = self._opening
        for pause in self._pauses.copy():
            pause.set()
        try:
            with anyio.CancelScope(shield=True):
                if opening is not None:
                    await until_done(opening)
                    link = None if opening.exception() else opening.result()
                for pages in self._watches.copy():
                    await self._end_watch(pages)
                if link is not None:
                    await link.aclose()
        except BaseException:  # asyncio's own cancellation ignores the shield
            self._abandon_opening()
            if link is not None:
                link.close()
            raise

    @property
    def is_embedded(self) -> bool:
        """Whether this process holds the store itself."""
        return getattr(self._link, "holds_store", False)

    async def call(self, verb: str, **arguments: Any) -> dict[str, Any]:
        """Runs any operation by name, connecting first if needed; raises a `HiveError`."""
        link = self._link
        if link is None or os.getpid() != self._process:
            link = await self._opened()
        if self._patience_s is None:
            return await link.call(verb, arguments)
        with anyio.move_on_after(self._patience_s):
            return await link.call(verb, arguments)
        raise silent(LATE_HINT) if self.is_embedded else silent()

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
        loop = self._watches[pages] = current_loop()
        try:
            async for page in pages:
                for change in positions.new_changes(page):
                    yield change
                self._require_watch_loop(loop)
        finally:
            await self._end_watch(pages)
        raise closed()

    def _require_watch_loop(self, loop: object) -> None:
        if self._is_inherited:
            raise forked()
        if current_loop() is not loop:
            hint = "start a new watch with the `cursor` of the last change"
            raise StateError("this watch began in another event loop", hint=hint)

    async def _end_watch(self, pages: watching.AsyncPages) -> None:
        """Closes its stream. One that is being awaited, or in another loop, ends with the link."""
        is_own = self._watches.pop(pages, None) is current_loop() and not self._is_inherited
        if is_own and not cast("AsyncGeneratorType[Any, None]", pages).ag_running:
            with anyio.CancelScope(shield=True):
                await pages.aclose()

    async def _pause(self, seconds: float) -> None:
        pause = Wakeup()
        self._pauses.add(pause)
        try:
            with anyio.move_on_after(0 if self._is_closed else seconds):
                await pause.wait()
        finally:
            self._pauses.remove(pause)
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


def _close_unused(opening: Future[AsyncLink]) -> None:
    if not opening.exception():
        opening.result().close()
