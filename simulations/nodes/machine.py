"""One simulated machine: a home, an address, and the shipped node as a process to start or kill."""

from __future__ import annotations

import io
import json
from collections.abc import Awaitable, Callable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any, Final, TypeVar

import trio

from hive.api.service import Api
from hive.api.tasks import start_tasks
from hive.errors import HiveError, TransportError
from hive.node import clocks, config
from hive.node.network.sockets import SOCKETS
from hive.node.node import Node, running
from hive.node.reporting.logs import Log
from hive.wire.clock import Now, WallUs

from .disk import SimulatedHome
from .network import Host, Network

PORT: Final = 7440
CALL_S_MAX: Final = 900

T = TypeVar("T")


class NodeDown(TransportError):
    """The node is not running, or stopped during the call. A write may have been stored."""


class MachineClock:
    """The run's clocks, with an error in one machine's wall clock."""

    def __init__(self) -> None:
        source = clocks.SIMULATED.get()
        assert source is not None
        self._source, self.error_us = source, 0

    def read(self) -> Now:
        now = self._source.read()
        return Now(now.monotonic_us, WallUs(now.wall_us + self.error_us)) if self.error_us else now

    def entropy(self, count: int) -> bytes:
        return self._source.entropy(count)


class Machine:
    def __init__(
        self, home: SimulatedHome, network: Network, ip: str, nursery: trio.Nursery
    ) -> None:
        self.name, self.home, self.ip, self.listen = home.path.name, home, ip, f"{ip}:{PORT}"
        self.clock = MachineClock()
        self.log = io.StringIO()
        """The log lines of all of its runs."""
        self.on_start: list[Callable[[], None]] = []
        self._nursery, self._host = nursery, Host(network, ip)
        self._api: Api | None = None
        self._calls: dict[trio.CancelScope, trio.Event] = {}
        self._process, self._exited = trio.CancelScope(), trio.Event()

    @property
    def is_running(self) -> bool:
        return self._api is not None

    @property
    def api(self) -> Api:
        if self._api is None:
            raise NodeDown(f"{self.name} is not running", hint="restart it")
        return self._api

    async def start(self) -> None:
        if not self.is_running:
            self._host = Host(self._host.network, self.ip)
            self._process, self._exited = trio.CancelScope(), trio.Event()
            for started in self.on_start:
                started()
            await self._nursery.start(self._run)

    async def _run(self, *, task_status: trio.TaskStatus[None]) -> None:
        SOCKETS.set(self._host.sockets)
        clocks.SIMULATED.set(self.clock)
        settings = config.load(self.home.config_file, environment={})
        with self._process:
            async with running(
                self.home, settings, None, is_online=True, log=Log(self.log)
            ) as node:
                start_tasks(node)
                self._api = Api(node)
                task_status.started()
                await node.stop.wait()
                self._api = None
        self._exited.set()

    @contextmanager
    def command(self) -> Iterator[None]:
        """Gives the block this machine's address and clock, as a command run on it has."""
        sockets, clock = Host(self._host.network, self.ip).sockets, self.clock
        sockets_token, clock_token = SOCKETS.set(sockets), clocks.SIMULATED.set(clock)
        try:
            yield
        finally:
            clocks.SIMULATED.reset(clock_token)
            SOCKETS.reset(sockets_token)

    async def call_stopped(
        self, operation: str, agent: str | None, arguments: Mapping[str, Any]
    ) -> dict[str, Any]:
        """Calls an operation as a command does while no node runs."""
        settings, refusal = config.load(self.home.config_file, environment={}), None
        with self.command():
            async with running(
                self.home, settings, None, is_online=False, log=Log(self.log)
            ) as node:
                try:
                    api = Api(node)
                    return _as_json(await api.call(operation, arguments, api.identify(None, agent)))
                except HiveError as error:  # raised outside, so that it is in no exception group
                    refusal = error
        raise refusal

    async def set_clock(self, days: float, *, restart: bool = False) -> None:
        """Makes the wall clock wrong by `days`, while the node runs or else between two runs."""
        if restart:
            await self.stop()
        self.clock.error_us = round(days * 86_400e6)
        await self.start()

    async def stop(self) -> None:
        """Shuts the node down cleanly. A hung disk resumes first."""
        self.home.volume.resume()
        if self.is_running:
            node: Node = self.api.node
            if node.pool:
                await node.pool.drain()
            await self._end_calls()
            node.stop.set()
            await self._exited.wait()

    async def crash(self) -> None:
        """Kills the node. Its tasks still unwind, but what they send or write is discarded."""
        if self.is_running:
            image = self.home.image()
            self._host.kill()
            watchers = self.home.watchers[:]
            self.home.watchers.clear()  # the image lacks the commits that hung
            self.home.volume.resume()
            self.home.watchers.extend(watchers)
            await self._end_calls()
            self._process.cancel()
            await self._exited.wait()
            self.home.restore(image)

    def power_off(self) -> None:
        """Starts to end the node, at the end of a run."""
        self._host.kill()
        self.home.volume.repair()
        self._process.cancel()

    async def _end_calls(self) -> None:
        self._api, calls = None, dict(self._calls)
        for scope in calls:
            scope.cancel()
        for ended in calls.values():
            await ended.wait()

    async def call(
        self,
        operation: str,
        agent: str | None,
        arguments: Mapping[str, Any],
        bearer: str | None = None,
    ) -> dict[str, Any]:
        """Calls an operation as the control socket does, with JSON in both directions."""

        async def run(api: Api) -> Mapping[str, Any]:
            return await api.call(operation, _as_json(arguments), api.identify(bearer, agent))

        return _as_json(await self.serve(operation, run))

    async def serve(self, operation: str, run: Callable[[Api], Awaitable[T]]) -> T:
        """Runs a request within the node's process, which may end meanwhile."""
        api = self.api
        scope = trio.move_on_after(CALL_S_MAX)
        self._calls[scope], token = trio.Event(), SOCKETS.set(self._host.sockets)
        clock_token = clocks.SIMULATED.set(self.clock)
        try:
            with scope:
                result = await run(api)
        finally:
            clocks.SIMULATED.reset(clock_token)
            SOCKETS.reset(token)
            self._calls.pop(scope).set()
        if self._api is not api:
            raise NodeDown(f"{self.name} stopped during {operation}", hint="restart it")
        if scope.cancelled_caught:
            raise AssertionError(f"{self.name} did not answer {operation} in {CALL_S_MAX} s")
        return result


def _as_json(value: Mapping[str, Any]) -> dict[str, Any]:
    copy: dict[str, Any] = json.loads(json.dumps(value))
    return copy
