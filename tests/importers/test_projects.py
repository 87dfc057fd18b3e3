"""All namespaces of a project use one import record."""

import subprocess
from pathlib import Path
from types import SimpleNamespace

import pytest

from hive import connect
from hive.errors import StateError
from hive.importers.earlier import Marks
from hive.importers.files import read
from hive.importers.writing import Importer
from tests.compatibility.release import Federation
from tests.support.importers.spaces import run, write

pytestmark = pytest.mark.integration


@pytest.fixture(scope="module")
def opened(tmp_path_factory):
    """`hive mcp share` needs a running node."""
    with Federation(tmp_path_factory.mktemp("projects"), {}) as nodes:
        home = nodes.home("home")
        run(home, "init", "--listen", "127.0.0.1:0")
        nodes.start("home")
        with connect(home) as client:
            yield home, client


@pytest.fixture
def private(space):
    """The namespace of a new repository in the current folder."""
    subprocess.check_call(["git", "init", "--quiet"])
    subprocess.check_call(["git", "remote", "add", "origin", f"https://git.example/{space.name}"])
    return run(space.home, "mcp", "share")["namespace"]


def load(space, namespace, day, heading="Notes"):
    write("notes.md", f"# {heading}\n\nDeploy on {day}\n\nAnna owes money\n\nUse tabs")
    return run(space.home, "import", "notes.md", "-n", namespace)


def passages(space, namespace):
    memories = space.client.memories(prefix=namespace)
    return sorted(memory["text"].rpartition("\n")[2] for memory in memories)


def share(space, *options):
    return run(space.home, "mcp", "share", *options, "--yes")["namespace"]


@pytest.mark.parametrize(("named", "below"), [("private", ""), ("shared", "/docs")])
def test_the_record_follows_a_start_a_stop_and_a_resumption(space, private, named, below):
    shared = f"commons/{space.name}"
    namespace = {"private": private, "shared": shared}[named] + below
    load(space, private + below, "Monday")
    space.client.forget_matching(prefix=private, contains="Anna")
    steps = {"Tuesday": ["-n", shared], "Wednesday": ["--undo"], "Thursday": ["-n", shared]}
    for day, options in steps.items():
        present = share(space, *options)
        assert run(space.home, "import", "notes.md", "-n", namespace)["imported"] == 0, day
        done = load(space, namespace, day, heading=f"{day}'s notes")
        assert (done["imported"], done["updated"], done["forgotten"]) == (2, 2, 1), day
        assert ("warnings" in done) == (present + below != namespace)
        assert passages(space, present) == [f"Deploy on {day}", "Use tabs"]
        assert "Deploy on Wednesday" not in passages(space, shared)


def test_records_that_began_separately_are_both_used(space, private):
    shared = f"commons/{space.name}"
    load(space, private, "Monday")
    space.client.forget_matching(prefix=private, contains="Anna")
    write("other.md", "Other")
    run(space.home, "import", "other.md", "-n", shared)
    share(space, "-n", shared)
    load(space, shared, "Tuesday")
    assert passages(space, shared) == ["Deploy on Tuesday", "Other", "Use tabs"]
    space.client.forget_matching(prefix=shared, contains="tabs")
    load(space, shared, "Friday", heading="Rules")
    assert passages(space, shared) == ["Deploy on Friday", "Other"]


def test_a_text_that_is_erased_after_sharing_stays_out_of_all_namespaces(space, private):
    shared = f"commons/{space.name}"
    load(space, private, "Monday")
    share(space, "-n", shared)
    memories = space.client.memories(prefix=shared)
    space.client.forget([memory["id"] for memory in memories if "Anna" in memory["text"]])
    for namespace in (private, shared):
        assert load(space, namespace, "Monday", heading=namespace)["forgotten"] == 1
    assert passages(space, shared) == ["Deploy on Monday", "Use tabs"]
    assert {memory["namespace"] for memory in space.client.memories(prefix=private)} == {shared}


def test_a_sync_follows_a_start_and_a_stop(space, private):
    def sync(namespace, day):
        write("a.csv", f"id,text\n1,Deploy on {day}\n2,Anna on {day}\n{day},Only {day}\n3,Tabs")
        run(space.home, "import", "a.csv", "-n", namespace, "--sync")

    sync(private, "Monday")
    space.client.forget_matching(prefix=private, contains="Anna")
    for day, options in {"Tuesday": ["-n", f"commons/{space.name}"], "Friday": ["--undo"]}.items():
        sync(present := share(space, *options), day)
        assert passages(space, present) == [f"Deploy on {day}", f"Only {day}", "Tabs"]


def test_a_sync_from_before_a_stop_follows_the_project_and_a_new_one_does_not(space, private):
    shared = share(space, "-n", f"commons/{space.name}")
    write("notes/a.md", "Old")
    run(space.home, "import", "notes", "--sync", "-n", shared)
    present = share(space, "--undo")
    Path("notes/a.md").unlink()  # so only the folder is from before the stop
    write("notes/b.md", "Secret")
    for _ in range(2):
        done = run(space.home, "import", "notes", "--sync", "--yes", "-n", shared)
        assert f"use --namespace {present}" in done["warnings"][0]
    assert (passages(space, shared), passages(space, present)) == (["Old"], ["Secret"])
    for text in ("Goodbye", "Goodbye\n\nThanks"):
        write("farewell.md", text)
        run(space.home, "import", "farewell.md", "--sync", "-n", shared)
    assert passages(space, shared) == ["Goodbye", "Old", "Thanks"]


def test_an_import_with_a_token_or_in_progress_is_refused_after_a_stop(space, private):
    def with_token(verb, **arguments):
        result = space.client.call(verb, **arguments)
        return {name: result[name] for name in result if not name.endswith("_namespaces")}

    def plan(text):
        write("a.md", text)
        documents = [read(Path("a.md"), "a.md")]
        return Importer(SimpleNamespace(call=with_token), Marks(None), documents, namespace=shared)

    shared = share(space, "-n", f"commons/{space.name}")
    plan("Old").run()
    running = plan("Old\n\nSecret")
    present = share(space, "--undo")
    for attempt in (running.run, lambda: plan("Old\n\nSecret")):
        with pytest.raises(StateError, match="no longer shared") as caught:
            attempt()
        assert caught.value.hint.endswith(f"--namespace {present}")
    assert passages(space, shared) == ["Old"]


def test_a_forget_names_a_copy_that_was_removed_before_the_project_was_shared(space, private):
    removed = space.client.call("remember", text="Ann has asthma.", namespace=private)["id"]
    space.client.update(removed, text="[removed]")
    shared = share(space, "-n", f"commons/{space.name}")
    id = space.client.call("remember", text="Ann has asthma.", namespace=shared)["id"]
    assert [copy["id"] for copy in space.client.call("forget", ids=[id])["copies"]] == [removed]


def test_a_source_filter_uses_only_the_history_that_the_caller_may_read(space, private):
    write("hr/a.md", "Use tabs")
    run(space.home, "import", "hr", "-n", private)
    shared = share(space, "-n", f"commons/{space.name}")
    name = space.name.partition("/")[2]
    space.client.agent_issue(name=name, capabilities=[{"prefix": shared, "actions": ["recall"]}])
    wanted = {"prefix": shared, "source": str(Path("hr").absolute())}
    assert len(space.client.list(**wanted)["memories"]) == 1
    with connect(space.home, agent=name) as reader:
        assert len(reader.list(prefix=shared)["memories"]) == 1
        assert reader.list(**wanted)["memories"] == []
