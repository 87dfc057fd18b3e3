"""Script tests: a history as readable text, each command followed by `----` and its output.

A script is checked by `script(path, interpret)`; `pytest --rewrite` writes what came instead of
checking it: then read the diff.
"""

from __future__ import annotations

import fcntl
import gc
import os
import sys
from collections.abc import Callable
from functools import cache
from pathlib import Path

import pytest
from hypothesis import HealthCheck, settings
from hypothesis.internal.conjecture import providers

from hive.custody.file import create_keyring
from hive.trust.crypto.secrets_at_rest import RANDOM_PASSPHRASE
from simulations.benchmarks.fixtures.postgres import find_programs, temporary_server
from simulations.nodes.templates import shared_in
from tests.compatibility import release as releases
from tests.support.cpu_times import CpuTimes
from tests.support.forking import forking_python
from tests.support.postgres.postgres_world import sql
from tests.support.tiers import is_costly, is_release_test

pytest_plugins = [
    "tests.support.node.fixtures",
    "tests.support.node.remedy_commands",
    "tests.support.protocol.old_log",
]

# Every run draws the same examples, and none fails for being slow on a busy machine.
settings.register_profile(
    "seeded",
    derandomize=True,
    database=None,
    deadline=None,
    suppress_health_check=[HealthCheck.too_slow],
)
settings.load_profile("seeded")
# Hypothesis would also draw constants from the source of all imported modules, and has no setting
# against that. Parsing them takes seconds, and makes the examples depend on earlier tests.
providers.is_local_module_file = lambda path: False

Interpret = Callable[[str], str]
Script = Callable[[Path, Interpret], None]


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--require-tools", action="store_true", help="fail, not skip, without a key store's tools"
    )
    parser.addoption("--cpu-times", metavar="FILE", help="record the CPU time of each test")
    parser.addoption(
        "--rewrite", action="store_true", help="write the output of scripts instead of checking it"
    )


LONGEST_FILES = (
    "tests/server/dashboard/test_browser.py",
    "tests/client/adapters/test_adapters.py",
    "tests/simulations/nodes/life_cycle/test_clients.py",
    "tests/protocol/consensus/test_load.py",
    "tests/simulations/sweeps/test_mutants.py",
    "tests/docs/test_examples.py",
    "tests/deploy/test_install.py",
)
"""A file runs on one worker, so these start first instead of keeping one worker busy at the end."""


def pytest_configure(config):
    if path := config.getoption("--cpu-times"):
        config.pluginmanager.register(CpuTimes(path))
    gc.set_threshold(50_000)  # at the default of 700, collections take up to a sixth of the time


@pytest.hookimpl(tryfirst=True)  # before -m selects by the marks
def pytest_collection_modifyitems(items):
    for item in items:
        if is_costly(item.nodeid):
            item.add_marker(pytest.mark.integration)
        if is_release_test(item.nodeid):
            item.add_marker(pytest.mark.release)
    items.sort(key=lambda item: item.nodeid.partition("::")[0] not in LONGEST_FILES)


def pytest_collection_finish():
    gc.freeze()  # or every full collection walks all imported modules and collected tests


def _commands(text: str) -> list[tuple[str, str]]:
    """The comment and command lines of each step; what stood as output is dropped."""
    steps = []
    for block in text.strip().split("\n\n"):
        head = block.split("\n----")[0].strip()
        steps.append((head, next(line for line in head.splitlines() if not line.startswith("#"))))
    return steps


@pytest.fixture
def script(request: pytest.FixtureRequest) -> Script:
    """Runs a script file command by command and compares, or rewrites it."""

    def check(path: Path, interpret: Interpret) -> None:
        text = path.read_text(encoding="utf-8")
        blocks = [
            f"{head}\n----\n{interpret(command)}".rstrip() for head, command in _commands(text)
        ]
        came = "\n\n".join(blocks) + "\n"
        if request.config.getoption("--rewrite"):
            path.write_text(came, encoding="utf-8")
        assert came.splitlines() == path.read_text(encoding="utf-8").splitlines()

    return check


@pytest.fixture(scope="session")
def session_folder(tmp_path_factory):
    """A folder that all workers of this session share."""
    own = tmp_path_factory.getbasetemp()
    return own.parent if "PYTEST_XDIST_WORKER" in os.environ else own


@pytest.fixture(autouse=True)
def shared_templates(request, session_folder):
    """Each simulated federation is enrolled once for all workers, and all stages of `.ci/run`.

    A test that may patch hive stores no template. If it tests the simulator, it gets none either,
    because its planted defect may lie in the enrolment.
    """
    may_patch = "monkeypatch" in request.fixturenames
    tests_simulator = request.node.nodeid.startswith(
        ("tests/simulations/", "tests/cli/simulation/")
    )
    folder = Path(os.environ.get("TEST_TEMPLATES", session_folder))
    with shared_in(None if may_patch and tests_simulator else folder, is_read_only=may_patch):
        yield


@pytest.fixture(autouse=True)
def virtual_time(request):
    """Applies the mark of this name, unless the test starts nodes in other processes."""
    marks = {mark.name for mark in request.node.iter_markers()}
    needs_real_time = "real_time" in marks or "launcher" in request.fixturenames
    with pytest.MonkeyPatch.context() as patch:
        if "virtual_time" in marks and not needs_real_time:
            from tests.support.virtual_time import VirtualTime

            patch.setattr("tests.support.node.node_world.run_loop", VirtualTime().run)
        yield


@pytest.fixture(scope="session")
def build_of(session_folder):
    """Returns the `Build` of a commit. It needs git history, so mark the test as slow."""
    root = session_folder  # the workers share a checkout, and its bytecode

    @cache
    def build(commit):
        if not releases.has_history(commit):
            pytest.skip(f"commit {commit} is not in this copy's git history")
        with open(root / f"{commit}.lock", "w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if not (root / commit).exists():
                (root / commit).mkdir()
                releases.check_out(root / commit, commit)
        return releases.Build(root / commit)

    return build


@pytest.fixture
def any_release(monkeypatch):
    """Lets this process's clients drive a node of an earlier release, which they would refuse."""

    def head(verb, credentials):
        if not (credentials.token or credentials.agent):
            return {"verb": verb}  # the only form that the first release knows
        return {"operation": verb, "token": credentials.token, "as_agent": credentials.agent}

    monkeypatch.setattr("hive.client.requests._head", head)


@pytest.fixture
def release(build_of, request, any_release):
    """The oldest release as a `Build`. Parametrize it indirectly with a commit for another."""
    return build_of(getattr(request, "param", releases.PROTOCOL_4))


@pytest.fixture
def released_federation(release, tmp_path):
    """A `Federation` of acme and bell that the release founded just now; no node runs yet."""
    with releases.federation(release, tmp_path) as made:
        yield made


@pytest.fixture(scope="module", autouse=True)
def cheap_keyrings(request):
    """New keyrings use the lowest Argon2 cost, which saves 0.1 s each time one is opened.

    The custody tests, and keyrings made by child processes, keep the real cost.
    """
    with pytest.MonkeyPatch.context() as patch:
        if request.path.parent.name != "custody":
            assert create_keyring.__defaults__ == (None,)
            patch.setattr(create_keyring, "__defaults__", (RANDOM_PASSPHRASE,))
        yield


@pytest.fixture
def forked_nodes(monkeypatch):
    """Nodes that a command in this process starts with `--detach` come from the fork server."""
    monkeypatch.setattr(sys, "executable", forking_python())


@pytest.fixture(scope="session")
def postgres_server():
    """A real Postgres with pgvector, so mark the test as slow."""
    pytest.importorskip("psycopg")
    if find_programs() is None:
        pytest.skip(
            "no Postgres with pgvector is on PATH; `.ci/run tools slow` installs and uses it"
        )
    with temporary_server() as server:
        yield server


@pytest.fixture
def postgres_url(postgres_server):
    """The URL of a database without hive's schema."""
    sql(postgres_server.url(), "DROP SCHEMA IF EXISTS hive CASCADE")
    return postgres_server.url()


@pytest.fixture
def in_world():
    """Runs `async def scenario(world)` on four whole nodes in virtual time; also as a decorator.

    It takes the options of `run_world`.
    """
    from simulations.nodes.world import run_world

    return lambda scenario, seed=0, **options: run_world(seed, scenario, **options)
