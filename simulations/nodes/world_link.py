"""Connects hive's synchronous client to a simulated node."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import trio

from .session import Session


class WorldLink:
    """Lets the synchronous client, in a worker thread, call a simulated node as its operator."""

    def __init__(self, session: Session, node: str) -> None:
        self._report = session.report
        self._machine = session.world.machines[node]

    def call(self, verb: str, arguments: Mapping[str, Any]) -> dict[str, Any]:
        self._report.call_count += 1
        self._report.operations.add(verb)
        return trio.from_thread.run(self._machine.call, verb, None, arguments)

    def close(self) -> None:
        pass
