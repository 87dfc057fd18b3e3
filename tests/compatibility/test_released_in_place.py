"""A project that release 0.9 shared in place keeps working. `in_place_states.py` made the files."""

from functools import partial

import pytest

from hive import connect
from hive.node.projects.repositories import repository_of
from hive.testbed.loopback import free_addresses
from tests.compatibility.project_states import PEOPLE, in_clone, running_homes, texts
from tests.compatibility.release import PROTOCOL_13, eventually, recorded
from tests.compatibility.walkthrough import hive

pytestmark = pytest.mark.integration
MADE = recorded(PROTOCOL_13, "in_place")
SHARED = MADE["shop"]["ann"]["now"]["namespace"]


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    folder = tmp_path_factory.mktemp("in-place")
    with running_homes(PROTOCOL_13, "in_place", folder, PEOPLE):
        yield folder


def seen(folder, home):
    """What a host in `shop` gets."""
    repository = repository_of(str(folder / "clones/ann/shop")).as_argument()
    with connect(folder / home) as client:
        project = client.call("project", repository=repository)
        listed = client.call("list", prefix=project["personal"], project=project["name"])
    return sorted(memory["text"] for memory in listed["memories"])


def test_it_stays_in_its_namespace_through_an_invite_a_stop_and_a_resumption(folder):
    ann = partial(in_clone, folder, "ann", "shop")
    assert ann("mcp share")["state"] == "shared"
    assert ann("mcp share bob --yes")["namespace"] == SHARED
    private = ann("mcp share --undo")["namespace"]
    assert private != SHARED
    ann(f"remember Meanwhile --namespace {private}")
    assert ann(f"mcp share --namespace {SHARED} --yes")["state"] == "shared"
    eventually(lambda: "Meanwhile" in seen(folder, "bob"))
    assert seen(folder, "ann") == seen(folder, "bob")


def test_the_upgrade_notes_repair_erases_what_was_shared_by_mistake(folder):
    ann = partial(in_clone, folder, "ann", "shop")
    text = "ann wrote this in shop before share"
    assert text in texts(folder / "bob").values()
    listed = ann(f"list --namespace {SHARED} --org home")["memories"]
    (id,) = [memory["id"] for memory in listed if memory["text"] == text]
    ann(f"forget {id} --yes")
    eventually(lambda: text not in texts(folder / "bob").values())


def test_a_used_machine_joins_and_its_memories_stay_private(folder):
    desk = folder / "desk"
    hive(f"init --home {desk} --outbox")
    hive(f"remember Unshared --namespace {SHARED} --home {desk}")
    with connect(folder / "ann") as ann:
        invite = ann.call("invite", name="desk", standby=True)["invite"]
    hive(f"join {invite} --move --yes --listen {free_addresses(1)[0]} --home {desk}")
    assert {"Unshared", "bob wrote this in shop at the end"} <= set(seen(folder, "desk"))
    listed = hive(f"list --namespace {SHARED}.private --home {desk}")["memories"]
    assert [x["text"] for x in listed if x["namespace"] == f"{SHARED}.private"] == ["Unshared"]
    assert "Unshared" not in texts(folder / "bob").values()
