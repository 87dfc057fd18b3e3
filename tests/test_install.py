"""`hive demo` passes after a user's installation, outside the checkout.

pip resolves the dependencies from their declared bounds, not from the pins, so these tests also
fail when a dependency is undeclared or its newest allowed version does not work.
"""

import os
import shutil
import subprocess
import sys
import zipfile
from contextlib import ExitStack
from pathlib import Path

import pytest

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[1]
PACKAGES = {"hive": "hive", "cli": "hive/cli", "simulations": "hive/simulations"}


def run(*command, cwd=None):
    env = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"}
    done = subprocess.run(command, cwd=cwd, env=env, capture_output=True, text=True, timeout=900)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.fixture(scope="module")
def repository(tmp_path_factory):
    """A new git repository with the working tree's source, uncommitted changes included."""
    folder = tmp_path_factory.mktemp("repository")
    for name in PACKAGES:
        shutil.copytree(ROOT / name, folder / name, ignore=shutil.ignore_patterns("__pycache__"))
    for name in ("pyproject.toml", "README.md", "LICENSE", ".gitignore"):
        shutil.copy(ROOT / name, folder)
    git = ("git", "-c", "user.name=test", "-c", "user.email=test@example.org")
    for line in ("init", "add .", "commit --no-gpg-sign --message source"):
        run(*git, *line.split(), cwd=folder)
    return folder


@pytest.fixture(scope="module")
def wheel(repository, tmp_path_factory):
    folder = tmp_path_factory.mktemp("wheel")
    run(sys.executable, "-m", "pip", "wheel", "--no-deps", "--wheel-dir", folder, repository)
    (path,) = folder.glob("*.whl")
    return path


@pytest.fixture(scope="module")
def install(tmp_path_factory):
    """Installs hive from a source in place of the previous one, and returns its command."""
    venv = tmp_path_factory.mktemp("venv")
    run(sys.executable, "-m", "venv", "--without-pip", venv)
    # The pinned pip resolves the dependencies three times as fast as Python 3.11's own.
    pip = (sys.executable, "-m", "pip", "--python", venv / "bin/python")

    def install_from(source):
        run(*pip, "uninstall", "--yes", "hive")
        assert not (venv / "bin/hive").exists()
        run(*pip, "install", "--no-compile", source)
        return venv / "bin/hive"

    return install_from


def test_wheel_holds_every_source_and_data_file(repository, wheel):
    expected = {
        f"{installed}/{name}"
        for folder, installed in PACKAGES.items()
        for name in run("git", "ls-files", cwd=repository / folder).splitlines()
        if not f"{folder}/{name}".startswith(("simulations/results/", "hive/client/pyproject"))
    }
    with zipfile.ZipFile(wheel) as archive:
        assert {name for name in archive.namelist() if ".dist-info/" not in name} == expected


def test_demo_passes_from_a_wheel_and_keeps_a_working_federation(install, wheel, tmp_path):
    hive, kept = install(wheel), tmp_path / "kept"
    run(hive, "demo", "--keep", kept, cwd=tmp_path)
    homes = list(kept.glob("*-[12]"))
    with ExitStack() as stack:
        for home in homes:
            stack.callback(run, hive, "down", "--home", home)
        assert len(homes) == 6
        hits = run(hive, "recall", "temporary directory", "--home", kept / "corp-1", cwd=tmp_path)
        assert "temporary" in hits.lower()


def test_hive_works_from_a_git_url(install, repository, tmp_path):
    hive, home = install(f"git+{repository.as_uri()}"), ("--home", tmp_path / "home")
    run(hive, "init", *home, cwd=tmp_path)
    run(hive, "remember", "Pump seven is new", *home, cwd=tmp_path)
    assert "Pump seven" in run(hive, "recall", "pump", *home, cwd=tmp_path)
