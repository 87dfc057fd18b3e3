"""What `.ci/test` runs for its arguments. Stubs stand in for pytest and the linters."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]


@pytest.fixture
def ci_test(tmp_path):
    for folder in ".ci", "bin", "hive/wire", "tests/wire":
        (tmp_path / folder).mkdir(parents=True)
    (tmp_path / "tests/wire/test_codec.py").touch()
    for script in ".ci/test", ".ci/environment":
        shutil.copy(ROOT / script, tmp_path / script)
    for stub, command in {"bin/python": 'echo "$@"', ".ci/lint": "echo linted"}.items():
        (tmp_path / stub).write_text(f"#!/bin/sh\n{command}\n")
        (tmp_path / stub).chmod(0o755)

    def run(typed, folder="."):
        return subprocess.run(
            [tmp_path / ".ci/test", *(word.format(root=tmp_path) for word in typed.split())],
            cwd=tmp_path / folder,
            env={**os.environ, "VENV": str(tmp_path)},
            capture_output=True,
            text=True,
            check=False,
        )

    return run


@pytest.mark.parametrize(
    ("folder", "typed", "passed"),
    [
        (".", "-x tests/wire/ -n 4", "-x tests/wire -n 4"),
        (".", "{root}/tests/wire", "tests/wire"),
        ("hive", "tests/wire", "tests/wire"),
        ("tests", "wire -k wire", "tests/wire -k wire"),
        ("tests/wire", ".", "tests/wire"),
        ("tests/wire", "test_codec.py::test_a[b]", "tests/wire/test_codec.py::test_a[b]"),
    ],
)
def test_a_path_runs_only_its_tests(ci_test, folder, typed, passed):
    assert ci_test(typed, folder).stdout.endswith(f"not slow and not release {passed}\n")


@pytest.mark.parametrize("typed", ["tests/wrie", "-x tests/wrie", "wire", "hive/wire"])
def test_a_wrong_path_runs_nothing(ci_test, typed):
    done = ci_test(typed)
    assert (done.returncode, done.stdout) == (4, "")
    assert typed.split()[-1] in done.stderr


@pytest.mark.parametrize("typed", ["", "-m integration", "-k tests", "--ignore tests/wire"])
def test_without_a_path_the_linters_run_too(ci_test, typed):
    done = ci_test(typed)
    assert done.returncode == 0
    assert "linted" in done.stdout
