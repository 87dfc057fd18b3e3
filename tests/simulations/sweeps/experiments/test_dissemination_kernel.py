from __future__ import annotations

from pathlib import Path

import pytest
from click.testing import CliRunner

from cli.main import main
from simulations.engine.runs.rows import read
from simulations.peers.components.overlay import OverlayConfig
from simulations.sweeps.experiments.dissemination_kernel import run_trees_twin
from simulations.sweeps.report.document import report_of

# Compiling a kernel takes about a minute, so only the release tier does it. Every run of CI
# compares the kernel as plain Python with the real state machines.
pytestmark = pytest.mark.slow


@pytest.mark.release
def test_a_large_overlay_has_one_history_by_machines_and_by_the_kernel() -> None:
    config = OverlayConfig(peer_count=300, warm_count=3, delta_count=5, loss_ppm=10_000)
    report = run_trees_twin(config, seed=1, is_beside_real=True)
    assert report.real_digest == report.digest
    assert report.is_equal
    assert report.missed_count == 0
    assert run_trees_twin(config, seed=2).digest != report.digest


@pytest.mark.release
def test_the_command_says_both_histories_and_its_row_is_one_of_the_report(tmp_path: Path) -> None:
    rows = str(tmp_path / "kernel.jsonl")
    words = ["simulate", "kernel", "dissemination", "--peers", "12", "--deltas", "2"]
    done = CliRunner().invoke(main, [*words, "--beside-real", "--rows", rows])
    assert done.exit_code == 0, done.output
    assert "(goal 0.1)" in done.stdout
    assert ": equal" in done.stdout
    made = report_of(read(tmp_path))
    assert "Dissemination kernel" not in [section.title for section in made.empty]
    assert "| equal |" in made.markdown
