"""Two real nodes, one of them flooded by the other's organisation, in short."""

from __future__ import annotations

import json
import os
import signal
from pathlib import Path

import pytest

from hive.client.client import connect
from hive.errors import StateError
from hive.node.home import initialise
from simulations.benchmarks.federation import flood
from simulations.benchmarks.fixtures.homes import running

pytestmark = pytest.mark.slow


@pytest.mark.release
def test_writes_are_timed_in_quiet_and_while_another_organisation_floods() -> None:
    report = flood.measure(writes_count=20, rounds_count=2, memories_count=200, phase_s=1)
    assert report.flooded_count > 0
    assert len(report.quiet_ms) == len(report.flood_ms) == 2
    assert 0 < report.quiet.p50 <= report.quiet.p99
    assert 0 < report.flood.p50 <= report.flood.p99
    service = report.service["hive"]
    assert min(service.overload.answered_at_2, service.private_flooded_ms) > 0
    is_met = report.ratio_p99 <= 2 and service.goal_met
    assert json.loads(json.dumps(report.as_dict()))["goal_met"] == is_met
    assert "p99 x" in report.text()


def test_where_a_system_binds_nobody_to_cores_all_are_shared(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    for name in ("sched_getaffinity", "sched_setaffinity"):
        monkeypatch.delattr(os, name)
    monkeypatch.setattr(os, "cpu_count", lambda: 4)
    halves = flood._halves()
    assert halves == ({0, 1}, {2, 3})
    with flood._kept_to(halves[1]):
        assert flood._halves() == halves


def test_a_flood_that_is_refused_is_no_flood(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(flood, "COMMONS", "no namespace/")
    home = tmp_path / "home"
    initialise(home, listen="127.0.0.1:0")
    cores = frozenset(os.sched_getaffinity(0))
    with running(home), connect(home) as client:
        flooding = flood._flooding(client, cores)
        with pytest.raises(StateError, match="the flood ended early"), flooding:
            """Each write is refused."""


def kill(pid: int) -> None:
    """Ends a process and waits for it, and leaves its end to be heard of by who started it."""
    os.kill(pid, signal.SIGKILL)
    os.waitid(os.P_PID, pid, os.WEXITED | os.WNOWAIT)


def test_a_node_that_did_not_start_or_ended_is_no_node_at_rest(tmp_path: Path) -> None:
    home = tmp_path / "home"
    with pytest.raises(StateError, match="did not start"), running(home):
        """Nothing is there."""
    initialise(home, listen="127.0.0.1:0")
    with pytest.raises(StateError, match="exited during the benchmark"), running(home) as pid:
        kill(pid)
