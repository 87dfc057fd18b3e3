"""Without a namespace, a new file goes to its repository's project, and a source stays."""

import shutil
import subprocess
from pathlib import Path

import pytest
from click.testing import CliRunner

from cli.main import main
from cli.mcp.projects import open_project
from hive.node.projects.repositories import repository_of
from tests.support.importers.spaces import run, write

pytestmark = pytest.mark.integration


@pytest.fixture
def is_named():
    return False


@pytest.fixture
def new_project(space):
    def new_project(folder):
        subprocess.check_call(["git", "init", "--quiet", folder])
        url = f"https://git.example/{space.name}/{folder}"
        subprocess.check_call(["git", "-C", folder, "remote", "add", "origin", url])
        return open_project(space.client, repository_of(folder))

    return new_project


@pytest.fixture
def note(space):
    """Writes a file with a text that no other test has, and returns the text."""

    def note(path, start=""):
        write(path, text := f"{start or Path(path).stem} is written down for {space.name}.")
        return text

    return note


def homes_of(space, text):
    return [x["namespace"] for x in space.client.memories(prefix="home") if x["text"] == text]


def test_each_file_goes_to_its_own_repository_whatever_the_working_directory(
    space, new_project, note, monkeypatch
):
    shop, blog = new_project("code/shop"), new_project("code/blog")
    texts = [note(f"code/{name}.md") for name in ("shop/deploy", "blog/style", "plain")]
    monkeypatch.chdir("code/blog")
    done = CliRunner().invoke(main, ["import", "..", "--home", str(space.home)])
    assert f"into home, {blog.namespace}, {shop.namespace}." in done.stdout
    homes = [homes_of(space, text) for text in texts]
    assert homes == [[shop.namespace], [blog.namespace], ["home"]]
    assert blog.hides(shop.namespace)
    again = run(space.home, "import", "../shop")
    assert (again["known"], again["namespaces"]) == (1, [shop.namespace])
    shutil.rmtree("../shop")
    assert run(space.home, "import", "..", "--sync")["removed"] == 1


def test_a_source_stays_in_the_home_through_an_edit_a_rename_and_a_move(space, new_project, note):
    project = new_project("shop")
    renamed = note("shop/first.md")
    note("shop/edited.md", "The gate closes at nine, as")
    run(space.home, "import", "shop", "-n", "home")
    Path("shop/first.md").rename("shop/second.md")
    new = note("shop/new.md")
    assert run(space.home, "import", "shop", "--sync")["imported"] == 1
    Path("shop").rename("moved")
    edited = note("moved/edited.md", "The gate closes at ten, as")
    assert run(space.home, "import", "moved", "--sync")["updated"] == 1
    homes = [homes_of(space, text) for text in (renamed, edited, new)]
    assert homes == [["home"], ["home"], [project.namespace]]


def test_a_source_stays_in_its_project_when_it_leaves_the_repository(space, new_project, note):
    project = new_project("shop")
    text = note("shop/docs/deploy.md")
    run(space.home, "import", "shop/docs")
    Path("shop/docs").rename("docs")
    assert run(space.home, "import", "docs")["imported"] == 0
    assert homes_of(space, text) == [project.namespace]


def test_an_equal_file_of_a_deleted_repository_does_not_decide(space, new_project, note):
    new_project("shop")
    blog = new_project("blog")
    text = note("shop/licence.md")
    note("blog/licence.md")
    run(space.home, "import", "shop")
    shutil.rmtree("shop")
    assert run(space.home, "import", "blog")["namespaces"] == [blog.namespace]
    assert blog.namespace in homes_of(space, text)


def test_an_export_returns_to_its_namespace(space, new_project, note):
    new_project("shop")
    text = note("a.md")
    space.load("a.md")
    run(space.home, "export", "-n", space.name, "-o", "shop/all.jsonl")
    assert run(space.home, "import", "shop/all.jsonl")["namespaces"] == [space.name]
    assert homes_of(space, text) == [space.name]


def test_what_was_erased_in_the_home_stays_out_of_a_project(space, new_project, note):
    project = new_project("shop")
    erased = note("shop/erased.md", "Ann Weller has diabetes, as")
    note("shop/subject.md", "Call Zorbina Quill, as")
    kept = note("shop/kept.md")
    space.client.forget([space.client.call("remember", text=erased)["id"]])
    space.client.call("subject_erase", term="Zorbina Quill")
    done = run(space.home, "import", "shop")
    assert (done["imported"], done["withheld"]) == (1, ["erased.md:1", "subject.md:1"])
    assert homes_of(space, kept) == [project.namespace]
    run(space.home, "import", "shop", "--again", "erased.md:1")
    assert run(space.home, "import", "shop", "--sync")["withheld"] == ["subject.md:1"]


def test_a_link_that_was_erased_in_the_home_stays_out_of_a_project(space, new_project):
    project = new_project("shop")
    write("a.csv", "subject,relation,object\nann,owes,bank")
    run(space.home, "kg", "import", "a.csv")
    links = space.client.call("kg_links", prefix="home")["links"]
    space.client.forget([link["id"] for link in links])
    write("shop/b.csv", "subject,relation,object\nann,owes,bank\nbob,runs,depot")
    done = run(space.home, "kg", "import", "shop/b.csv")
    assert (done["withheld"], done["namespaces"]) == (["b.csv:2"], [project.namespace])


def test_a_shared_project_gets_new_files_in_its_private_namespace(space, new_project, note):
    project = new_project("shop")
    repository = repository_of("shop").as_argument()
    space.client.call("project_bind", repository=repository, namespace=f"commons/{space.name}")
    text = note("shop/deploy.md")
    run(space.home, "import", "shop")
    assert homes_of(space, text) == [project.namespace]


def test_what_was_erased_in_a_project_stays_out_of_the_home_and_a_term_out_of_all(
    space, new_project, note
):
    shop = new_project("shop")
    new_project("blog")
    for folder in ("shop", "blog", "downloads"):
        erased = note(f"{folder}/erased.md", "Udo Kern rests at noon, as")
        note(f"{folder}/subject.md", "Yorick Plume ordered pumps, as")
        note(f"{folder}/kept.md")
    run(space.home, "import", "shop")
    memories = space.client.memories(prefix=shop.namespace)
    space.client.forget([memory["id"] for memory in memories if memory["text"] == erased])
    space.client.call("subject_erase", term="Yorick Plume")
    assert run(space.home, "import", "downloads")["withheld"] == ["erased.md:1", "subject.md:1"]
    assert run(space.home, "import", "blog")["withheld"] == ["subject.md:1"]
    assert space.load("downloads")["withheld"] == []

    grant = {"prefix": "home", "actions": ["remember"]}
    space.client.agent_issue(name="blind", capabilities=[grant])
    assert run(space.home, "import", "downloads", "-n", "home", "-a", "blind")["withheld"] == []


def test_the_erasures_of_several_projects_apply_to_one_file(space, new_project, note):
    texts = []
    for folder in ("shop", "blog", "wiki"):
        project = new_project(folder)
        texts.append(note(f"{folder}/a.md", f"The keeper of the {folder} rests at noon, as"))
        run(space.home, "import", folder)
        space.client.forget([x["id"] for x in space.client.memories(prefix=project.namespace)])
    write("all.md", "".join(f"Gate {n} is open.\n\nNote. {x}\n\n" for n, x in enumerate(texts)))
    assert run(space.home, "import", "all.md")["withheld"] == [f"all.md:{n}" for n in (3, 7, 11)]


def test_a_link_that_was_erased_in_a_project_stays_out_of_the_home(space, new_project):
    project = new_project("shop")
    write("shop/a.csv", "subject,relation,object\nudo,owes,bank")
    run(space.home, "kg", "import", "shop/a.csv")
    links = space.client.call("kg_links", prefix=project.namespace)["links"]
    space.client.forget([link["id"] for link in links])
    write("b.csv", "subject,relation,object\nudo,owes,bank\neva,runs,depot")
    assert run(space.home, "kg", "import", "b.csv")["withheld"] == ["b.csv:2"]
