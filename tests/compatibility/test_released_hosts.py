"""The hosts' entries and hooks, projects and captures of release 0.5 work without a new install.

`host_states.py` made the files.
"""

import pytest

from tests.compatibility import walkthrough
from tests.compatibility.host_states import (
    HOOK_FILES,
    HOSTS,
    MESSAGES,
    PERSONAL,
    PROJECTS,
    Person,
    placeholders,
)
from tests.compatibility.release import PROTOCOL_9, eventually, recorded, running, unpack

MADE = recorded(PROTOCOL_9, "hosts")


@pytest.fixture(scope="module")
def home_folder(tmp_path_factory):
    folder = tmp_path_factory.mktemp("hosts")
    unpack(PROTOCOL_9, "hosts", folder)
    Person(folder).replace_in_settings(placeholders(folder))
    with running(folder / "installed", PROTOCOL_9, "hosts"):
        yield folder


@pytest.fixture
def person(home_folder):
    """Puts the hosts' settings back after the test."""
    person = Person(home_folder)
    saved = {path: path.read_bytes() for path in person.folder.rglob("*") if path.is_file()}
    yield person
    for path, content in saved.items():
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content)


def projects_in(output):
    return [project for project, (_, text) in PROJECTS.items() if text in output]


@pytest.mark.parametrize("project", PROJECTS)
def test_each_project_keeps_its_own_memories(person, project):
    recalled = person.tool(project, "memory_recall", query="deploy the billing service")
    assert projects_in(recalled) == [project]


@pytest.mark.parametrize("host", HOOK_FILES)
def test_released_hooks_give_project_and_personal_memories(person, host):
    opening = eventually(lambda: person.hook(host, "bell/api", "SessionStart", source="startup"))
    assert (projects_in(opening), PERSONAL in opening) == (["bell/api"], True)
    prompt = "How do I deploy the billing service?"
    given = eventually(lambda: person.hook(host, "acme/api", "UserPromptSubmit", prompt=prompt))
    assert projects_in(given) == ["acme/api"]


def test_a_resumed_conversation_adds_only_its_new_message(person):
    assert person.memories() == MADE["memories"]
    person.capture("acme/api", [*MESSAGES, "Then shorten the timeout of that lock."])
    assert len(person.memories()) == len(MADE["memories"]) + 1


def test_a_new_install_replaces_the_released_hooks(person):
    hooks = person.folder / HOOK_FILES["codex"]
    count = hooks.read_text().count("mcp hook")
    assert set(MADE["install_keys"]) <= walkthrough.keys(person.install("codex"))
    assert (count, hooks.read_text().count("mcp hook")) == (3, 2)  # it no longer captures


def test_undo_removes_the_released_entries(person):
    def files_with_hive():
        files = [path for path in person.folder.rglob("*") if path.is_file()]
        return [path for path in files if str(person.home) in path.read_text()]

    settings = files_with_hive()
    assert len(settings) >= len(HOSTS)
    for host in HOSTS:
        person.install(host, "--undo")
    assert not set(settings) & set(files_with_hive())
