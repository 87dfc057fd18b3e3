"""An offline laptop, and an organisation whose founder has gone, on real processes."""

import shutil

import pytest

from hive.client.client import connect
from hive.testbed.loopback import free_addresses
from tests.support.cli.machines import Machines

pytestmark = pytest.mark.slow


@pytest.fixture
def machines(tmp_path):
    with Machines(tmp_path) as machines:
        machines.found("acme-1", "acme")
        yield machines


def texts(machines, home):
    return sorted(each["text"] for each in machines.ask(home, "list")["memories"])


@pytest.mark.release
def test_a_laptop_writes_on_its_ninth_day_offline_with_and_without_its_node(machines):
    ask = machines.ask
    machines.add_writer("laptop", "acme-1", "--outbox")
    ask("laptop", "down")
    ask("acme-1", "down")
    machines.set_day(9)

    assert machines.run("laptop", "remember", "Refused", "--no-queue").returncode
    typed = machines.run("laptop", "remember", "Pump seven leaks")
    assert "queued" in typed.stderr
    assert "! queued" in machines.run("laptop", "recall", "pump").stdout
    ask("laptop", "up", "--detach")
    second = ask("laptop", "remember", "The valve is shut", "-n", "commons")
    assert second["queued"]
    assert "Pump seven leaks" in machines.run("laptop", "outbox", "list").stdout

    ask("acme-1", "up", "--detach")
    assert machines.until("acme-1", "get", typed.stdout.strip())["text"] == "Pump seven leaks"
    assert machines.until("acme-1", "get", second["id"])["state"] == "current"
    assert ask("laptop", "outbox", "list")["entries"] == []


@pytest.mark.release
def test_an_expired_organisation_founds_a_federation_and_its_other_node_follows(machines, tmp_path):
    ask = machines.ask
    machines.add_org("bell-1", "bell", "acme-1")
    machines.add_writer("bell-2", "bell-1", "--outbox")
    foreign = ask("acme-1", "remember", "acme's note", "-n", "commons")["id"]
    machines.until("bell-1", "get", foreign)
    with connect(tmp_path / "bell-1") as bell:
        bell.agent_issue(name="scribe", capabilities=[{"prefix": "bell", "actions": ["remember"]}])
        first = bell.remember("Ann lives in Bonn", agent="scribe")["id"]
        bell.update(first, text="Ann lives in Kiel")
        bell.link(subject=first, relation="about", object="Ann")
        bell.remember("bell's reply", namespace="commons", parents=[foreign])
        here, there = bell.remember_many([{"text": "Gone on bell-1"}, {"text": "Gone on bell-2"}])
        assert "hive init --move" in " ".join(bell.doctor()["advice"])
    machines.until("bell-2", "get", there)
    ask("bell-2", "down")
    ask("bell-1", "forget", here)
    ask("bell-1", "down")
    ask("acme-1", "down")
    shutil.rmtree(tmp_path / "acme-1")
    machines.set_day(5)
    assert ask("bell-2", "forget", there)["queued"]
    queued = ask("bell-2", "remember", "Only on bell-2")["id"]
    machines.set_day(500)

    assert "deleted here" in machines.run("bell-1", "init", "--move", "--dry-run").stderr
    assert ask("bell-1", "init", "--move", "--yes", "--up")["agents"] == ["me", "scribe"]
    assert "complete" in machines.run("bell-1", "init", "--move", "--yes").stdout
    machines.add_writer("bell-2", "bell-1", "--move", "--yes")
    machines.until("bell-1", "get", queued)
    for home in ("bell-1", "bell-2"):
        assert texts(machines, home) == ["Ann lives in Kiel", "Only on bell-2", "bell's reply"]
        with connect(tmp_path / home) as bell:
            _, old = bell.history(first)["memories"]
            assert (old["namespace"], old["author_name"]) == ("bell", "scribe")
            assert len(bell.call("kg_query", entity=first)["links"]) == 1
            assert bell.upgrade_status()["upgraded"]


@pytest.mark.release
def test_an_organisation_joins_another_federation_but_not_another_organisation(machines, tmp_path):
    ask = machines.ask
    machines.add_org("bell-1", "bell", "acme-1")
    id = ask("bell-1", "remember", "bell's own note")["id"]
    ask("acme-1", "down")
    machines.found("corp-1", "corp")
    with pytest.raises(AssertionError, match="bell has not moved"):
        machines.add_writer("bell-1", "corp-1", "--move", "--yes")
    shutil.rmtree(tmp_path / "bell-1/move.partial")

    machines.add_org("bell-1", "bell", "corp-1", "--move", "--yes")
    assert ask("bell-1", "get", id)["namespace"] == "bell"
    machines.until("corp-1", "get", ask("bell-1", "remember", "Hello", "-n", "commons")["id"])
    assert texts(machines, "corp-1") == ["Hello"]


def test_a_node_joins_its_organisation_while_the_founder_is_away(machines):
    machines.add_org("bell-1", "bell", "acme-1")
    machines.ask("acme-1", "down")
    machines.ask("bell-1", "down")
    machines.set_day(1)
    machines.ask("bell-1", "up", "--detach")
    invite = machines.ask("bell-1", "invite", "bell-2", "--writer")["invite"]
    joined = machines.run("bell-2", "join", invite, "--listen", *free_addresses(1), "--up")
    assert "Only private namespaces accept writes" in joined.stderr
    machines.until("bell-1", "get", machines.ask("bell-2", "remember", "Hello")["id"])
