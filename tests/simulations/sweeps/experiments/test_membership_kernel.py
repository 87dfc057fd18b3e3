from __future__ import annotations

from dataclasses import replace

import pytest

from simulations.peers.components.membership_trace import SettledConfig
from simulations.sweeps.experiments.membership_kernel import run_twin
from tests.simulations.kernels.helpers import STORM
from tests.support.cli import shell

# Compiling a kernel takes about a minute, so only the release tier does it. Every run of CI
# compares the kernel as plain Python with the real state machines.
pytestmark = pytest.mark.slow


@pytest.mark.release
def test_several_cells_have_one_history_by_machines_and_by_the_kernel() -> None:
    config = SettledConfig(peer_count=375, loss_ppm=20_000, crash_every=125, slow_every=100)
    report = run_twin(config, seed=1, seconds=20, is_beside_real=True)
    assert report.real_digest == report.digest
    assert report.is_equal
    assert report.suspected_count > 0


@pytest.mark.release
def test_the_command_compares_both_histories() -> None:
    line = "simulate kernel membership --peers 250 --seconds 20 --loss 0.02 --beside-real"
    assert ": equal" in shell.done(line).stdout


@pytest.mark.release
def test_one_and_two_processes_give_one_history_and_another_seed_gives_another() -> None:
    config = replace(STORM, peer_count=200)
    alone, shared = (run_twin(config, 3, 10, workers) for workers in (1, 2))
    assert alone.digest == shared.digest
    assert run_twin(config, 4, 10).digest != alone.digest
