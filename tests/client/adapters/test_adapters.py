"""The client distribution and its adapters, in the real frameworks and against real nodes.

The frameworks get an environment of their own, without the node. `checks/` runs there.
"""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from examples.local_federation import federation
from hive.testbed.loopback import free_addresses
from tests.compatibility.release import PROTOCOL_7, running, since, unpack
from tests.docs.docs_pages import blocks
from tests.support.custody.key_stores import require
from tests.support.forking import forking_hive
from tests.support.pool.processes import real_pool

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[3]
RELEASED_PROGRAM = ROOT / "tests/compatibility/adapter_items.py"
UV = (sys.executable, "-m", "uv", "--quiet")
NO_TELEMETRY = {
    "LANGSMITH_TRACING": "false",
    "OPENAI_AGENTS_DISABLE_TRACING": "1",
    "OTEL_SDK_DISABLED": "true",
}


def run(*command, cwd=None, **variables):
    env = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"}
    env |= NO_TELEMETRY | variables
    done = subprocess.run(command, cwd=cwd, env=env, capture_output=True, text=True, timeout=600)
    assert done.returncode == 0, done.stdout + done.stderr[-5_000:]
    return done.stdout


@pytest.fixture(scope="module")
def wheel(tmp_path_factory):
    """Built from the sdist, as a package index would serve it."""
    folder = tmp_path_factory.mktemp("wheel")
    options = ("--no-build-isolation", "--python", sys.executable, "--out-dir", folder)
    run(*UV, "build", *options, ROOT / "hive/client")
    (path,) = folder.glob("*-py3-none-any.whl")
    return path


def environment(folder, *requirements):
    run(*UV, "venv", "--python", sys.executable, folder)
    run(*UV, "pip", "install", "--python", folder, "--no-build", *requirements)
    return folder / "bin/python"


@pytest.fixture(scope="module")
def python(wheel, tmp_path_factory):
    pins = ROOT / ".ci/requirements-frameworks.txt"
    return environment(tmp_path_factory.mktemp("frameworks"), "-r", pins, wheel)


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    home = tmp_path_factory.mktemp("node") / "home"
    run(forking_hive(), "init", "--home", home, "--listen", "127.0.0.1:0")
    started = run(
        forking_hive(), "up", "--detach", "--home", home, "--http", "127.0.0.1:0", "--json"
    )
    yield home, json.loads(started)["http"]
    run(forking_hive(), "down", "--home", home)


@pytest.fixture(scope="module")
def home(node):
    return node[0]


@pytest.fixture(scope="module")
def http(node):
    home, url = node
    return {
        "HIVE_URL": url,
        "HIVE_TOKEN": run(forking_hive(), "token", "create", "--home", home).strip(),
    }


def test_the_client_alone_is_small_and_works_over_http(wheel, http, tmp_path):
    python = environment(tmp_path / "venv", wheel)
    installed = run(*UV[:-1], "pip", "freeze", "--python", python).splitlines()
    assert len(installed) <= 11
    assert not [line for line in installed if line.startswith("mcp")]
    (tmp_path / "config.toml").touch()
    program = """
import os, hive_client
with hive_client.connect(os.environ["HIVE_URL"], token=os.environ["HIVE_TOKEN"]) as hive:
    hive.remember("Gate three is shut", key="gate")
    print(hive.get(key="gate")["text"])
try:
    hive_client.connect(".")
except hive_client.TransportError as error:
    print(error.hint)
"""
    printed = run(python, "-c", program, cwd=tmp_path, **http)
    assert printed == "Gate three is shut\nstart it with `hive up`\n"


def test_the_client_resolves_beside_frameworks_that_pin_an_older_mcp(wheel, tmp_path):
    (tmp_path / "wanted.txt").write_text(f"{wheel}\ncrewai>=1.15\nlangchain-mcp-adapters>=0.3.2\n")
    resolved = run(*UV[:-1], "pip", "compile", "--python", sys.executable, tmp_path / "wanted.txt")
    assert "crewai==" in resolved


@pytest.mark.parametrize("name", ["langgraph", "openai", "adk", "anthropic"])
def test_an_adapter_keeps_its_contract(python, home, name, tmp_path):
    run(python, Path(__file__).with_name("checks") / f"{name}_checks.py", home, cwd=tmp_path)


def test_a_compaction_keeps_the_conversation_wherever_it_stops(python, home, tmp_path):
    run(python, Path(__file__).with_name("checks") / "compaction_checks.py", home, cwd=tmp_path)


@pytest.fixture(scope="module")
def pool(tmp_path_factory, pytestconfig):
    require(pytestconfig, "haproxy")
    with real_pool(tmp_path_factory.mktemp("pool")) as started:
        yield started


@pytest.mark.release
@pytest.mark.parametrize("name", ["langgraph", "openai", "adk", "anthropic"])
def test_an_adapter_keeps_its_contract_behind_a_load_balancer(python, pool, name, tmp_path):
    checks = Path(__file__).with_name("checks") / f"{name}_checks.py"
    run(python, checks, pool.url, cwd=tmp_path, HIVE_TOKEN=pool.hive("n1", "token create"))


def output_in_guide():
    [(_, shown)] = blocks(ROOT / "docs/agents/frameworks.md", "text")
    return shown


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        pytest.param("langgraph_store", output_in_guide(), id="langgraph_store"),
        ("openai_session", "told: Pump seven was replaced in May"),
        ("adk_memory", "-> Pump seven is new.\nBob: Which pump was replaced? -> I do not know."),
        ("anthropic_memory_tool", "1\tPump seven is new"),
    ],
)
def test_an_example_runs_in_its_framework(python, home, name, expected, tmp_path):
    assert expected in run(python, ROOT / f"examples/frameworks/{name}.py", home, cwd=tmp_path)


@pytest.mark.parametrize("commit", since(PROTOCOL_7))
def test_the_adapters_read_and_delete_the_items_of_a_release(python, commit, tmp_path):
    unpack(commit, "adapters", tmp_path)
    with running(tmp_path / "items", commit, "adapters"):
        run(python, RELEASED_PROGRAM, "items", "read", "delete", cwd=tmp_path)


@pytest.mark.parametrize("release", since(PROTOCOL_7), indirect=True)
def test_released_adapters_work_with_the_current_node(python, home, release):
    client = str(release.client_package())
    run(python, RELEASED_PROGRAM, home, "write", "read", "delete", PYTHONPATH=client)


@pytest.mark.parametrize("release", ["ac375b3a3"], indirect=True)
def test_earlier_events_keep_their_ids_and_obey_a_subject_erasure(python, home, release):
    checks = Path(__file__).with_name("checks") / "upgrade_checks.py"
    run(python, checks, home, "write", PYTHONPATH=str(release.client_package()))
    run(forking_hive(), "subject", "erase", "Dora Vogel", "--yes", "--home", home)
    run(python, checks, home, "check")


def test_adapters_on_two_nodes_lose_no_write_in_silence(python, tmp_path):
    one, two = tmp_path / "one", tmp_path / "two"
    first, second = free_addresses(2)
    try:
        run(
            forking_hive(),
            "init",
            "--home",
            one,
            "--org",
            "acme",
            "--listen",
            first,
            "--up",
        )
        invite = run(forking_hive(), "invite", "two", "--writer", "--home", one).strip()
        run(forking_hive(), "join", invite, "--home", two, "--listen", second, "--up")
        run(python, Path(__file__).with_name("checks") / "two_nodes_checks.py", one, two)
    finally:
        for home in (two, one):
            subprocess.run([forking_hive(), "down", "--home", home], capture_output=True)


@pytest.mark.release
def test_agents_of_two_organisations_share_a_finding(python, tmp_path):
    example = ROOT / "examples/frameworks/shared_finding.py"
    with federation("acme", "bell") as (acme, bell):
        printed = run(python, example, acme.home, bell.home, cwd=tmp_path)
    assert "acme reports: Seals of batch 41 crack" in printed
