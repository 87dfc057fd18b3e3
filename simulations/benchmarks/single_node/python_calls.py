"""The Python calls of everyday operations, which hardly depend on the machine's speed or load.

A command counts from its launch to its end. An operation counts the calls of the node, and through
MCP also those of `hive mcp`. Its figure is the least of `ROUND_COUNT` rounds. A node's timers
only add to a count, and on a busy machine they fire during most calls. A write includes its
indexing: a listing of one memory follows and waits for that, and the calls of such a listing alone
are subtracted.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from http.client import HTTPConnection
from itertools import pairwise
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from hive.testbed.federation import COMMONS, Federation
from hive.testbed.loopback import free_addresses
from hive.testbed.member import Member

from ..fixtures.call_counter import CallCounter
from ..fixtures.hive_stores import ClientStore
from ..fixtures.mcp_host import connected, handshake_s
from ..fixtures.program import init_home, run
from ..fixtures.running_nodes import PATIENCE_S, POLL_S, is_connected
from ..fixtures.serving import http_call
from ..search.recall import memories

ROUND_COUNT: Final = 30
WARM_UP_COUNT: Final = 3
MEMORY_COUNT: Final = 400
USER_COUNT: Final = 4
BULK_COUNT: Final = 100
PAUSE_S: Final = 0.01
"""After a call, for the work that the node does when it has answered."""

Counts = dict[str, dict[str, int]]
"""By operation and program."""
Act = Callable[[int], object]
"""Makes the call of one round."""


def count_calls(programs: Mapping[str, Sequence[str]], *, with_nodes: bool = True) -> Counts:
    """The calls of commands, and `with_nodes` also those of operations and of replicated writes."""
    count = partial(_count, with_nodes=with_nodes)
    with ThreadPoolExecutor(len(programs)) as pool:
        return by_operation(dict(zip(programs, pool.map(count, programs.values()), strict=True)))


def count_replicated_writes(programs: Mapping[str, Sequence[str]], sizes: Sequence[int]) -> Counts:
    """The calls of a writer and a receiver, for a write of each of these numbers of memories."""

    def count(program: Sequence[str]) -> dict[str, int]:
        with TemporaryDirectory(prefix="hive-bench-") as name:
            writer = _Node(program, Path(name), "writer")
            init_home(program, writer.member.home, "--listen", writer.address)
            with writer.running():
                return _count_replication(writer, _Node(program, Path(name), "receiver"), sizes)

    return by_operation({name: count(program) for name, program in programs.items()})


def by_operation(by_program: Mapping[str, Mapping[str, int]]) -> Counts:
    return {
        operation: {name: counts[operation] for name, counts in by_program.items()}
        for operation in by_program["hive"]
    }


def call_lines(counts: Counts) -> list[str]:
    """The table for a report that has a baseline. Without counts it is empty."""
    lines = [
        f"{operation:42}{found['hive']:10,}{found['baseline']:10,}"
        + (f"{found['hive'] / found['baseline']:10.2f}" if found["baseline"] else f"{'-':>10}")
        for operation, found in counts.items()
    ]
    return lines and [f"{'Python calls':42}{'hive':>10}{'baseline':>10}{'ratio':>10}", *lines]


def _count(program: Sequence[str], *, with_nodes: bool) -> dict[str, int]:
    with TemporaryDirectory(prefix="hive-bench-") as name:
        writer = _Node(program, Path(name), "writer")
        init_home(program, writer.member.home, "--listen", writer.address)
        counts = _count_commands(writer)
        with writer.running() as counts["`hive up --http`, until a first recall"]:
            if with_nodes:
                counts |= _count_operations(writer)
                counts |= _count_replication(writer, _Node(program, Path(name), "receiver"))
        return counts


class _Node:
    def __init__(self, program: Sequence[str], folder: Path, name: str) -> None:
        self.member = Member("", name, "", folder / name, answer_s=PATIENCE_S)
        self.plain_program = program
        self.counter = CallCounter(program, folder / f"{name}-calls")
        self.address, self.http_address = free_addresses(2)

    @contextmanager
    def running(self) -> Iterator[int]:
        """Starts the node, and yields its calls until it has answered a recall."""
        before = self.counter.total()
        self.member.start(self.counter.program, "--http", self.http_address)
        try:
            self.member.await_ready(PATIENCE_S)
            self.member.call("recall", text="water")
            yield self.counter.total() - before
        finally:
            Federation(self.member.home.parent, [self.member]).stop()

    def await_indexes(self) -> None:
        self.member.call("list", count=1)


def _count_commands(node: _Node) -> dict[str, int]:
    program, home = node.counter.program, node.member.home
    command = partial(run, program, home)
    command("remember", "Water boils at 100 degrees")
    commands: dict[str, Callable[[], object]] = {
        "`hive recall`": partial(command, "recall", "boil"),
        "`hive list`": partial(command, "list"),
        "`hive remember`": partial(command, "remember", "Ice melts at 0 degrees"),
    }
    with node.running():  # Python compiles the modules of a node
        handshake_s(program, home)
    counts = {}
    for name, act in commands.items():
        before = node.counter.total()
        act()
        counts[name] = node.counter.total() - before
    return counts


def _count_operations(node: _Node) -> dict[str, int]:
    texts, questions = memories(MEMORY_COUNT, WARM_UP_COUNT + ROUND_COUNT)
    users = [f"user-{number * USER_COUNT // MEMORY_COUNT}" for number in range(MEMORY_COUNT)]
    with ExitStack() as stack:
        client = stack.enter_context(node.member.connection())
        store = ClientStore(client)
        ids = store.load(texts, users)
        token = client.call("token_create", agent="me")["token"]
        http = stack.enter_context(closing(HTTPConnection(node.http_address)))
        mcp = CallCounter(node.plain_program, node.member.home.with_name("mcp-calls"))
        host = stack.enter_context(connected(mcp.program, node.member.home, "core"))
        host.request("tools/list")
        counts = {"`hive mcp`, until its list of tools": mcp.total()}
        items = [{"text": text} for text in texts[:BULK_COUNT]]
        reads: dict[str, Act] = {
            "recall": lambda n: store.recall(questions[n], None),
            "one user's recall": lambda n: store.recall(questions[n], users[9 * n]),
            "recall over HTTP": lambda n: http_call(http, token, "recall", questions[n]),
            "recall through MCP": lambda n: host.call("recall", context=questions[n]),
            "read by id": lambda n: store.get(ids[n]),
            "first page of 100": lambda n: client.list(count=100),
        }
        writes: dict[str, Act] = {
            "write": lambda n: store.write(questions[n], users[0]),
            "write over HTTP": lambda n: http_call(http, token, "remember", f"{n} {texts[n]}"),
            "write through MCP": lambda n: host.call("store", content=f"{texts[n]} {n}"),
            "update": lambda n: store.update(ids[n], questions[n]),
            "forget": lambda n: store.delete(ids[-1 - n]),
            f"bulk write of {BULK_COUNT}": lambda n: client.remember_many(items, scope_id=f"b{n}"),
        }
        for name, act in reads.items():
            counts[name] = sum(calls_per_round([node.counter, mcp], act))
            http.close()  # or else the node does, while it is idle
        for name, act in writes.items():
            counts[name] = sum(_with_indexing([node], [node.counter, mcp], act))
        return counts


def _count_replication(
    writer: _Node, receiver: _Node, sizes: Sequence[int] = (1,)
) -> dict[str, int]:
    """A write with `quorum:2` returns when the receiver has it, so nothing needs to poll."""
    invite = writer.member.call("invite", name="receiver", writer=True)["invite"]
    run(receiver.plain_program, receiver.member.home, "join", invite, "--listen", receiver.address)

    def write(size: int, number: int) -> None:
        text = f"Pump {number} in the north hall was checked by the night shift"
        options = {"namespace": COMMONS, "durability": "quorum:2", "timeout_s": 120}
        if size == 1:
            writer.member.call("remember", text=text, **options)
        else:
            items = [{"text": f"{text} at valve {valve}"} for valve in range(size)]
            writer.member.call("remember_many", items=items, **options)

    counts: dict[str, int] = {}
    counters = [writer.counter, receiver.counter]
    with receiver.running():
        members = [writer.member, receiver.member]
        federation = Federation(writer.member.home.parent, members)
        federation.wait(is_connected, members, "to connect", PATIENCE_S, POLL_S)
        for size in sizes:
            name = "replicated write" if size == 1 else f"replicated batch of {size}"
            found = _with_indexing([writer, receiver], counters, partial(write, size))
            counts |= {f"{name}, writer": found[0], f"{name}, receiver": found[1]}
    return counts


def _with_indexing(nodes: Sequence[_Node], counters: Sequence[CallCounter], act: Act) -> list[int]:
    def await_indexes(number: int) -> None:
        for node in nodes:
            node.await_indexes()

    def write(number: int) -> None:
        act(number)
        await_indexes(number)

    totals = calls_per_round(counters, write)
    listings = calls_per_round(counters, await_indexes)
    return [total - listing for total, listing in zip(totals, listings, strict=True)]


def calls_per_round(counters: Sequence[CallCounter], act: Act) -> list[int]:
    """Each counter's calls in a round in which no timer fired."""
    readings = []
    for number in range(WARM_UP_COUNT + ROUND_COUNT):
        act(number)
        time.sleep(PAUSE_S)
        readings.append([counter.total() for counter in counters])
    return [
        min(after - before for before, after in pairwise(totals))
        for totals in zip(*readings[WARM_UP_COUNT - 1 :], strict=True)
    ]
