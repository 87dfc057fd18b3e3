"""The asynchronous link to a node in this process. A call that waits occupies no thread."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from anyio.lowlevel import checkpoint_if_cancelled

from hive.client.embedded import Embedded, result_of
from hive.client.loops import Wakeup
from hive.client.owner import Outcome


class _Mailbox[T]:
    """Carries one reply from the node's thread to a task."""

    def __init__(self) -> None:
        self._replies: list[T] = []
        self._wakeup = Wakeup()

    def put(self, reply: T) -> None:
        self._replies.append(reply)
        self._wakeup.set()

    async def get(self) -> T:
        await self._wakeup.wait()
        return self._replies.pop()


class AsyncEmbedded:
    """Tasks of any event loop may share it."""

    holds_store = True

    def __init__(self, link: Embedded) -> None:
        self._link = link

    async def call(self, verb: str, arguments: Mapping[str, Any]) -> dict[str, Any]:
        """Runs one operation."""
        return result_of(await self._wait_for(verb, arguments))

    async def _wait_for(self, verb: str, arguments: Mapping[str, Any]) -> Outcome:
        await checkpoint_if_cancelled()
        outcomes: _Mailbox[Outcome] = _Mailbox()
        call = self._link.begin(verb, arguments, outcomes.put)
        try:
            return await outcomes.get()
        except BaseException:
            self._link.abandon(call)
            raise

    def close(self) -> None:
        self._link.release()

    async def aclose(self) -> None:
        """The last client of a home waits until everything is on disk and the store is free."""
        failures: _Mailbox[BaseException | None] = _Mailbox()
        self._link.release(failures.put)
        self._link.finish_closing(await failures.get())
