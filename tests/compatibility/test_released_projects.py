"""The shared, stopped and resumed projects of release 0.6 open whole, and its invites work.

`project_states.py` made the files.
"""

import pytest

from hive import connect
from hive.node.issuer import enrolment
from simulations.sweeps.scenario import load
from tests.compatibility import walkthrough
from tests.compatibility.project_states import (
    ERASED,
    NOTES,
    PEOPLE,
    STEPS,
    in_clone,
    running_homes,
    texts,
)
from tests.compatibility.release import (
    PROTOCOL_10,
    eventually,
    recorded,
)

pytestmark = pytest.mark.integration
MADE = recorded(PROTOCOL_10, "projects")


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    """Both people's nodes run the current code."""
    folder = tmp_path_factory.mktemp("projects")
    with running_homes(PROTOCOL_10, "projects", folder, PEOPLE):
        yield folder


@pytest.mark.parametrize("person", PEOPLE)
def test_memories_and_projects_are_as_the_release_left_them(folder, person):
    assert MADE[person]["memories"].items() <= texts(folder / person).items()
    for project in STEPS:
        before = MADE[project][person]["status"]
        now = in_clone(folder, person, project, "mcp share")
        assert walkthrough.keys(before) <= walkthrough.keys(now)
        for key in ("project", "namespace", "is_shared", "is_off", "partners"):
            assert now[key] == before[key], (project, key)


def test_a_released_project_invite_is_accepted_and_commands_keep_their_json_keys(folder):
    shared = MADE["docs"]["ann"]["now"]["namespace"]
    lines = {
        "accept": f"mcp share {(folder / 'docs.invite').read_text()} --yes",
        "stop": "mcp share --undo --yes",
        "resume": f"mcp share --namespace {shared} --yes",
        "off": "mcp off",
    }
    outputs = {step: in_clone(folder, "bob", "docs", line) for step, line in lines.items()}
    outputs["invite"] = in_clone(folder, "ann", "docs", "mcp share bob --yes")
    for step, output in outputs.items():
        assert set(MADE["keys"][step]) <= walkthrough.keys(output), step
    eventually(lambda: "bob wrote this in docs at the end" in texts(folder / "ann").values())


def test_a_released_reusable_invite_admits_several_nodes(folder, monkeypatch):
    with connect(folder / "ann") as ann:
        address = ann.status()["node"]["address"]
    ask = enrolment.ask_inviter
    monkeypatch.setattr(enrolment, "ask_inviter", lambda recorded, *rest: ask([address], *rest))
    monkeypatch.chdir(folder)
    for name in ("web-1", "web-2"):
        walkthrough.hive(f"join web.invite --home {name} --listen 127.0.0.1:0")
        assert f'name = "{name}"' in (folder / name / "config.toml").read_text()


def test_a_released_scenario_file_with_every_key_loads(folder):
    assert load(str(folder / "scenario.toml")).world.nodes == 5


def test_text_that_the_release_erased_stays_out_of_an_import_into_the_shared_project(folder):
    shared = MADE["shop"]["bob"]["now"]["namespace"]
    (folder / "clones/bob/shop/notes.md").write_text(NOTES.replace("Notes", "Rules"))
    done = in_clone(folder, "bob", "shop", f"import notes.md --namespace {shared}")
    assert (done["imported"], done["removed"], done["forgotten"]) == (2, 2, 1)
    assert ERASED not in str(texts(folder / "bob"))


def test_an_id_that_the_release_copied_and_forgot_gets_a_warning_and_no_certificate(folder):
    with connect(folder / "bob") as bob:
        bob.call("compact")
        assert MADE["shop"]["bob"]["moved"]
        for id in MADE["shop"]["bob"]["moved"]:
            assert "may exist" in bob.call("forget", ids=[id])["warnings"][0]
            report = bob.call("forget_status", id=id)
            assert "may exist" in str(report["warnings"])
            assert not report["certificate"]["is_complete"]


def test_the_private_copies_of_a_stopped_project_are_one_memory_with_their_originals(folder):
    shared = MADE["blog"]["bob"]["before"]["stop"]
    forgotten = "bob wrote this in blog before stop"
    in_clone(folder, "bob", "blog", "mcp share")
    with connect(folder / "bob") as bob:
        bob.call("forget", ids=[shared["ids"][forgotten]])
    resumed = in_clone(folder, "bob", "blog", f"mcp share -n {shared['namespace']} --yes")
    assert resumed["copied"] == 1
    own = [text for text in texts(folder / "bob").values() if "bob wrote this in blog" in text]
    assert sorted(own) == [f"bob wrote this in blog {at}" for at in ("at the end", "before share")]
