"""The team server, relocated projects and graph of release 0.7 open whole and keep working.

`team_states.py` made the files.
"""

import pytest

from hive import connect
from tests.compatibility.project_states import PEOPLE, in_clone, running_homes, texts
from tests.compatibility.release import PROTOCOL_11, eventually, recorded
from tests.compatibility.team_states import HOMES, PROJECTS
from tests.compatibility.walkthrough import hive, keys

pytestmark = pytest.mark.integration
MADE = recorded(PROTOCOL_11, "team")


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    folder = tmp_path_factory.mktemp("team")
    with running_homes(PROTOCOL_11, "team", folder, HOMES):
        yield folder


@pytest.mark.parametrize("home", HOMES)
def test_memories_and_as_of_digests_are_as_the_release_left_them(folder, home):
    assert texts(folder / home) == MADE[home]["memories"]
    digests = {line: hive(f"{line} --home {folder / home}")["digest"] for line in MADE["digests"]}
    assert digests == MADE["digests"]


@pytest.mark.parametrize("person", PEOPLE)
def test_projects_keep_their_state_and_every_id_of_a_relocated_memory_reads_it(folder, person):
    for project in PROJECTS:
        made = MADE[project][person]
        status = in_clone(folder, person, project, "mcp share")
        assert keys(made["status"]) <= keys(status)
        for key in ("project", "namespace", "is_shared", "is_off", "partners"):
            assert status[key] == made["status"][key], (project, key)
        with connect(folder / person) as client:
            for state in made["before"].values():
                for text, id in state["ids"].items():
                    assert client.get(id)["text"] == text


def test_the_server_receives_new_writes_and_a_forget_by_the_private_id(folder):
    made = MADE["shop"]["bob"]
    ((old_text, private_id),) = made["before"]["share"]["ids"].items()
    assert old_text in texts(folder / "hub").values()
    with connect(folder / "bob") as bob:
        eventually(lambda: bob.capabilities()["can_write"])
        bob.remember("Written in shop after the upgrade", namespace=made["now"]["namespace"])
        bob.call("forget", ids=[private_id])
    eventually(lambda: "Written in shop after the upgrade" in texts(folder / "hub").values())
    eventually(lambda: old_text not in texts(folder / "hub").values())
    assert all(" in shop " in text for text in texts(folder / "hub").values())
