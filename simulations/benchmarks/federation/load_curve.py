"""Offered rate against delay, copies and CPU time. `replication` describes the method."""

from __future__ import annotations

import itertools
import time
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from statistics import fmean
from tempfile import TemporaryDirectory
from typing import Final, NamedTuple

from hive.errors import ConfigError, Refused
from hive.node import clocks
from hive.node.reporting.metrics import ARRIVAL_COUNT_MAX
from hive.testbed.federation import COMMONS, Federation, enable_governance
from hive.testbed.member import Member

from ...engine.runs.statistics import percentile
from ..fixtures.agent_load import BATCH_COUNT, say
from ..fixtures.running_nodes import (
    PATIENCE_S,
    POLL_S,
    CpuMeter,
    delays_us,
    has_indexed,
    idle_usage,
    is_connected,
)
from .load_report import CurveReport, Point, Series

SETTLE_S: Final = 3
"""One anchoring interval, so that a step pays for its own anchors."""


class _Written(NamedTuple):
    answered_at_us: dict[str, int]
    """For each accepted write, by its id."""
    refused_count: int
    elapsed_s: float


def measure_curve(
    texts: Iterator[str], org_count: int, rates: Sequence[int], step_s: int
) -> CurveReport:
    if max(rates) * step_s > ARRIVAL_COUNT_MAX:
        raise ConfigError(
            f"a step may have at most {ARRIVAL_COUNT_MAX:,} writes, whose arrival a node remembers",
            hint="lower rate_max or step_s",
        )
    series = []
    with _running(org_count) as federation:
        load = _Load(federation, texts)
        for by_new_agents in (False, True):
            points = []
            for rate in rates:
                points.append(load.offer(rate, step_s, by_new_agents=by_new_agents))
                say(points[-1].text())
                if not points[-1].is_sustained:
                    break
            series.append(Series(by_new_agents, points))
    return CurveReport(2 * org_count, step_s, series)


@contextmanager
def _running(org_count: int) -> Iterator[Federation]:
    """Two nodes for each organisation, with governance."""
    with TemporaryDirectory(prefix="hive-bench-") as folder:
        orgs = tuple(f"org{number}" for number in range(org_count))
        federation = Federation(Path(folder), orgs=orgs)
        try:
            federation.found()
            _start(federation.enrol_first_nodes())
            _start(federation.enrol_second_nodes())
            federation.wait(is_connected, federation.members, "to connect", PATIENCE_S, POLL_S)
            enable_governance(federation, PATIENCE_S)
            yield federation
        finally:
            federation.stop()


def _start(members: Sequence[Member]) -> None:
    for member in members:
        member.start()
    for member in members:
        member.await_ready(PATIENCE_S)


class _Load:
    """Each organisation's first node writes, and its second only receives."""

    def __init__(self, federation: Federation, texts: Iterator[str]) -> None:
        self._federation = federation
        self._writers = federation.writers
        self._receivers = [member for member in federation if member not in self._writers]
        self._texts = texts
        self._names = (f"agent-{number}" for number in itertools.count())
        self._idle = idle_usage(federation.members, POLL_S)  # only for the warm-up
        self.offer(2 * len(self._writers), 2, by_new_agents=True)  # nodes load code on first use
        self._idle = idle_usage(federation.members, SETTLE_S)

    def offer(self, rate: int, step_s: int, *, by_new_agents: bool) -> Point:
        """Writes for `step_s`, and waits until every node has stored and indexed it all."""
        count = max(1, rate * step_s // len(self._writers))
        agents = [
            self._issue(writer, count) if by_new_agents else self._issue(writer, 1) * count
            for writer in self._writers
        ]
        counts_before = {member.name: _counts(member) for member in self._federation}
        meter = CpuMeter(self._federation.members)

        written = self._write(agents, rate, step_s)
        accepted_count = len(written.answered_at_us)
        self._settle(counts_before, accepted_count)

        cpu_ms = meter.read().above_ms(self._idle)
        counts = Counter[str]()
        for member in self._federation:
            counts += _counts(member) - counts_before[member.name]
        delivery_us = delays_us(self._federation.members, written.answered_at_us)
        return Point(
            offered_per_s=rate,
            accepted_per_s=accepted_count / max(written.elapsed_s, step_s),
            refused_count=written.refused_count,
            delay_p50_ms=percentile(delivery_us, 50) / 1e3,
            delay_p99_ms=percentile(delivery_us, 99) / 1e3,
            copies=1 + counts["duplicates"] / counts["received"],
            writer_cpu_ms=fmean(cpu_ms[node.name] for node in self._writers) / accepted_count,
            receiver_cpu_ms=fmean(cpu_ms[node.name] for node in self._receivers) / accepted_count,
            death_count=counts["deaths"],
        )

    def _issue(self, writer: Member, count: int) -> list[str]:
        names = list(itertools.islice(self._names, count))
        for first in range(0, count, BATCH_COUNT):
            items = [{"name": name} for name in names[first : first + BATCH_COUNT]]
            writer.call("agent_issue_many", items=items)
        return names

    def _write(self, agents: Sequence[Sequence[str]], rate: int, step_s: int) -> _Written:
        """One client for each writer. A client that falls behind still stops after `step_s`."""
        texts = list(itertools.islice(self._texts, sum(map(len, agents))))
        answered_at_us: dict[str, int] = {}
        refusals: list[Refused] = []
        began_s = time.perf_counter()

        def run_client(position: int) -> None:
            with self._writers[position].connection() as client:
                for turn, agent in enumerate(agents[position]):
                    number = turn * len(agents) + position
                    time.sleep(max(0, began_s + number / rate - time.perf_counter()))
                    try:
                        memory = client.remember(texts[number], namespace=COMMONS, agent=agent)
                    except Refused as refusal:
                        refusals.append(refusal)
                    else:
                        answered_at_us[memory["id"]] = clocks.read().wall_us
                    if time.perf_counter() > began_s + step_s:
                        return

        with ThreadPoolExecutor(len(agents)) as pool:
            list(pool.map(run_client, range(len(agents))))
        if not answered_at_us:
            raise refusals[0]
        return _Written(answered_at_us, len(refusals), time.perf_counter() - began_s)

    def _settle(self, counts_before: Mapping[str, Counter[str]], write_count: int) -> None:
        def has_stored(member: Member) -> bool:
            counts = _counts(member) - counts_before[member.name]
            return counts["written"] + counts["received"] >= write_count

        time.sleep(SETTLE_S)
        members = self._federation.members
        self._federation.wait(has_stored, members, "to store the writes", PATIENCE_S, POLL_S)
        self._federation.wait(has_indexed, members, "to index the writes", PATIENCE_S, 2 * POLL_S)


def _counts(member: Member) -> Counter[str]:
    metrics = member.call("metrics")
    return Counter(
        written=metrics.get("deltas_admitted_own", 0),
        received=metrics.get("deltas_admitted_peers", 0),
        duplicates=metrics["refused_by_reason"]["duplicate"],
        deaths=metrics.get("members_dead", 0),
    )
