"""A person adds machines with the commands of the team guide, on real nodes."""

import json

import pytest

from hive.node import config
from tests.network.test_team import machines_at
from tests.support.hosts.people import eventually
from tests.support.network.network_hosts import place


@pytest.fixture
def machines(namespaces, tmp_path):
    places = [place(number, "eu") for number in range(2)]
    with machines_at(tmp_path, ("laptop", "desk"), places) as (_, made):
        made[0].run("mcp", "install", "codex")
        yield made


def hosts_get(machine, text):
    eventually(lambda: text in machine.opening_hook("shop"))


def agent_names(machine):
    return [agent["name"] for agent in machine.call("agents")["agents"]]


def test_a_lone_person_adds_a_machine_before_first_use_and_it_outlives_the_first(machines):
    laptop, desk = machines
    desk.run("join", laptop.run("invite", "desk", "--standby"))
    desk.run("mcp", "install", "codex")
    assert agent_names(desk) == agent_names(laptop) == ["codex", "me"]
    laptop.store("shop", "Prices are in cents")
    hosts_get(desk, "Prices are in cents")
    laptop.stop()
    desk.stop()
    desk.boot(day=120)
    assert desk.call("remember", text="Four months later", agent="codex", queue=False)["id"]


@pytest.mark.release
def test_a_machine_with_memories_merges_and_its_theft_is_answered_with_new_keys(machines):
    laptop, desk = machines
    desk.run("mcp", "install", "codex")
    for machine in machines:
        machine.store("shop", f"Stored on the {machine.name}")
    invite = laptop.run("invite", "desk", "--standby")
    for _ in range(2):
        desk.run("join", invite, "--move", "--yes")
    hosts_get(laptop, "Stored on the desk")
    hosts_get(desk, "Stored on the laptop")
    assert agent_names(desk) == agent_names(laptop) == ["codex", "me"]

    laptop.run("revoke", "desk", "--yes")
    assert "hive init --move" in laptop.said
    moved = json.loads(laptop.run("init", "--move", "--yes", "--json"))
    assert moved["federation"] != config.load(desk.folder / ".hive/config.toml").federation
    hosts_get(laptop, "Stored on the desk")


@pytest.mark.release
def test_a_machine_with_fixed_rights_passes_a_new_invite_while_it_is_stopped(machines):
    laptop, desk = machines
    laptop.share("other", "bob")
    earlier = laptop.run("invite", "old", "--writer", "--uses", "2")
    desk.run("join", earlier, "--listen", "0.0.0.0:7440")
    assert "full standby" in desk.run("join", laptop.run("invite", "desk", "--standby"))
    desk.run("mcp", "install", "codex")
    desk.store("shop", "Stored on the desk")
    hosts_get(laptop, "Stored on the desk")
