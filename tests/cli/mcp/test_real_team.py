"""Two people with Codex and Gemini CLI, each in a network namespace, share a project and stop."""

import json
import os
import shutil
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest

from hive import connect
from tests.cli.mcp.headless import HIVE
from tests.support.hosts.people import eventually, texts_on_disk
from tests.support.network.network_hosts import network, place, why_impossible

pytestmark = [pytest.mark.slow, pytest.mark.release]

SHIP, RELEASE = "Deploy to staging with make ship", "Deploy to staging with make release"
ROOT = Path(__file__).parents[3]
REDIS = "The checkout test needs Redis running"


class Machine:
    def __init__(self, folder, namespace, host, origin):
        self.name, self.folder, self.host = folder.name, folder, host
        (clone := folder / f"clone-of-{self.name}").mkdir(parents=True)
        environment = {"HOME": str(folder), "PATH": os.environ["PATH"], "USER": self.name}
        self.options = {"env": environment, "cwd": clone, "stdin": subprocess.DEVNULL, "text": True}
        self.inside = ["ip", "netns", "exec", namespace]
        self.run("git", "init", "-q")
        self.run("git", "remote", "add", "origin", origin)

    def run(self, *words, check=True):
        command = [*self.inside, *words]
        done = subprocess.run(command, capture_output=True, timeout=900, **self.options)
        assert not (check and done.returncode), done.stderr
        return done.stdout

    def use_host(self, *words):
        script = Path(__file__).with_name("one_conversation.py")
        return self.run("env", f"PYTHONPATH={ROOT}", sys.executable, script, self.host, *words)

    def talk(self, prompt, tool, **arguments):
        """Everything that the model received, without JSON's escapes."""
        return self.use_host(f"memory_{tool}", json.dumps(arguments), prompt).replace("\\", "")

    def call(self, operation, **arguments):
        with connect(self.folder / ".hive") as client:
            return client.call(operation, **arguments)

    def has(self, text, field="id"):
        def found():
            memories = self.call("list", count=100)["memories"]
            return next((x.get(field) for x in memories if x["text"] == text), None)

        return eventually(found)


@pytest.fixture
def machines(tmp_path, pytestconfig):
    if missing := [each for each in ("codex", "gemini", "git") if not shutil.which(each)]:
        stop = pytest.fail if pytestconfig.getoption("--require-tools") else pytest.skip
        stop(f"needs {', '.join(missing)}; see .ci/run")
    if reason := why_impossible():
        pytest.skip(reason)
    with network([place(0, "eu"), place(1, "eu")], "team") as link, ExitStack() as stack:
        first, second = map(link.namespace, link.places)
        ann = Machine(tmp_path / "ann", first, "codex", "git@example.org:acme/shop.git")
        bob = Machine(tmp_path / "bob", second, "gemini", "https://example.org/acme/shop")
        for each in (ann, bob):
            stack.callback(each.run, *HIVE, "down", check=False)
        yield ann, bob


def test_two_people_install_work_share_correct_each_other_and_stop(machines):
    ann, bob = machines
    for each, text in ((ann, SHIP), (bob, REDIS)):
        each.use_host()
        each.talk(prompt := f"The first prompt of {each.name}", "store", content=text)
        each.has(prompt)
        each.call("remember", text=f"A habit of {each.name}")
        each.call("remember", text=f"Another project of {each.name}", namespace="home/blog")

    invite = ann.run(*HIVE, "mcp", "share", "bob", "--yes").strip()
    command = [*bob.inside, *HIVE, "mcp", "share", invite, "--yes"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, **bob.options) as accepting:
        try:
            fingerprint = accepting.stdout.readline().strip()
            ann.run(*HIVE, "org", "approve", "bob", "--fingerprint", fingerprint)
            assert "shop is shared with ann" in accepting.communicate(timeout=600)[0]
        finally:
            accepting.kill()

    reason = "The target is now called release"
    seen = bob.talk("The second prompt of bob", "dispute", id=bob.has(SHIP), because=reason)
    assert f'{SHIP}","author":"codex","person":"ann"' in seen
    ann.has(REDIS), ann.has(SHIP, "disputed_by")
    seen = ann.talk("The second prompt of ann", "update", id=ann.has(SHIP), content=RELEASE)
    assert f'{REDIS}","author":"gemini","org":"bob"' in seen
    assert reason in seen
    ann.talk("Check his note", "dispute", id=ann.has(REDIS), because="It now uses a fake")
    shared = bob.has(RELEASE, "namespace")
    bob.has(REDIS, "disputed_by")

    ann.run(*HIVE, "mcp", "share", "--undo")
    seen = ann.talk("Go on alone", "store", content="A later note of ann")
    assert (RELEASE in seen, REDIS in seen) == (True, False)
    for each, other in ((ann, bob), (bob, ann)):
        kinds = ["The first prompt", "The second prompt", "A habit", "Another project"]
        private = [f"{kind} of {each.name}" for kind in kinds + ["A later note"] * (each is ann)]
        assert all(map(each.has, private))
        each.call("remember", text=(last := f"The last write of {each.name}"), namespace=shared)
        other.has(last)
        assert texts_on_disk(each.folder / ".hive", private) == private
        assert texts_on_disk(other.folder, [*private, last]) == [last]
