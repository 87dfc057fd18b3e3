"""Helpers that found federations on disk, run their nodes in this process, and wait on them."""

from __future__ import annotations

import io
import json
import os
import threading
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import trio

from hive.api.service import Api
from hive.api.tasks import start_tasks
from hive.custody.file import create_keyring
from hive.custody.passphrase import make_unlock_file
from hive.federation.cards import make_card, make_keys
from hive.federation.ceremony import propose_founding
from hive.node import clocks
from hive.node.first_node import initialise_member
from hive.node.home import Home
from hive.node.node import Node, running
from hive.node.reporting.logs import Log
from hive.testbed.federation import complete_founding
from hive.testbed.loopback import free_addresses
from hive.wire.clock import MonotonicUs, Now, WallUs

ORGS = ("acme", "bell", "corp")
REGIONS = {"acme": "eu-west", "bell": "us-east", "corp": "ap-south"}
HOUR_MS = 3_600_000
MONTH_US = 720 * HOUR_MS * 1_000
"""The initial uptime of an adjustable clock, so that setting it back never makes it negative."""
PATIENCE_S = 60
_real_clock = clocks.read
run_loop = trio.run
"""The mark `virtual_time` replaces this with the simulator's event loop."""


def address() -> str:
    """`host:port` of a reserved loopback port."""
    return free_addresses(1)[0]


def free_port() -> int:
    return int(address().rpartition(":")[2])


def seconds() -> float:
    """The monotonic clock, without a test's `Skew`."""
    return _real_clock().monotonic_us / 1e6


def eventually[T](check: Callable[[], T], what: str, within_s: float = PATIENCE_S) -> T:
    """Polls `check` and returns its first true value. Fails with `what` on timeout.

    Pauses grow with the wait, because a check often costs a node more than its other work.
    """
    began, never = seconds(), threading.Event()
    while not (found := check()):
        waited_s = seconds() - began
        assert waited_s < within_s, f"not within {within_s} s: {what}"
        never.wait(min(max(waited_s / 10, 0.02), 0.3))
    return found


async def until[T](check: Callable[[], T], what: str, within_s: float = PATIENCE_S) -> T:
    """`eventually` for trio."""
    limit = seconds() + within_s
    while not (found := check()):
        assert seconds() < limit, f"not within {within_s} s: {what}"
        with trio.move_on_after(0.02):
            await trio.Event().wait()
    return found


def bytes_under(folder: Path | str) -> bytes:
    """The content of all files in a folder, in which a running node may be replacing some."""
    contents = []
    for parent, _, names in os.walk(folder):
        for path in filter(Path.is_file, (Path(parent, name) for name in names)):
            with suppress(FileNotFoundError):
                contents.append(path.read_bytes())
    assert contents, f"{folder} has no files"
    return b"".join(contents)


class Skew:
    """An adjustable clock. Wall and monotonic time move together, as after a suspend."""

    def __init__(self) -> None:
        self.ms = 0
        self.monotonic_ms = 0
        """Added to monotonic time alone, to keep it from going back under a running node."""

    def read(self) -> Now:
        now = _real_clock()
        return Now(
            MonotonicUs(now.monotonic_us + (self.ms + self.monotonic_ms) * 1_000 + MONTH_US),
            WallUs(now.wall_us + self.ms * 1_000),
        )


@dataclass
class Realm:
    """A founded federation on disk."""

    folder: Path
    homes: dict[str, Home] = field(default_factory=dict)

    @property
    def file(self) -> Path:
        return self.folder / "federation"

    def founder(self, org: str) -> Path:
        return self.folder / f"{org}-founder"

    @property
    def bootstrap(self) -> tuple[str, ...]:
        """The address of the first home made."""
        for home in self.homes.values():
            settings = home.settings()
            return (f"{settings.listen}:{settings.udp_port}",)
        return ()

    def member(self, org: str, name: str = "", cell: str = "cell-1") -> Home:
        """The home of an organisation's first node, which holds the issuer's key."""
        home = Home(self.folder / (name or f"{org}-1"))
        initialise_member(
            home.path,
            founder=self.founder(org),
            federation_file=self.file,
            name=home.path.name,
            region=REGIONS[org],
            cell=cell,
            listen=address(),
            bootstrap=self.bootstrap,
        )
        self.homes[home.path.name] = home
        return home


def found(
    folder: Path,
    orgs: tuple[str, ...] = ORGS,
    threshold: int = 2,
    node_quota: int = 64,
) -> Realm:
    """A federation of these organisations with an m-of-n root."""
    now_ms = clocks.read().wall_us // 1_000
    cards, rings = [], []
    for org in orgs:
        founder = folder / f"{org}-founder"
        founder.mkdir(mode=0o700)
        keyring = create_keyring(founder, make_unlock_file(founder, clocks.entropy), clocks.entropy)
        make_keys(keyring, clocks.entropy)
        rings.append(keyring)
        cards.append(
            make_card(
                keyring,
                name=org,
                namespaces=(org, "commons"),
                node_quota=node_quota,
                assertions=("hipaa_compliant=true",),
            )
        )
    needed = min(threshold, len(orgs))
    proposal = propose_founding(
        cards, name="test", threshold=needed, now_ms=now_ms, freshness_threshold=needed
    )
    realm = Realm(folder)
    realm.file.write_bytes(complete_founding(proposal, rings, now_ms))
    return realm


@dataclass
class Living:
    """A node running in this process, with its API and its log."""

    node: Node
    lines: io.StringIO

    async def call(self, verb: str, **arguments: Any) -> dict[str, Any]:
        if clocks.SIMULATED.get():  # as in real time, each call gets a later timestamp
            await trio.sleep(0.002)
        return await Api(self.node).call(verb, arguments)

    @property
    def log(self) -> list[dict[str, Any]]:
        return [json.loads(line) for line in self.lines.getvalue().splitlines()]

    def logged(self, event: str) -> list[dict[str, Any]]:
        return [line for line in self.log if line["event"] == event]

    @property
    def is_settled(self) -> bool:
        """Whether it may write and has a stream to every known peer."""
        core = self.node.peer.core
        others = len(self.node.peer.handshakes.known)
        return core.freshness.is_fresh(clocks.read()) and len(core.connected) == others

    @property
    def standing(self) -> str:
        """A summary for failure messages."""
        node, core = self.node, self.node.peer.core
        known = [each.chain.name for _, each in node.peer.handshakes.known.items()]
        age_ms = core.freshness.age_us(clocks.read()) // 1_000
        drops = dict(node.driver.links.drops) if node.driver.links else {}
        ends = dict(node.networking.listener.streams.ends)
        return f"{core.own.name}: {known=} {len(core.connected)=} {age_ms=} {drops=} {ends=}"

    def holds(self, id: str) -> bool:
        return bool(self.node.store.ids_with_prefix(bytes.fromhex(id), 1))


@asynccontextmanager
async def living(home: Home, *, is_online: bool = True, **flags: object) -> AsyncIterator[Living]:
    """One node, running in this process."""
    lines = io.StringIO()
    log = Log(lines, "debug")
    async with running(home, home.settings(**flags), None, is_online=is_online, log=log) as node:
        if is_online:
            start_tasks(node)
        yield Living(node, lines)


@asynccontextmanager
async def federation(*homes: Home) -> AsyncIterator[list[Living]]:
    """Several nodes in this process, all connected and able to write."""
    async with AsyncExitStack() as stack:
        nodes = [await stack.enter_async_context(living(home)) for home in homes]
        await settled(nodes)
        yield nodes


async def settled(nodes: list[Living]) -> None:
    """Waits until all these nodes know each other, may write, and have caught up."""

    def is_settled() -> bool:
        return all(
            each.is_settled
            and len(each.node.peer.core.connected) >= len(nodes) - 1
            and not each.node.networking.first_catch_up.is_new()
            for each in nodes
        )

    try:
        await until(is_settled, "every node is connected, fresh and caught up")
    except AssertionError as error:
        raise AssertionError("; ".join(each.standing for each in nodes)) from error


def run(main: Callable[..., Awaitable[None]], *arguments: object) -> None:
    """Runs an async test body; an error in a group of one is raised as itself."""
    try:
        run_loop(main, *arguments)
    except BaseExceptionGroup as group:
        error: BaseException = group
        while isinstance(error, BaseExceptionGroup) and len(error.exceptions) == 1:
            error = error.exceptions[0]
        raise error from None
