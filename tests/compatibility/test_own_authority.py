"""P19 on real processes, set up as the README says, under a shifted wall clock."""

import shutil
from unittest import mock

import pytest

from tests.compatibility.release import PROTOCOL_7, eventually
from tests.support.cli.machines import Machines

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(not shutil.which("cc"), reason="shifting the clock needs a C compiler"),
]


@pytest.fixture
def nodes(tmp_path, request):
    """The founder `a`, the partner's issuer `b`, and its second node `b2` with one memory."""
    with Machines(tmp_path) as machines:
        # The README's policy needs protocol 8 on every node.
        machines.found("a", "acme", has_policy="release" not in request.fixturenames)
        machines.add_org("b", "bell", "a")
        machines.add_writer("b2", "b")
        machines.until("b", "show", machines.until("b2", "remember", "first note")["id"])
        yield machines


def on_each(nodes, homes, *words):
    for home in homes.split():
        nodes.ask(home, *words)


@pytest.mark.release
def test_a_partner_keeps_its_private_memory_without_the_founder(nodes):
    nodes.ask("a", "down")
    eventually(lambda: not nodes.ask("b2", "status")["freshness"]["is_fresh"])
    nodes.ask("b2", "remember", "on the second node", "--durability", "quorum:2")
    assert "quorum of voters" in nodes.run("b2", "remember", "shared", "-n", "commons").stderr
    on_each(nodes, "b b2", "down")
    for day, home in ((9, "b2"), (89, "b2"), (91, "b")):
        nodes.set_day(day)
        assert nodes.ask(home, "recall", "first note")["hits"][0]["text"] == "first note"
    on_each(nodes, "b b2", "up", "--detach")
    nodes.until("b", "show", nodes.until("b2", "remember", "day 91")["id"])


@pytest.mark.parametrize("release", [PROTOCOL_7], indirect=True)
@pytest.mark.release
def test_an_older_node_gets_lapsed_writes_once_it_is_upgraded(nodes, release, tmp_path):
    on_each(nodes, "a b b2", "down")
    nodes.set_day(91)
    lapsed = nodes.until("b", "remember", "while lapsed")["id"]
    on_each(nodes, "a b", "up", "--detach")
    nodes.ask("a", "org", "extend", "bell")
    nodes.ask("a", "org", "export", "-o", tmp_path / "records")
    nodes.ask("b", "org", "admit", tmp_path / "records")
    nodes.until("b", "remember", "renewed", "-n", "commons")
    elsewhere = nodes.ask("b", "remember", "elsewhere", "-n", "bell/other")["id"]
    with mock.patch.dict(nodes._environment, PYTHONPATH=str(release.path)):
        nodes.ask("b2", "up", "--detach")
    nodes.until("b2", "show", elsewhere)
    assert "lapsed_writes_withheld" in nodes.run("b", "doctor", "--json").stdout
    assert "leaf_not_valid" not in (tmp_path / "b2/node.log").read_text()
    nodes.ask("b2", "down")
    nodes.ask("b2", "up", "--detach")
    nodes.until("b2", "show", lapsed)
