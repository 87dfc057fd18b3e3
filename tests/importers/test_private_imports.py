"""A file that goes to a project by default stays private until an import shares it."""

import subprocess
from pathlib import Path

import pytest
from click.testing import CliRunner

from cli.main import main
from hive import connect
from hive.importers.rows.history import History
from hive.node.projects.repositories import repository_of
from tests.compatibility.release import Federation
from tests.support.importers.spaces import run, write

pytestmark = pytest.mark.integration
SALARIES = "id,text\n1,Dora earns 61000\n2,Max earns 58000\n"


@pytest.fixture
def is_named():
    return False


@pytest.fixture(scope="module")
def opened(tmp_path_factory):
    """`hive mcp share` needs a running node."""
    with Federation(tmp_path_factory.mktemp("private"), {}) as nodes:
        home = nodes.home("home")
        run(home, "init", "--listen", "127.0.0.1:0")
        nodes.start("home")
        with connect(home) as client:
            yield home, client


class Project:
    """A new repository in the current folder."""

    def __init__(self, space):
        subprocess.check_call(["git", "init", "--quiet"])
        origin = f"https://git.example/{space.name}"
        subprocess.check_call(["git", "remote", "add", "origin", origin])
        write(".gitignore", "salaries.csv")
        write("salaries.csv", SALARIES)
        self.space = space
        self.private = run(space.home, "mcp", "share")["namespace"]
        self.shared = f"commons/{space.name}"

    def type(self, *words):
        done = CliRunner().invoke(main, [*words, "--home", str(self.space.home)])
        assert done.exit_code == 0, (done.output, done.exception)
        return " ".join(done.output.split())

    def share(self):
        return self.type("mcp", "share", "-n", self.shared, "--yes")

    def shared_texts(self):
        return sorted(x["text"] for x in self.space.client.memories(prefix=self.shared))


@pytest.fixture
def project(space):
    return Project(space)


def test_the_preview_names_the_file_that_stays_and_its_hint_shares_it(project):
    write("release.md", "Release on Fridays.")
    project.type("import", "release.md", "-n", project.private)
    project.type("import", "salaries.csv")
    client = project.space.client
    dora = next(x for x in client.memories(prefix=project.private) if "Dora" in x["text"])
    client.update(dora["id"], text="Dora earns 62000")
    said = project.share()
    assert "without a namespace: salaries.csv." in said
    assert f"`hive import PATH --namespace {project.shared}`" in said
    assert project.shared_texts() == ["Release on Fridays."]

    project.type("import", "salaries.csv", "--namespace", project.shared, "--dry-run")
    assert project.shared_texts() == ["Release on Fridays."]
    said = project.type("import", "salaries.csv", "--namespace", project.shared)
    assert "Shared 2 private memories" in said
    assert project.shared_texts() == ["Dora earns 62000", "Max earns 58000", "Release on Fridays."]
    project.type("mcp", "share", "--undo", "--yes")
    assert "salaries.csv" not in project.share()


def test_no_later_import_or_sharing_takes_it_along(project):
    project.share()
    project.type("import", "salaries.csv")
    project.type("import", "salaries.csv", "-n", project.private, "--sync")
    write("salaries.csv", f"{SALARIES}3,Eva earns 70000\n")
    write("release.md", "Release on Fridays.")
    project.type("import", ".", "-n", project.shared, "--sync")
    assert project.shared_texts() == ["Release on Fridays."]
    assert run(project.space.home, "import", "salaries.csv")["known"] == 2
    assert "salaries.csv" in project.share()
    assert project.shared_texts() == ["Release on Fridays."]


def test_an_import_into_a_shared_project_says_that_the_file_stays_private(project):
    project.share()
    said = project.type("import", "salaries.csv")
    assert f"stay private, in {project.private}" in said
    assert "--namespace" not in said, "following that advice would share the file"


def test_sharing_a_file_shares_only_that_file_and_nothing_that_was_deleted_from_it(project):
    write("other.md", "Another private file.")
    project.type("import", "other.md")
    project.type("import", "salaries.csv")
    project.share()
    project.space.client.remember("A private note.", namespace=project.private)
    write("salaries.csv", "id,text\n2,Max earns enough\n")
    assert "add `--sync`" in project.type("import", "salaries.csv", "-n", project.shared)
    assert project.shared_texts() == []
    project.type("import", "salaries.csv", "-n", project.shared, "--sync")
    assert project.shared_texts() == ["Max earns enough"]
    versions = project.space.client.call("authored", namespace=project.shared)["versions"]
    assert [version["text"] for version in versions] == ["Max earns enough"]


def interrupt(project, monkeypatch, *words):
    """Stops an import after its first write, with a history whose clock is an hour off."""

    def begin(history, *arguments, begin=History.begin):
        history._clock += 3_600_000
        return begin(history, *arguments)

    def finish(*_):
        raise KeyboardInterrupt

    with monkeypatch.context() as patch:
        patch.setattr(History, "begin", begin)
        patch.setattr(History, "finish", finish)
        CliRunner().invoke(main, [*words, "--home", str(project.space.home)])


@pytest.mark.parametrize(
    ("columns", "source"), [("text", ""), ("text", "payroll"), ("pay", "payroll")]
)
def test_an_interrupted_import_stays_private(project, monkeypatch, columns, source):
    rows = f'1,"Dore\u0301  earns\r\n61000 ",{source}\n2,Max earns 1,{source}\n'
    write("salaries.csv", f"id,{columns},source\n{rows}")
    interrupt(project, monkeypatch, "import", "salaries.csv")
    client = project.space.client
    stored = list(client.memories(prefix=project.private))
    assert len(stored) == 2
    client.update(stored[0]["id"], text="Somebody earns 2")
    write("release.md", "Release on Fridays.")
    project.type("import", "release.md", "-n", project.private)
    client.remember("Use tabs.", namespace=project.private, source="the style guide")
    assert (source or "salaries.csv") in project.share()
    assert project.shared_texts() == ["Release on Fridays.", "Use tabs."]


def test_the_entities_of_an_interrupted_import_stay_private(project, monkeypatch):
    client = project.space.client
    line = '{"type": "entity", "name": "Dora Layoff", "entityType": "plan", "observations": []}\n'
    write("graph.jsonl", line)
    interrupt(project, monkeypatch, "import", "graph.jsonl")

    def kinds_in(namespace):
        return {entry["kind"] for entry in client.log(namespace=namespace)["entries"]}

    assert kinds_in(project.private) == {"entity"}
    client.remember("Use tabs.", namespace=project.private)
    project.share()
    assert project.shared_texts() == ["Use tabs."]
    assert kinds_in(project.shared) == {"memory"}


@pytest.mark.parametrize("is_shared_first", [False, True])
def test_sharing_one_export_keeps_the_entities_of_another_private(project, is_shared_first):
    line = '{"type": "entity", "name": "%s", "entityType": "plan", "observations": []}\n'
    write("private.jsonl", line % "Dora Layoff")
    write("public.jsonl", line % "Release")
    if is_shared_first:
        project.share()
    project.type("import", "private.jsonl")
    project.share()
    project.type("import", "public.jsonl", "-n", project.shared)
    project.share()
    project.space.client.remember("Use tabs.", namespace=project.shared)
    entries = project.space.client.log(namespace=project.shared)["entries"]
    assert [entry["kind"] for entry in entries].count("entity") == 1


def test_a_dispute_from_an_interrupted_import_stays_private(project, monkeypatch):
    client = project.space.client
    id = client.remember("Dora has joined.", namespace=project.private)["id"]
    write("doubts.csv", f"subject,relation,object\nthe payroll,contradicts,{id}\n")
    interrupt(project, monkeypatch, "kg", "import", "doubts.csv")
    assert client.get(id)["disputed_by"]
    other = client.remember("Use tabs.", namespace=project.private)["id"]
    client.dispute(other, "we use spaces")
    project.share()
    assert project.shared_texts() == ["Dora has joined.", "Use tabs."]
    links = client.call("import_links", namespace=project.shared)["links"]
    assert [link["subject"] for link in links] == ["we use spaces"]


def test_the_preview_of_an_invite_names_the_offered_namespace_in_its_hint(project):
    project.type("import", "salaries.csv")
    repository = repository_of(str(Path.cwd())).as_argument()
    arguments = {"repository": repository, "dry_run": True, "joining": "home/offered.1"}
    warnings = project.space.client.call("project_bind", **arguments)["warnings"]
    assert "`hive import PATH --namespace home/offered.1`" in " ".join(warnings)


def test_an_export_that_returns_to_the_project_is_shared_with_it(project):
    project.type("import", "salaries.csv")
    line = '{"text": "Use tabs", "id": "", "namespace": "%s", "author_name": "", "org_name": ""}\n'
    Path("all.jsonl").write_text(line % project.private)
    project.type("import", "all.jsonl")
    project.share()
    assert project.shared_texts() == ["Use tabs"]
