"""Upgrades a federation in which the release leaked private data and obeyed a foreign forget."""

import json

import pytest

from hive import HiveError, connect
from hive.node.reporting.findings import Code
from hive.testbed.loopback import free_addresses
from tests.compatibility.release import CURRENT, eventually
from tests.support.cli.shell import Laptop
from tests.support.node.node_world import bytes_under
from tests.support.node.remedies import HomeRemedy


def call(world, node, operation, **arguments):
    with connect(world.home(node)) as client:
        return client.call(operation, **arguments)


def state(world, node, id):
    try:
        return call(world, node, "show", id=id)["state"]
    except HiveError as error:
        return str(error)


def findings(world, node):
    return {each["code"]: each["detail"] for each in call(world, node, "doctor")["findings"]}


@pytest.mark.slow
@pytest.mark.remedy(Code.FOREIGN_DATA)
def test_upgrade_keeps_erasures_and_foreign_data_until_it_is_purged(release, released_federation):
    world = released_federation

    def remember(text, namespace):
        eventually(lambda: call(world, "acme", "status")["freshness"]["is_fresh"])
        return call(world, "acme", "remember", text=text, namespace=namespace)["id"]

    for name in ("acme", "bell"):
        world.start(name, release)
    leaked, dropped = remember("we bid 41 million", "acme/board"), remember("draft", "acme/board")
    call(world, "acme", "forget", ids=[dropped])
    erased = remember("the ferry leaves at nine", "commons/news")
    eventually(lambda: state(world, "bell", dropped) == "forgotten")
    eventually(lambda: state(world, "bell", erased) == "live")
    call(world, "bell", "forget", ids=[erased])
    eventually(lambda: state(world, "acme", erased) == "forgotten")

    for name in ("acme", "bell"):
        world.stop(name)
        world.start(name)
    remember("we bid 43 million", "acme/board")
    shared = remember("lunch is at noon", "commons/news")
    eventually(lambda: state(world, "bell", shared) == "live")
    assert findings(world, "bell")["foreign_data"] == "3 entries in acme/board"
    assert state(world, "bell", leaked) == "live"

    world.hive("acme", "invite acme-2 -o late.invite")
    CURRENT.hive(f"join late.invite --home late --listen {free_addresses(1)[0]}", cwd=world.folder)
    world.start("late")
    eventually(lambda: state(world, "late", leaked) == "live")
    eventually(lambda: state(world, "late", erased) == "forgotten")
    eventually(lambda: len({call(world, n, "status")["shared_digest"] for n in world.running}) == 1)

    bell = Laptop(world.home("bell"))
    assert "hive down" in bell.type("purge", "--yes").stderr
    world.stop("bell")
    assert "--yes" in bell.type("purge").stderr
    assert b"41 million" in bytes_under(bell.home)
    remedy = HomeRemedy(bell.home, Code.FOREIGN_DATA)
    assert json.loads(remedy.run("hive purge", "--yes --json"))["namespaces"] == {"acme/board": 3}
    world.start("bell")
    eventually(lambda: call(world, "bell", "status")["freshness"]["is_fresh"])
    remedy.clears(namespace="bell")
    assert state(world, "bell", shared) == "live"
    left = bytes_under(bell.home)
    for trace in (b"million", b"acme/board", bytes.fromhex(leaked), bytes.fromhex(dropped)):
        assert trace not in left
