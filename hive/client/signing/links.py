"""Wraps a client's link so that its writes are signed with the agent's own key.

A log has one next position, so the writes of a client run one at a time. Reads do not wait.
"""

from __future__ import annotations

import threading
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import anyio

from hive.client.links import AsyncLink, Link
from hive.client.signing.key_file import AgentKey
from hive.client.signing.signer import Json, Signer, Steps
from hive.errors import HiveError


def _resume(steps: Steps, answer: Any) -> tuple[str, Mapping[str, Any]] | Json:
    """The next request, or the final result."""
    try:
        return steps.throw(answer) if isinstance(answer, HiveError) else steps.send(answer)
    except StopIteration as end:
        result: Json = end.value
        return result


class SigningLink:
    """For the synchronous client. It closes the link that it wraps, also if it cannot open."""

    def __init__(self, link: Link, key: Path | str) -> None:
        try:
            self._signer = Signer(AgentKey(key))
        except HiveError:
            link.close()
            raise
        self._link, self._lock = link, threading.Lock()
        self.direct = link
        """For watches, which sign nothing."""
        self.holds_store = getattr(link, "holds_store", False)

    def call(self, verb: str, arguments: Mapping[str, Any]) -> Json:
        if not self._signer.is_needed(verb):
            return self._link.call(verb, arguments)
        with self._lock:
            steps = self._signer.steps(verb, arguments)
            answer: Json | HiveError | None = None
            while isinstance(step := _resume(steps, answer), tuple):
                try:
                    answer = self._link.call(*step)
                except HiveError as error:
                    answer = error
            return step

    def close(self) -> None:
        self._link.close()
        with self._lock:
            self._signer.key.close()


class AsyncSigningLink:
    """For asyncio and trio. Checks and disk writes run in a worker thread."""

    def __init__(self, link: AsyncLink, key: AgentKey) -> None:
        self._link, self._signer, self._lock = link, Signer(key), anyio.Lock()
        self.direct = link

    async def call(self, verb: str, arguments: Mapping[str, Any]) -> Json:
        if not self._signer.is_needed(verb):
            return await self._link.call(verb, arguments)
        async with self._lock:
            steps = self._signer.steps(verb, arguments)
            answer: Json | HiveError | None = None
            while isinstance(step := await anyio.to_thread.run_sync(_resume, steps, answer), tuple):
                try:
                    answer = await self._link.call(*step)
                except HiveError as error:
                    answer = error
            return step

    async def aclose(self) -> None:
        await self._link.aclose()
        async with self._lock:
            self._signer.key.close()
