"""The rates that a writer and a receiver sustain. `replication` describes the method."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import asdict, dataclass
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

import trio

from hive.testbed.federation import Federation, enable_governance
from hive.testbed.member import Member

from ...engine.runs.statistics import percentile
from ..fixtures.agent_load import issue, say, serve_http
from ..fixtures.running_nodes import PATIENCE_S, POLL_S, CpuMeter, has_indexed, is_connected
from ..fixtures.single_writes import Write, in_process, offer, over_http

TRIAL_S: Final = 5
FIRST_SHARE: Final = 0.8
"""The share of a node's capacity in the trial that is offered."""
SECOND_SHARE: Final = 0.7
"""The share of a rate that is offered after it was not sustained."""
ACCEPTED_SHARE_MIN: Final = 0.99
DELAY_MS_MAX: Final = 1_000
INDEX_LAG_S_MAX: Final = 5
LAST_COUNT: Final = 8
"""A run has ended when the nodes have this many of its last writes."""
SAMPLE_COUNT: Final = 256
"""The newest commits whose times are read each second. A node remembers too few for a whole run."""
_HEADINGS: Final = "node      offered accepted   p50 ms   p99 ms  index lag s    cores"


@dataclass(frozen=True, slots=True, kw_only=True)
class Run:
    """One offered rate."""

    offered_per_s: int
    accepted_per_s: float
    delay_p50_ms: float
    delay_p99_ms: float
    index_lag_s: float
    """The writes that the search index lacked at the end, in seconds of the offered rate."""
    core_count: float
    """The node's CPU time divided by the elapsed time."""

    @property
    def is_sustained(self) -> bool:
        return (
            self.accepted_per_s >= ACCEPTED_SHARE_MIN * self.offered_per_s
            and self.delay_p99_ms <= DELAY_MS_MAX
            and self.index_lag_s <= INDEX_LAG_S_MAX
        )

    def text(self) -> str:
        return (
            f"{self.offered_per_s:8}{self.accepted_per_s:9.0f}{self.delay_p50_ms:9.0f}"
            f"{self.delay_p99_ms:9.0f}{self.index_lag_s:13.1f}{self.core_count:9.2f}"
            f"{'' if self.is_sustained else '  not sustained'}"
        )


@dataclass(frozen=True, slots=True)
class SustainedReport:
    """The result of `hive bench replication --set sustain_s=N`: the last run of each node."""

    sustain_s: int
    agent_count: int
    writer: Run
    receiver: Run

    @property
    def goal_met(self) -> bool:
        """Whether both rates were sustained."""
        return self.writer.is_sustained and self.receiver.is_sustained

    def as_dict(self) -> dict[str, object]:
        """Plain values for `--json`."""
        return {**asdict(self), "goal_met": self.goal_met}

    def text(self) -> str:
        """The report as a table."""
        title = f"Single writes a second by {self.agent_count:,} agents, for {self.sustain_s} s"
        rows = f"writer   {self.writer.text()}", f"receiver {self.receiver.text()}"
        return "\n".join((title, _HEADINGS, *rows))


def measure_sustained(
    texts: Iterator[str], sustain_s: int, agent_count: int, writer_rate: int, receiver_rate: int
) -> SustainedReport:
    """A rate of 0 is found by a trial."""
    with TemporaryDirectory(prefix="hive-bench-") as folder:
        federation = Federation(Path(folder), orgs=("writer", "receiver"))
        try:
            federation.found()
            writer, receiver = federation.enrol_first_nodes()
            serve_http(writer)
            federation.start(federation.members)
            federation.wait(is_connected, federation.members, "to connect", PATIENCE_S, POLL_S)
            enable_governance(federation, PATIENCE_S)
            agents = list(issue(writer, agent_count))

            async def measure_writer() -> Run:
                async with over_http(agents, texts) as write:
                    await offer(write, count=agent_count)  # a first write costs more
                    for member in federation:
                        member.call("recall", text="opens the indexes")
                    return await _Load(federation, writer, write).sustain(writer_rate, sustain_s)

            async def measure_receiver() -> Run:
                async with in_process(writer, agents, texts) as write:
                    load = _Load(federation, receiver, write, is_receiver=True)
                    await load.await_writable()
                    return await load.sustain(receiver_rate, sustain_s)

            written = trio.run(measure_writer)
            writer.terminate()
            writer.stop(PATIENCE_S)
            return SustainedReport(sustain_s, agent_count, written, trio.run(measure_receiver))
        finally:
            federation.stop()


class _Load:
    """The writes with which one node is measured."""

    def __init__(
        self, federation: Federation, node: Member, write: Write, *, is_receiver: bool = False
    ) -> None:
        self._federation = federation
        self._node = node
        self._write = write
        self._is_receiver = is_receiver

    async def await_writable(self) -> None:
        """Waits until a restarted writer has the receiver's connection and its freshness."""
        for _ in range(int(PATIENCE_S / POLL_S)):
            if id := await self._write():
                await self._settle(id)
                return
            await trio.sleep(POLL_S)
        raise self._node.failure("got no write from the restarted writer")

    async def sustain(self, rate: int, seconds: int) -> Run:
        rate = rate or max(1, int(FIRST_SHARE * await self._capacity(min(TRIAL_S, seconds))))
        run = await self._run(rate, seconds)
        if run.is_sustained:
            return run
        return await self._run(max(1, int(SECOND_SHARE * rate)), seconds)

    async def _capacity(self, seconds: int) -> float:
        """The lower of the rate that was accepted and the rate that one core could take."""
        await self._settle()
        meter = CpuMeter([self._node])
        accepted = await offer(self._write, seconds=seconds)
        elapsed_s = meter.read().elapsed_s
        await self._settle(*list(accepted)[-LAST_COUNT:])
        return len(accepted) / max(elapsed_s, meter.read().cpu_s[self._node.name])

    async def _run(self, rate: int, seconds: int) -> Run:
        await self._settle()
        committed_us: dict[str, int] = {}
        meter = CpuMeter([self._node])
        async with trio.open_nursery() as nursery:
            if self._is_receiver:
                nursery.start_soon(self._sample_commits, committed_us)
            accepted = await offer(self._write, rate=rate, seconds=seconds)
            usage = meter.read()
            nursery.cancel_scope.cancel()
        status = await trio.to_thread.run_sync(self._node.call, "status")
        if not accepted:
            raise self._node.failure("got no write")
        await self._settle(*list(accepted)[-LAST_COUNT:])
        if self._is_receiver:
            committed_us |= await self._newest_commits()  # those of a receiver that fell behind
            ended_us = {id: at_us for id, at_us in committed_us.items() if id in accepted}
        else:
            ended_us = {id: write.answered_us for id, write in accepted.items()}
        delays_us = [at_us - accepted[id].due_us for id, at_us in ended_us.items()]
        run = Run(
            offered_per_s=rate,
            accepted_per_s=len(accepted) / seconds,
            delay_p50_ms=percentile(delays_us, 50) / 1e3,
            delay_p99_ms=percentile(delays_us, 99) / 1e3,
            index_lag_s=(status["store"]["last_row"] - status["recall"]["row"]) / rate,
            core_count=usage.cpu_s[self._node.name] / usage.elapsed_s,
        )
        say(f"{self._node.org:9}{run.text()}")
        return run

    async def _sample_commits(self, committed_us: dict[str, int]) -> None:
        while True:
            await trio.sleep(1)
            committed_us |= await self._newest_commits()

    async def _newest_commits(self) -> dict[str, int]:
        call = partial(self._node.call, "arrivals", count=SAMPLE_COUNT)
        return dict((await trio.to_thread.run_sync(call))["arrivals"])

    async def _settle(self, *ids: str) -> None:
        """Waits until the running processes have these writes, and have indexed all they have."""
        members = [member for member in self._federation if member.process]
        missing = {member.name: list(ids) for member in members}

        def is_settled(member: Member) -> bool:
            left = missing[member.name]
            while left and member.held(left[-1]):
                left.pop()
            return not left and has_indexed(member)

        wait = partial(self._federation.wait, is_settled, members, "to settle", PATIENCE_S, POLL_S)
        await trio.to_thread.run_sync(wait)
