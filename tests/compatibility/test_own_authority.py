"""P19 on real processes, set up as the README says, under a shifted wall clock."""

import shutil

import pytest

from tests.compatibility.release import eventually
from tests.support.cli.machines import Machines

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(not shutil.which("cc"), reason="shifting the clock needs a C compiler"),
]


@pytest.fixture
def nodes(tmp_path):
    """The founder `a`, the partner's issuer `b`, and its second node `b2` with one memory."""
    with Machines(tmp_path) as machines:
        machines.found("a", "acme")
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
