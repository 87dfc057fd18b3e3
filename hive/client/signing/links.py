"""Wraps a client's link so that its writes are signed with the agent's own key.

A log has one next position, so the writes of a client run one at a time. Reads do not wait.
"""

from __future__ import annotations

import threading
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from anyio import to_thread

from hive.client.faults import closed, silent
from hive.client.links import AsyncLink, Link
from hive.client.loops import Slots
from hive.client.remote import PATIENCE_S_MAX
from hive.client.signing.key_file import AgentKey
from hive.client.signing.signer import Json, Signer, Steps
from hive.errors import HiveError, StateError


def _resume(steps: Steps, answer: Any) -> tuple[str, Mapping[str, Any]] | Json:
    """The next request, or the final result."""
    try:
        return steps.throw(answer) if isinstance(answer, HiveError) else steps.send(answer)
    except StopIteration as end:
        result: Json = end.value
        return result


def _signer(link: Link | AsyncLink, key: Path | str) -> Signer:
    try:
        return Signer(AgentKey(key))
    except BaseException:
        link.close()
        raise


class SigningLink:
    """For the synchronous client. It closes the link that it wraps, also if it cannot open."""

    def __init__(self, link: Link, key: Path | str, patience_s: float | None = None) -> None:
        self._signer = _signer(link, key)
        self._link = link
        self._turn_s = -1 if patience_s is None else min(patience_s, PATIENCE_S_MAX)
        self._lock = threading.RLock()
        self._is_signing = False
        self._is_closed = False
        self.direct = link
        """For watches, which sign nothing."""
        self.holds_store = getattr(link, "holds_store", False)

    def call(self, verb: str, arguments: Mapping[str, Any]) -> Json:
        if not self._signer.is_needed(verb):
            return self._link.call(verb, arguments)
        if not self._lock.acquire(timeout=self._turn_s):
            raise silent()
        try:
            return self._sign(verb, arguments)
        finally:
            self._lock.release()

    def _sign(self, verb: str, arguments: Mapping[str, Any]) -> Json:
        if self._is_closed:
            raise closed()
        if self._is_signing:
            raise StateError(
                "a signal handler cannot sign a write while the client signs another",
                hint="set a flag in the handler, and write after the interrupted call has returned",
            )
        try:
            self._is_signing = True
            steps = self._signer.steps(verb, arguments)
            answer: Json | HiveError | None = None
            while isinstance(step := _resume(steps, answer), tuple):
                try:
                    answer = self._link.call(*step)
                except HiveError as error:
                    answer = error
            return step
        finally:
            self._is_signing = False

    def close(self) -> None:
        self._is_closed = True
        try:
            self._link.close()
        finally:
            with self._lock:
                self._signer.key.close()


class AsyncSigningLink:
    """For asyncio and trio. Checks and disk writes run in a worker thread."""

    def __init__(self, link: AsyncLink, key: Path | str) -> None:
        self._signer = _signer(link, key)
        self._link = link
        self._turn = Slots(1)
        self._stepping = threading.Lock()
        """A task that asyncio cancels gives up its turn, but its worker thread goes on."""
        self._is_closed = False
        self.direct = link
        self.holds_store = getattr(link, "holds_store", False)

    async def call(self, verb: str, arguments: Mapping[str, Any]) -> Json:
        if not self._signer.is_needed(verb):
            return await self._link.call(verb, arguments)
        async with self._turn:
            if self._is_closed:
                raise closed()
            steps = self._signer.steps(verb, arguments)
            answer: Json | HiveError | None = None
            while isinstance(step := await to_thread.run_sync(self._step, steps, answer), tuple):
                try:
                    answer = await self._link.call(*step)
                except HiveError as error:
                    answer = error
            return step

    def _step(self, steps: Steps, answer: Any) -> tuple[str, Mapping[str, Any]] | Json:
        with self._stepping:
            return _resume(steps, answer)

    def close(self) -> None:
        self._is_closed = True
        self._link.close()
        self._close_key()

    async def aclose(self) -> None:
        self._is_closed = True
        await self._link.aclose()
        async with self._turn:
            self._close_key()

    def _close_key(self) -> None:
        with self._stepping:
            self._signer.key.close()
