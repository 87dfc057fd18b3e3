"""Fixtures for the tests of hosts and projects."""

import json

import pytest

from cli.mcp import briefing
from hive.node.projects.projects import Projects
from hive.node.projects.repositories import repository_of
from tests.support.cli.shell import Laptop
from tests.support.hosts.repositories import repository
from tests.support.hosts.team import PAIR, WITH_DESK, Clone
from tests.support.node.server_world import serving


@pytest.fixture(autouse=True)
def user(tmp_path, monkeypatch):
    """An empty HOME. Hooks wait long, so that a busy machine fails no test."""
    (home := tmp_path / "user").mkdir()
    monkeypatch.setenv("HOME", str(home))
    for name in ("CLAUDE_CONFIG_DIR", "CLAUDE_PROJECT_DIR", "CODEX_HOME", "GEMINI_CLI_HOME"):
        monkeypatch.delenv(name, raising=False)
    for name in ("CLAUDECODE", "XDG_CONFIG_HOME", "XDG_CACHE_HOME"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setattr(briefing, "ANSWER_S", 120)
    monkeypatch.setattr(briefing, "START_S", 120)
    return home


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    with serving(tmp_path_factory.mktemp("served") / "home") as found:
        yield found


class Project(Laptop):
    """A repository with a namespace of its own on the shared node."""

    def __init__(self, served, folder):
        super().__init__(served.home)
        self.folder = repository(folder)
        self.client = served.operator
        found = self.client.call("project", repository=repository_of(str(folder)).as_argument())
        self.name = found["name"]
        self.namespace = found["namespace"]

    def remember(self, *texts, **fields):
        items = [{"text": text, **fields} for text in texts]
        return self.client.remember_many(items, namespace=self.namespace)

    def hook(self, prompt=None, **event):
        """The texts that the installed hook gives to the model."""
        name = "SessionStart" if prompt is None else "UserPromptSubmit"
        event = {"hook_event_name": name, "cwd": str(self.folder), "prompt": prompt} | event
        done = self.type("mcp", "hook", stdin=json.dumps(event))
        assert done.exit_code == 0, done.output
        output = json.loads(done.stdout or "{}")
        text = output.get("hookSpecificOutput", {}).get("additionalContext", "")
        return [json.loads(line)["text"] for line in text.splitlines()[1:]]


@pytest.fixture
def project(served, tmp_path):
    return Project(served, tmp_path / tmp_path.name.replace("_", "-").lower())


@pytest.fixture
def in_place(monkeypatch):
    """A first invite offers the project's private namespace, as in releases up to 0.9."""
    monkeypatch.setattr(Projects, "namespace_for_offer", lambda _, *parts: "/".join(parts))


@pytest.fixture
def team(in_world):
    """Runs `async def scenario(world, ann, bob)`; a fourth parameter adds ann's second machine."""

    def run(scenario):
        has_desk = scenario.__code__.co_argcount == 4
        nodes = ("acme-1", "bell-1", "acme-2")[: 2 + has_desk]

        async def with_clones(world):
            await scenario(world, *(Clone(world, node) for node in nodes))

        in_world(with_clones, names=WITH_DESK if has_desk else PAIR, is_governed=False)

    return run
