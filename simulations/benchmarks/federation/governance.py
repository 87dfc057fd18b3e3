"""The governance log: commit latency beside etcd, in round trips, and after the leader's death.

Three voters run as processes on loopback with real disks. etcd is measured if it is on PATH. Round
trips are counted in the simulator, because on loopback they are lost in processing time.

The simulation has five voters and a round trip of 100 ms, and the median of 9 commits counts. On
loopback, 200 commits alternate between the two leaders, and etcd is called through its JSON
gateway. Unlike etcd, hive signs and verifies each entry in an extra round, and the leader's fsync
precedes the followers'. The leader is killed five times.

A policy's activation is timed from the last owner's approval to `active`, as the median of 7. Then
400 writes under a policy alternate with 400 without. The policy has regions, retention and one
Cedar rule, whose decision is cached.
"""

from __future__ import annotations

import os
import shutil
import signal
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack, suppress
from dataclasses import asdict, dataclass
from functools import partial
from pathlib import Path
from statistics import median
from typing import Any, Final

from hive.client.client import connect
from hive.custody.file import FileKeyring
from hive.custody.passphrase import from_unlock_file
from hive.errors import ConfigError, StateError
from hive.federation.governance_files import CharterFile
from hive.node import clocks

from ...peers.governance.latency import round_trips
from ...sweeps import scenario, trial
from ..fixtures.etcd import etcd_put
from ..fixtures.homes import found_homes, running
from . import policy

ORGS: Final = ("acme", "bell", "corp")
ROUND_TRIPS_GOAL: Final = 2.2
FAILOVER_GOAL_MS: Final = 2_000
PATIENCE_S: Final = 90


@dataclass(frozen=True, slots=True)
class GovernanceReport:
    """Medians, except for the list of failovers."""

    commit_ms: float
    etcd_commit_ms: float | None
    leader_round_trips: float
    follower_round_trips: float
    failover_ms: list[float]
    activation_ms: float
    policy_write_ratio: float

    @property
    def goal_met(self) -> bool:
        """Whether every figure is within its goal."""
        is_short = self.follower_round_trips <= ROUND_TRIPS_GOAL
        is_quick = self.activation_ms <= policy.ACTIVATION_GOAL_MS
        is_cheap = self.policy_write_ratio <= policy.WRITE_RATIO_GOAL
        return is_short and is_quick and is_cheap and max(self.failover_ms) <= FAILOVER_GOAL_MS

    def as_dict(self) -> dict[str, object]:
        """Plain values."""
        return {**asdict(self), "goal_met": self.goal_met}

    def text(self) -> str:
        """The figures beside their goals."""
        etcd_ms, baseline = self.etcd_commit_ms, "etcd is not on PATH"
        if etcd_ms:
            baseline = f"etcd {etcd_ms:.1f} ms, ratio {self.commit_ms / etcd_ms:.1f}"
        trips = f"{self.leader_round_trips:.2f} at the leader, {self.follower_round_trips:.2f}"
        failovers = ", ".join(f"{each:,.0f}" for each in self.failover_ms)
        return (
            f"certified commit   {self.commit_ms:.1f} ms   {baseline}\n"
            f"round trips        {trips} at a follower   goal {ROUND_TRIPS_GOAL}\n"
            f"after SIGKILL      {failovers} ms   goal {FAILOVER_GOAL_MS:,}\n"
            f"policy activation  {self.activation_ms:.0f} ms   goal {policy.ACTIVATION_GOAL_MS:,}\n"
            f"write with policy  {self.policy_write_ratio:.2f} times one without"
            f"   goal {policy.WRITE_RATIO_GOAL}"
        )


class Voters:
    """Three node processes with an enabled log, which run until `stack` closes."""

    def __init__(self, folder: Path, stack: ExitStack) -> None:
        self.folder = folder
        self._lives = {org: stack.enter_context(ExitStack()) for org in ORGS}
        self._pids: dict[str, int] = {}
        found_homes(folder, ORGS)
        for org in ORGS:
            self._start(org)
        self.call(ORGS[0], "governance_apply", charter=_eventually(self._charter))

    def _start(self, org: str) -> None:
        self._pids[org] = self._lives[org].enter_context(running(self.folder / org))

    def call(self, org: str, operation: str, **arguments: Any) -> dict[str, Any]:
        """One operation on a node."""
        with connect(self.folder / org, opens_store=False) as client:
            return client.call(operation, **arguments)

    def _charter(self) -> str | None:
        try:
            draft = self.call(ORGS[0], "governance_draft", action="enable", voters=ORGS)
        except ConfigError:
            return None  # the nodes have not met yet
        keys = self.folder / f"{ORGS[0]}-founder"
        passphrase = from_unlock_file(keys)
        assert passphrase is not None
        file, now_ms = CharterFile.read(draft["charter"].encode()), clocks.read().wall_us // 1_000
        signed = file.signed_by(FileKeyring(keys, passphrase, clocks.entropy), now_ms)
        return (signed or file).to_text().decode()

    def leader(self) -> str:
        """Waits until all voters are linked and one leads."""

        def find() -> str | None:
            seen = {org: self.call(org, "governance_status") for org in ORGS}
            links = [voter["connected"] for each in seen.values() for voter in each["voters"]]
            leaders = (org for org in ORGS if seen[org]["role"] == "leader")
            return next(leaders, None) if sum(links) == len(ORGS) ** 2 else None

        return _eventually(find)

    def failover_ms(self) -> float:
        """Kills the leader, times the next commit, and starts it again."""
        leader = self.leader()
        probe = partial(self.call, next(org for org in ORGS if org != leader), "governance_probe")
        probe()
        os.kill(self._pids[leader], signal.SIGKILL)
        elapsed_ms = _timed_ms(probe)
        with suppress(StateError):  # `running` reports the death that we caused
            self._lives[leader].close()
        self._start(leader)
        return elapsed_ms


def measure(commit_count: int = 200, failover_count: int = 5) -> GovernanceReport:
    """Alternates commits to hive and etcd, so that both see the same load."""
    with tempfile.TemporaryDirectory(prefix="hive-bench-") as name, ExitStack() as stack:
        folder, etcd = Path(name), shutil.which("etcd")
        voters = Voters(folder, stack)
        with (
            connect(folder / voters.leader(), opens_store=False) as client,
            ExitStack() as baseline,
        ):
            commits: list[Callable[[], object]] = [partial(client.call, "governance_probe")]
            commits += [baseline.enter_context(etcd_put(etcd, folder))] if etcd else []
            rounds = [[_rested_ms(each) for each in commits] for _ in range(commit_count)]
        failovers = [voters.failover_ms() for _ in range(failover_count)]
        voters.leader()
        owners = [stack.enter_context(connect(folder / org, opens_store=False)) for org in ORGS]
        governed = policy.activation_ms(owners), policy.write_ratio(owners[0], 2 * commit_count)
    medians = [median(column) for column in zip(*rounds, strict=True)]
    return GovernanceReport(
        medians[0], medians[1] if etcd else None, *_round_trips(), failovers, *governed
    )


def _round_trips() -> tuple[float, float]:
    world = scenario.WorldConfig(nodes=5, regions=("eu",), clusters=1, zones=1, root_holders=2)
    case = trial.case_of(scenario.Scenario(name="latency", world=world), 0)
    leader, follower = round_trips(trial.Trial(case).world)
    return leader, follower


def _rested_ms(work: Callable[[], object]) -> float:
    time.sleep(0.02)  # lets the other system's followers finish
    return _timed_ms(work)


def _timed_ms(work: Callable[[], object]) -> float:
    began_us = clocks.read().monotonic_us
    work()
    return (clocks.read().monotonic_us - began_us) / 1_000


def _eventually[T](attempt: Callable[[], T | None]) -> T:
    for _ in range(PATIENCE_S * 5):
        if (result := attempt()) is not None:
            return result
        time.sleep(0.2)
    raise StateError(f"the voters were not ready after {PATIENCE_S} s")
