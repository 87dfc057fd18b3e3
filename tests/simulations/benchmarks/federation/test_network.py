"""Runs every part of the network benchmark at a small size, and checks its table of figures."""

from __future__ import annotations

import json

import pytest
from click.testing import CliRunner

from cli.main import main
from simulations.benchmarks.federation import network
from simulations.benchmarks.federation.network import Figure
from simulations.peers.components.membership import CellWorldConfig
from simulations.peers.components.membership_figures import measure_detection

pytestmark = pytest.mark.slow

PARTS = ("lookups", "datagrams", "membership", "dissemination", "reconciliation")
TIMED = ("a CPU second", "of bare", "a side with its scan")
"""The rows that measure CPU time, which is unreliable on a machine shared with other tests."""


@pytest.mark.release
def test_every_figure_has_a_goal_and_those_in_virtual_time_meet_it() -> None:
    done = CliRunner().invoke(main, ["bench", "network", "--set", "quick=1", "--json"])
    report = json.loads(done.stdout)
    rows = report["figures"]
    assert [part for part in PARTS if any(row["part"].startswith(part) for row in rows)] == [*PARTS]
    assert len({row["name"] for row in rows}) == len(rows) >= 40
    assert report["missed"] == [row["name"] for row in rows if not row["goal_met"]]
    assert done.exit_code == (0 if report["goal_met"] else 1)
    assert [row for row in rows if not row["goal_met"] and not row["name"].endswith(TIMED)] == []
    assert all(row["value"] > 0 for row in rows if row["name"].endswith(TIMED))


def test_a_missed_goal_says_so_in_its_row() -> None:
    least = Figure("part", "share", 0.2, "x", "anchor", 0.3, is_at_least=True)
    most = Figure("part", "bytes", 301.0, "B/s", "anchor", 300.0)
    for row in (least, most):
        assert not row.goal_met
        assert "MISSED" in row.text()
    assert "MISSED" not in Figure("part", "bytes", 300.0, "B/s", "anchor", 300.0).text()


def test_deaths_that_nobody_notices_miss_a_goal(monkeypatch: pytest.MonkeyPatch) -> None:
    """Without any detection the measured times are 0, which would otherwise meet every goal."""
    deaf = measure_detection(CellWorldConfig(member_count=8, loss_ppm=990_000), 1, 10**7, b"deaf")
    assert (deaf.p50_ms, deaf.unaware_count) == (0, 7)
    for name in ("cell_detection", "ring_detection"):
        monkeypatch.setattr(
            f"simulations.peers.components.membership_figures.{name}", lambda *_: deaf
        )
    sizes = {**network.QUICK, "members": 8, "fault_s": 1}
    missed = [row.name for row in network._membership(sizes, 1) if not row.goal_met]
    assert missed == ["deaths that a member did not notice", "deaths not noticed in the ring"]
