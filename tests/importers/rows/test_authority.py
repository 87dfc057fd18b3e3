"""An agent cannot use the import history to change what it may not change itself."""

import json
from pathlib import Path
from types import SimpleNamespace

import pytest

from hive import connect
from hive.importers.earlier.marks import Marks, key_of
from hive.importers.files import read
from hive.importers.model import Item
from hive.importers.rows.authority import Authority
from hive.importers.rows.history import History, Kind
from hive.importers.rows.planning import Action, Event
from hive.importers.writing import Importer
from hive.store.import_history import marks_file
from hive.store.import_log import ImportLogEntry, Stamp, entries_in
from tests.support.importers.spaces import Space, write
from tests.support.node.server_world import serving

pytestmark = pytest.mark.integration
SYNC = ("--sync", "--yes", "--source", "s")


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    with serving(tmp_path_factory.mktemp("authority") / "home") as served:
        yield served


@pytest.fixture
def space(served, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    return Space(Path(served.home), served.operator)


def agent_in(space, *rights):
    def call(verb, **arguments):
        with connect(space.home, agent=name) as client:
            return client.call(verb, **arguments)

    name = space.name.partition("/")[2]
    grant = {"prefix": space.name, "actions": ["recall", "remember", "link", *rights]}
    space.client.agent_issue(name=name, capabilities=[grant])
    return SimpleNamespace(call=call, name=name)


def history_of(agent):
    return History(agent, agent.call("destination"))


def claim(history, id):
    (source,) = history.sources
    history.note(source, "s", [Event(Action.STORED, "", "x", "x", "x", id)])
    history.save()


@pytest.mark.parametrize(("rights", "suffix"), [((), ""), (("supersede",), "-other")])
def test_a_sync_does_not_end_a_memory_that_an_agent_assigns_to_its_source(space, rights, suffix):
    space.load("a.csv", "id,text\n1,a", *SYNC)
    id = space.client.remember("kept", namespace=space.name + suffix)["id"]
    claim(history_of(agent_in(space, *rights)), id)
    assert space.load("a.csv", None, *SYNC)["removed"] == 0
    assert space.client.get(id)["text"] == "kept"


def test_the_right_to_supersede_gives_no_control_over_links(space):
    space.load_links("a.csv", ["a,r,b"], *SYNC)
    history = history_of(agent_in(space, "supersede"))
    (source,) = history.sources.values()
    history.declare(source._replace(kind=Kind.TEXTS))
    claim(history, space.client.link("a", "r", "kept", namespace=space.name)["id"])
    space.load_links("a.csv", None, *SYNC)
    assert space.objects() == ["b", "kept"]
    space.client.forget_matching(prefix=space.name, source="s", links=True)
    assert space.objects() == ["kept"]


def test_an_agent_cannot_write_the_manifest_of_another(space):
    space.load_earlier("a.md", "One.")
    space.client.remember("kept", namespace=space.name)
    with Marks(marks_file(space.home)) as marks:
        manifest = list(marks.hashed_manifests.values())[-1]
    manifest.keys.append(key_of(manifest.where, Item("kept")))
    agent = agent_in(space)
    history = history_of(agent)
    history.add_marks(f"% {json.dumps(manifest)}\n")
    history.save()
    space.load("b.md", "Two.", "-a", agent.name)
    space.load("a.md", None, "--sync")
    assert space.texts() == ["One.", "Two.", "kept"]


def test_what_was_erased_from_an_isolated_source_stays_out(space):
    write("a.csv", "id,text\n1,Orla")
    Importer(agent_in(space), Marks(None), [read(Path("a.csv"), "a.csv")]).run()
    space.client.forget([space.id("Orla")])
    assert space.load("a.csv")["forgotten"] == 1


def test_the_operator_continues_the_source_of_an_agent_that_may_edit(space):
    write("a.csv", "id,text\n1,old")
    document = read(Path("a.csv"), "s")
    document.named_location = "source:s"
    Importer(agent_in(space, "supersede"), Marks(None), [document]).run()
    space.load("a.csv", "id,text\n1,new", *SYNC)
    assert space.texts() == ["new"]


def test_entries_count_until_their_agent_loses_the_right():
    stamps = [Stamp("job", 1), Stamp("job", 2, ("supersede",)), Stamp("job", 3)]
    authority = Authority("other", stamps)
    authority.declare(Stamp(), "s", has_links=False)
    assert [authority.may_change(stamp, "s") for stamp in stamps] == [True, True, False]


def test_an_agent_cannot_take_the_id_of_an_entry_or_stamp_its_own():
    entry = ImportLogEntry.of(1, "recheck")
    forged = entry._replace(json_text="[]"), entry._replace(stamp=Stamp("other", 1))
    blocks = [Stamp("job", 1).on(other.contents()[0]) for other in forged]
    assert entries_in([*blocks, *entry.contents()]) == [entry]
