"""Codex, Gemini CLI and opencode, headless against a scripted model, after `hive mcp install`."""

import json
import os
import shutil
import subprocess
import sys

import pytest

from tests.cli.mcp.headless import OTHER, PROMPT, RELEVANT, RULE
from tests.cli.mcp.scripted_model import ANSWER

pytestmark = pytest.mark.slow

HOSTS = ("codex", "gemini", "opencode")
# The process namespace ends the node and everything else that the hosts leave running.
ISOLATED = ["unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]
ISOLATED += ["--map-root-user"] if os.getuid() else []


@pytest.fixture(scope="module")
def seen(tmp_path_factory, pytestconfig):
    missing = [each for each in (*HOSTS, "git", "ip", "unshare") if not shutil.which(each)]
    if missing or subprocess.run([*ISOLATED, "true"], capture_output=True).returncode:
        stop = pytest.fail if pytestconfig.getoption("--require-tools") else pytest.skip
        stop(f"needs {', '.join(missing) or 'network namespaces'}; see .ci/run")
    command = [*ISOLATED, sys.executable, "-m", "tests.cli.mcp.headless", *HOSTS]
    environment = {"HOME": str(tmp_path_factory.mktemp("user")), "PATH": os.environ["PATH"]}
    done = subprocess.run(
        command,
        cwd=pytestconfig.rootpath,
        env=environment,
        capture_output=True,
        text=True,
        timeout=1_200,
    )
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


@pytest.mark.parametrize("host", HOSTS)
def test_the_model_gets_the_tools_and_the_memories_of_both_hooks_once(seen, host):
    request = next(each for each in seen["requests"][host] if each.get("tools"))
    assert all(f"memory_{x}" in json.dumps(request["tools"]) for x in ("store", "recall", "claim"))
    assert [json.dumps(request).count(each) for each in (RULE, RELEVANT, OTHER)] == [1, 1, 0]


def test_each_host_stores_as_its_own_agent_in_the_project(seen):
    namespace = seen["stored"][0]["namespace"]
    assert namespace.startswith("home/my-shop-")
    assert sorted((x["author_name"], x["namespace"], x["text"]) for x in seen["stored"]) == [
        (host, namespace, f"The checkout key of {host} is in the safe") for host in HOSTS
    ]


def test_a_second_host_recalls_what_the_others_stored(seen):
    result = json.dumps(seen["requests"]["recall"][-1]["input"][-1])
    assert all(f"The checkout key of {host}" in result for host in HOSTS)


@pytest.mark.parametrize("host", ["codex", "gemini"])
def test_a_finished_conversation_is_captured_without_tool_output_or_hook_text(seen, host):
    own = [each for each in seen["captured"] if each["author_name"] == host]
    assert sorted(each["text"] for each in own) == [ANSWER, PROMPT]
    project = seen["stored"][0]["namespace"].removeprefix("home/")
    assert {message["namespace"] for message in own} == {f"home/conversations/{project}"}
