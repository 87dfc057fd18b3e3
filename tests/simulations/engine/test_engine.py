"""A seed gives the same history whatever the hash seed and the number of workers."""

import json
import os
import subprocess
import sys

import pytest

pytestmark = pytest.mark.slow


def run_module(line, hash_seed, **options):
    command = [sys.executable, "-m", *line.split()]
    env = {**os.environ, "PYTHONHASHSEED": str(hash_seed)}
    return subprocess.run(command, env=env, capture_output=True, text=True, **options)


def test_engine_history_depends_only_on_the_seed():
    def digest(seed, hash_seed):
        line = f"hive.simulations.engine.calibration 2000 30 {seed}"
        return run_module(line, hash_seed, check=True).stdout

    assert digest(1, hash_seed=0) == digest(1, hash_seed=1) != digest(2, hash_seed=0)


@pytest.mark.release
def test_sweep_histories_depend_only_on_the_seeds(tmp_path):
    def digests(workers):
        line = "hive.cli simulate sweep correctness --seeds 0:2 --twice-every 0"
        done = run_module(f"{line} --workers {workers} --rows {workers}", workers, cwd=tmp_path)
        rows = [json.loads(row) for row in (tmp_path / str(workers)).read_text().splitlines()]
        assert (done.returncode, len(rows)) == (0, 2), done.stdout + done.stderr
        return {row["seed"]: row["digest"] for row in rows}

    assert digests(workers=1) == digests(workers=2)
