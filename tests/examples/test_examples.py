"""Every example runs, asserts what it claims, and leaves nothing behind."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.custody.key_stores import require

ROOT = Path(__file__).parents[2]
TOOLS = {"keys_in_hardware": ["softhsm2-util"]}
SLOW = (*TOOLS, "shared_tasks")
EXAMPLES = [
    pytest.param(path, marks=[pytest.mark.slow] if path.stem in SLOW else [])
    for path in sorted(ROOT.glob("examples/*.py"))
    if path.stem != "local_federation"  # the others import it
]


@pytest.mark.parametrize("example", EXAMPLES, ids=lambda path: path.stem)
def test_example_runs_and_cleans_up(example: Path, tmp_path: Path, pytestconfig) -> None:
    require(pytestconfig, *TOOLS.get(example.stem, ()))
    environment = {**os.environ, "TMPDIR": str(tmp_path)}
    done = subprocess.run(
        [sys.executable, "-W", "error", str(example)],
        cwd=tmp_path,
        env=environment,
        capture_output=True,
        text=True,
        timeout=300,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    assert done.stdout
    assert list(tmp_path.iterdir()) == []
