"""The project of a folder, and what the tools see in one."""

import json
import re
import shutil
import subprocess
from functools import partial
from itertools import count
from pathlib import Path

import pytest
import trio

from cli.mcp.projects import open_project
from hive.memory.projects import Project
from hive.node.projects.repositories import repository_of
from hive.server.mcp.catalogue import recorded
from hive.server.mcp.server import Toolbox, Workspace
from tests.support.hosts.repositories import repository


@pytest.fixture
def name_of(served):
    return lambda at: open_project(served.operator, repository_of(str(at))).name


@pytest.mark.parametrize(
    ("folder", "name"),
    [
        ("My Shop", "my-shop"),
        ("_Café (2).", "cafe-2"),
        ("commons", "commons"),
        ("conversations", "conversations"),
        ("日本語", "project-77710aed"),
        ("x" * 200, "x" * 48),
    ],
)
def test_any_folder_name_gives_a_valid_project(name_of, tmp_path, folder, name):
    assert re.fullmatch(name + "-[0-9a-f]{8}", name_of(repository(tmp_path / folder)))


@pytest.mark.skipif(not shutil.which("git"), reason="needs git")
def test_worktrees_and_subfolders_are_one_project(name_of, tmp_path, user):
    def git(*words):
        identity = "-c", "user.name=a", "-c", "user.email=a@example.org"
        subprocess.run(["git", *identity, *words], cwd=user, check=True, capture_output=True)

    git("init", ".")
    git("init", "Shop")
    git("-C", "Shop", "commit", "--allow-empty", "-m", "first")
    git("-C", "Shop", "worktree", "add", "../fix-17")
    (user / "fix-17/src").mkdir()
    (user / "downloads").mkdir()
    folders = ("fix-17/src", "Shop", "fix-17", "downloads")
    assert (shop := name_of(user / "Shop")).startswith("shop-")
    assert [name_of(user / folder) for folder in folders] == [shop, shop, shop, ""]


def test_namesakes_are_separate_and_a_moved_or_cloned_repository_is_the_same(name_of, tmp_path):
    first = repository(tmp_path / "a/api", "git@example.org:Acme/api.git")
    other = repository(tmp_path / "b/api", "https://example.org/bell/api")
    local, second_local = (repository(tmp_path / each / "API") for each in "cd")
    names = list(map(name_of, (first, other, local, second_local)))
    assert len(set(names)) == 4
    assert name_of(repository(tmp_path / "review", "https://example.org/acme/api")) == names[0]
    assert name_of(repository(tmp_path / "copy", "../a/api")) == names[0]
    assert name_of(other.rename(tmp_path / "renamed")) == names[1]
    assert name_of(local.rename(tmp_path / "elsewhere")) == names[2]
    for folder, origin in ((first, "https://example.org/corp/api"), (second_local, "")):
        shutil.rmtree(folder)
        assert name_of(repository(folder, origin)) not in names


def test_a_repository_that_gains_an_origin_keeps_its_project(name_of, tmp_path, served):
    folder = repository(tmp_path / "draft")
    assert (draft := name_of(folder)).startswith("draft-")
    url = "https://ann:hunter2@example.org/acme/final"
    (folder / ".git/config").write_text(f'[remote "origin"]\nurl = {url}')
    assert name_of(folder) == name_of(repository(tmp_path / "clone", url)) == draft
    stored = b"".join(x.read_bytes() for x in Path(served.home).rglob("*") if x.is_file())
    assert b"hunter2" not in stored
    assert bytes(folder) not in stored


def test_the_urls_of_one_repository_give_one_origin(tmp_path, user):
    (user / ".gitconfig").write_text('[url "git@example.org:"]\n  insteadOf = ex:\n')
    (user / ".ssh").mkdir()
    (user / ".ssh/config").write_text("Host work\n  HostName example.org\n")
    groups = [
        [
            "git@example.org:Acme/api.git",
            "ssh://git@ssh.example.org:2222/acme/api",
            "https://ann:p@ss@example.org:443/acme/api.git/?token=1",
            '"https://example.org/scm/acme/api" ; a comment',
            "ex:acme/api",
            "work:acme/api",
        ],
        ["git@ssh.dev.azure.com:v3/acme/web/api", "https://acme@dev.azure.com/acme/web/_git/api"],
        [f"{tmp_path}/api.git", f"file://{tmp_path}/api.git/"],
        ["https://example.com/acme/api"],
        ["https://example.org:8443/acme/api"],
        ["ann@example.org:api"],
        ["bob@example.org:api"],
    ]
    folders = (tmp_path / str(number) for number in count())
    found = [{repository_of(str(repository(next(folders), x))).origin for x in g} for g in groups]
    assert [len(each) for each in found] == [1] * len(groups)
    assert len(set().union(*found)) == len(groups)


def use(served, project, profile, tool, /, agent="me", **arguments):
    async def backend(_, name, given):
        return served.operator.call(name, agent=agent, **given), org

    async def find_project(_):
        return Project("home", project)

    org = served.operator.capabilities()["org_id"]
    box = Toolbox(backend, profile, None, lambda _: "", recorded(), Workspace(find_project, True))
    reply = trio.run(box.call, None, box.tools[f"memory_{tool}"], arguments)
    return reply.text if reply.is_error else json.loads(reply.text)


@pytest.mark.parametrize("profile", ["lean", "core"])
def test_tools_read_the_project_and_personal_memories_and_no_other_project(served, profile):
    shop, blog = (partial(use, served, f"{profile}-{name}", profile) for name in ("a", "ab"))
    assert shop("store", content="heron of the shop")["namespace"] == f"home/{profile}-a"
    personal = shop("store", content="heron of the user", namespace="personal", key="bird")
    other = blog("store", content="heron of the blog")
    served.operator.remember("heron in a chat", namespace=f"home/conversations/{profile}-a")
    served.operator.remember("heron in its chat", namespace=f"home/conversations/{profile}-ab")
    own = {"heron of the shop", "heron of the user", "heron in a chat"}
    for place in ({}, {"namespace": "home"}):
        assert {each["text"] for each in shop("recall", context="heron", **place)["hits"]} == own
        assert {each["text"] for each in shop("list", **place)["memories"]} == own
    assert not shop("recall", context="heron", namespace=other["namespace"])["hits"]
    assert shop("get", id=other["id"]).startswith("NotFound")
    assert blog("get", key="bird")["text"] == "heron of the user"
    shop("delete", id=personal["id"])


def test_claims_are_taken_listed_and_released_in_the_lean_profile(served):
    served.operator.agent_issue(name="rival")
    claim = partial(use, served, "claims", "lean", "claim")
    fence = claim(name="task-1", ttl_s=600, fence=None, action="")["fence"]
    assert "claimed by agent me" in claim(name="task-1", agent="rival")
    listed = claim(action="list", agent="rival")
    assert (listed["claims"], "through this node" in listed["note"]) == ([], True)
    assert [each["fence"] for each in claim(action="list")["claims"]] == [fence]
    assert "fence is needed" in claim(name="task-1", action="release")
    assert claim(name="task-1", action="renew", fence=str(fence))["fence"] == fence
    assert claim(name="task-1", action="release", fence=fence, ttl_s=5) == {"released": "task-1"}
    assert claim(name="task-1", agent="rival")["fence"] > fence


@pytest.mark.parametrize("config", ['[remote "origin"]\nurl = https://example.org/new/audit', ""])
def test_a_repository_stays_off_when_its_origin_changes(served, tmp_path, config):
    def is_off(folder, operation="project", **given):
        found = repository_of(str(folder))._asdict()
        return served.operator.call(operation, repository=found, **given)["is_off"]

    folder = repository(tmp_path / "audit", url := f"https://example.org/old/{tmp_path.name}")
    assert is_off(folder, "project_switch", is_off=True)
    (folder / ".git/config").write_text(config)
    assert is_off(folder)
    assert not is_off(repository(tmp_path / "other/audit", "https://example.org/other/audit"))
    assert not is_off(folder, "project_switch", is_off=False)
    assert not is_off(folder)
    assert is_off(repository(tmp_path / "second", url))
