"""The cost and delay of single writes on a quiet network. `hive bench compare` has the method."""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from contextlib import ExitStack, closing
from itertools import islice
from pathlib import Path
from statistics import fmean, median
from tempfile import TemporaryDirectory
from typing import Final, NamedTuple

from hive.batches import batched
from hive.errors import ConfigError
from hive.node import clocks
from hive.node.reporting.metrics import ARRIVAL_COUNT_MAX
from hive.testbed.federation import COMMONS, Federation
from hive.testbed.loopback import free_addresses
from hive.testbed.member import Member

from ..fixtures.agent_load import say
from ..fixtures.program import init_home, run
from ..fixtures.running_nodes import (
    PATIENCE_S,
    POLL_S,
    CpuMeter,
    Usage,
    delays_us,
    has_indexed,
    idle_usage,
    is_connected,
)
from ..fixtures.write_floor import WriteFloor
from .replication import prose

NODE_COUNT: Final = 4
"""Few enough for a full mesh, so that no receiver forwards a write."""
TEXT_LENGTH: Final = 100
INTERVAL_S: Final = 0.1
TURN_COUNT: Final = 5
"""Writes to one program before the next has its turn."""
FLOOR_OFFSET_S: Final = 0.065
"""From the start of a write to the floor's calls. The nodes have usually finished by then."""
WARM_UP_COUNT: Final = 30
SETTLE_S: Final = 6
"""A node without readers defers indexing for about five seconds."""
IDLE_S: Final = 10


class SteadyRun(NamedTuple):
    """One program's round. CPU times are for one write on one node."""

    program: str
    writer_cpu_ms: float
    receiver_cpu_ms: float
    floor_cpu_ms: float
    delay_p50_ms: float
    idle_cpu_ms_per_s: float

    def text(self) -> str:
        return (
            f"{self.program:9}writer {self.writer_cpu_ms:.2f}, "
            f"receiver {self.receiver_cpu_ms:.2f}, floor {self.floor_cpu_ms:.2f} CPU ms; "
            f"stored after {self.delay_p50_ms:.1f} ms; idle {self.idle_cpu_ms_per_s:.1f} CPU ms/s"
        )


def measure_steady(
    programs: Mapping[str, Sequence[str]], write_count: int, round_count: int
) -> list[SteadyRun]:
    """Returns the runs in their order. Each round reverses the order of the programs."""
    if write_count > ARRIVAL_COUNT_MAX:
        raise ConfigError(
            f"a run may have at most {ARRIVAL_COUNT_MAX:,} writes, whose arrival a node remembers",
            hint="lower call_count, and raise round_count",
        )
    texts = prose(TEXT_LENGTH)
    warm_up = list(islice(texts, WARM_UP_COUNT))
    capacity = WARM_UP_COUNT + round_count * write_count
    with ExitStack() as stack:
        meshes = [_Mesh(stack, name, program, capacity) for name, program in programs.items()]
        _write_in_turns(meshes, warm_up)
        runs = []
        for _ in range(round_count):
            idle = idle_usage([node for mesh in meshes for node in mesh.nodes], IDLE_S)
            meters = [CpuMeter(mesh.nodes) for mesh in meshes]
            written = _write_in_turns(meshes, list(islice(texts, write_count)))
            usages = [meter.read() for meter in meters]
            for mesh, writes, usage in zip(meshes, written, usages, strict=True):
                runs.append(mesh.figures(writes, usage, idle))
                say(runs[-1].text())
            meshes.reverse()
        return runs


class _Write(NamedTuple):
    id: str
    began_at_us: int
    """By the wall clock."""
    floor_cpu_s: float


def _write_in_turns(meshes: Sequence[_Mesh], texts: Sequence[str]) -> list[list[_Write]]:
    """Each mesh's writes, once all of its nodes have stored and indexed them."""
    written: list[list[_Write]] = [[] for _ in meshes]
    for turn in batched(texts, TURN_COUNT):
        for mesh, writes in zip(meshes, written, strict=True):
            writes += mesh.write(turn)
    time.sleep(SETTLE_S)
    for mesh, writes in zip(meshes, written, strict=True):
        mesh.await_indexed(writes[-1].id)
    return written


class _Mesh:
    """One organisation's nodes in one cell, and their floor. The first node writes."""

    def __init__(self, stack: ExitStack, name: str, program: Sequence[str], capacity: int) -> None:
        folder = Path(stack.enter_context(TemporaryDirectory(prefix="hive-bench-")))
        names = [f"{name}-{number}" for number in range(NODE_COUNT)]
        self.nodes = [Member(org="", name=node, region="", home=folder / node) for node in names]
        self._name = name
        self._writer, *self._receivers = self.nodes
        self._floor = stack.enter_context(closing(WriteFloor(folder / "floor", capacity)))
        self._federation = Federation(folder, self.nodes)
        stack.callback(self._federation.stop)
        self._start(program)

    def _start(self, program: Sequence[str]) -> None:
        writer = self._writer
        first, *addresses = free_addresses(NODE_COUNT)
        init_home(program, writer.home, "--listen", first)
        writer.start(program)
        writer.await_ready(PATIENCE_S)
        for receiver, address in zip(self._receivers, addresses, strict=True):
            invite = writer.call("invite", name=receiver.name, writer=True)["invite"]
            run(program, receiver.home, "join", invite, "--listen", address)
            receiver.start(program)
        for receiver in self._receivers:
            receiver.await_ready(PATIENCE_S)
        self._federation.wait(is_connected, self.nodes, "to connect", PATIENCE_S, POLL_S)

    def figures(self, writes: Sequence[_Write], usage: Usage, idle: Usage) -> SteadyRun:
        cpu_ms = usage.above_ms(idle)
        idle_s = fmean(idle.cpu_s[node.name] for node in self.nodes)
        began_at_us = {write.id: write.began_at_us for write in writes}
        return SteadyRun(
            program=self._name,
            writer_cpu_ms=cpu_ms[self._writer.name] / len(writes),
            receiver_cpu_ms=fmean(cpu_ms[node.name] for node in self._receivers) / len(writes),
            floor_cpu_ms=1e3 * fmean(write.floor_cpu_s for write in writes),
            delay_p50_ms=median(delays_us(self._receivers, began_at_us)) / 1e3,
            idle_cpu_ms_per_s=1e3 * idle_s / idle.elapsed_s,
        )

    def write(self, texts: Sequence[str]) -> list[_Write]:
        """Writes at the steady rate, and returns when the next write would be due."""
        frames = [self._floor.frame(text) for text in texts]
        writes = []
        due_s = time.perf_counter()
        for text, frame in zip(texts, frames, strict=True):
            now_us = clocks.read().wall_us
            id = self._writer.call("remember", text=text, namespace=COMMONS)["id"]
            _sleep_until(due_s + FLOOR_OFFSET_S)
            writes.append(_Write(id, now_us, self._floor.receive_cpu_s(frame)))
            due_s += INTERVAL_S
            _sleep_until(due_s)
        return writes

    def await_indexed(self, last_id: str) -> None:
        def has_finished(node: Member) -> bool:
            return node.held(last_id) is not None and has_indexed(node)  # a log is stored in order

        self._federation.wait(has_finished, self.nodes, "to index the writes", PATIENCE_S, POLL_S)


def _sleep_until(at_s: float) -> None:
    time.sleep(max(0, at_s - time.perf_counter()))
