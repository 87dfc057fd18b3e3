"""`hive demo` passes after a user's installation, outside the checkout.

pip resolves the dependencies from their declared bounds, not from the pins, so these tests also
fail when a dependency is undeclared or its newest allowed version does not work.
"""

import os
import re
import shutil
import subprocess
import sys
import tomllib
import zipfile
from contextlib import ExitStack
from pathlib import Path

import pytest
import trio
from mcp import Client, StdioServerParameters

from tests.docs.docs_pages import Shell, Step, retried

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[2]
UV = (sys.executable, "-m", "uv", "--no-python-downloads")
PACKAGES = {"hive": "hive", "cli": "hive/cli", "simulations": "hive/simulations"}
NOT_SHIPPED = ("simulations/results/", "hive/client/pyproject")


def completed(*command, cwd=None):
    env = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"}
    done = subprocess.run(command, cwd=cwd, env=env, capture_output=True, text=True, timeout=900)
    assert done.returncode == 0, done.stdout + done.stderr
    return done


def run(*command, cwd=None):
    return completed(*command, cwd=cwd).stdout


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
        if not f"{folder}/{name}".startswith(NOT_SHIPPED)
    }
    with zipfile.ZipFile(wheel) as archive:
        assert {name for name in archive.namelist() if ".dist-info/" not in name} == expected


def test_demo_passes_from_a_wheel_and_keeps_a_working_federation(install, wheel, tmp_path):
    hive, kept = install(wheel), tmp_path / "kept"
    told = completed(hive, "demo", "--keep", kept, cwd=tmp_path).stderr
    homes = list(kept.glob("*-[12]"))
    with ExitStack() as stack:
        for home in homes:
            stack.callback(run, hive, "down", "--home", home)
        assert len(homes) == 6
        *suggested, recall = re.findall(r"(?m)^  (hive .*)", told)
        shell = Shell(tmp_path, str(hive.parent))
        for command in suggested:
            shell.output(retried(Step(command)))
        hits = shell.output(retried(Step(recall, "...\nPump seven was replaced in May\n...")))
        assert "Pump seven" in hits
        assert "weak match" not in hits


@pytest.mark.release
def test_the_demo_and_the_mcp_server_work_from_a_git_url(repository, tmp_path, monkeypatch):
    for name in ("UV_TOOL_DIR", "UV_TOOL_BIN_DIR", "HIVE_HOME"):
        monkeypatch.setenv(name, str(tmp_path / name))
    # pip has compiled hnswlib for the test above, so uv need not do it again.
    run(sys.executable, "-m", "pip", "wheel", "--no-deps", "--wheel-dir", tmp_path, "hnswlib<0.9")
    monkeypatch.setenv("UV_FIND_LINKS", str(tmp_path))
    run(*UV, "tool", "install", "--python", sys.executable, f"git+{repository.as_uri()}")
    hive = tmp_path / "UV_TOOL_BIN_DIR/hive"
    run(hive, "demo", cwd=tmp_path)
    env = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"}
    server = StdioServerParameters(command=str(hive), args=["mcp"], env=env, cwd=tmp_path)

    async def use():
        async with Client(server) as client:
            await client.call_tool("memory_store", {"content": "Pump seven is new"})
            return await client.call_tool("memory_recall", {"context": "pump"})

    try:
        assert "Pump seven" in str(trio.run(use))
        assert "Pump seven" in run(hive, "recall", "pump", cwd=tmp_path)
    finally:
        subprocess.run([hive, "down"], env=env, capture_output=True, timeout=60)


@pytest.mark.release
@pytest.mark.parametrize(
    "platform", ["x86_64-manylinux_2_28", "aarch64-manylinux_2_28", "aarch64-apple-darwin"]
)
def test_every_dependency_but_hnswlib_has_a_wheel(platform, tmp_path):
    """Installers take the newest allowed versions, so those must have the wheels."""
    declared = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["dependencies"]
    wanted = tmp_path / "requirements.in"
    wanted.write_text("\n".join(each for each in declared if not each.startswith("hnswlib")))
    python = (ROOT / ".python-version").read_text().strip()
    target = ("--python-platform", platform, "--python-version", python)
    resolve = (*UV, "pip", "compile", wanted, "--no-header", "--no-annotate", *target)
    with_wheels = run(*resolve, "--only-binary", ":all:", cwd=tmp_path)
    assert "wordllama==" in with_wheels
    assert with_wheels == run(*resolve, cwd=tmp_path)
