"""Whoever was revoked stays out after a move, a restore or a long absence, on real processes."""

import json
import shutil
import time

import pytest

from hive.client.client import connect
from hive.errors import HiveError
from tests.support.cli.machines import Machines

pytestmark = pytest.mark.slow


@pytest.fixture
def machines(tmp_path):
    with Machines(tmp_path) as machines:
        machines.found("acme-1", "acme", has_policy=False)
        machines.add_org("bell-1", "bell", "acme-1")
        yield machines


def texts(machines, home):
    return [each["text"] for each in machines.ask(home, "list")["memories"]]


def each(machines, command, *homes):
    for home in homes:
        machines.ask(home, *command.split())


def wait_until(condition):
    for _ in range(180):
        if condition():
            return
        time.sleep(1)
    raise AssertionError("the condition did not hold in time")


@pytest.mark.release
def test_a_laptop_that_follows_a_move_does_not_bring_a_revoked_agent_back(machines, tmp_path):
    """Threat (insider or accident): Following a move from before a revocation.
    Defence: The revocations move first.
    """
    ask = machines.ask
    ask("acme-1", "down")
    machines.add_writer("laptop", "bell-1", "--outbox")
    with connect(tmp_path / "laptop") as laptop:
        tokens = {}
        for name in ("temp", "scribe"):
            laptop.agent_issue(name=name)
            tokens[name] = laptop.call("token_create", agent=name)["token"]
    kept = machines.until("laptop", "remember", "In good standing", "--agent", "temp")["id"]
    machines.until("bell-1", "get", kept)
    ask("laptop", "down")
    ask("bell-1", "revoke", "temp", "--yes", "--wait", "1")
    assert ask("laptop", "remember", "After the revocation", "--agent", "temp")["queued"]
    assert ask("laptop", "forget", kept, "--agent", "temp")["queued"]

    ask("bell-1", "init", "--move", "--yes", "--up")
    payroll = ask("bell-1", "remember", "New payroll")["id"]
    machines.add_writer("laptop", "bell-1", "--move", "--yes")
    machines.until("laptop", "get", payroll)
    with connect(tmp_path / "laptop", token=tokens["scribe"]) as scribe:
        assert scribe.get(payroll)["text"] == "New payroll"
    with (
        pytest.raises(HiveError, match="unknown or revoked"),
        connect(tmp_path / "laptop", token=tokens["temp"]) as temp,
    ):
        temp.get(payroll)
    for home in ("bell-1", "laptop"):
        assert sorted(texts(machines, home)) == ["In good standing", "New payroll"]
    left = (tmp_path / "laptop/revoked-writes.jsonl").read_text()
    assert json.loads(left)["text"] == "After the revocation"
    assert "revoked-writes" in machines.findings("laptop")["replaced_stores"]["detail"]


def test_a_restored_issuer_renews_nobody_until_its_revocations_are_confirmed(machines, tmp_path):
    """Threat (insider or accident): Restoring an issuer from before a revocation.
    Defence: It renews no other identity until the revocations are confirmed.
    """
    ask, home = machines.ask, tmp_path / "acme-1"
    machines.add_writer("stolen", "acme-1")
    ask("acme-1", "backup", tmp_path / "monday")
    shutil.copytree(home / "keys", tmp_path / "keys")
    ask("stolen", "down")
    ask("acme-1", "revoke", "stolen", "--yes", "--wait", "1")
    wait_until(lambda: ask("bell-1", "status")["federation"]["revocations"])
    each(machines, "down", "acme-1", "bell-1")
    shutil.rmtree(home)
    shutil.copytree(tmp_path / "keys", home / "keys")
    machines.set_day(2)

    assert "Revocations made since" in machines.run("acme-1", "restore", tmp_path / "monday").stderr
    each(machines, "up --detach", "acme-1", "stolen")
    wait_until(lambda: "may lack revocations" in (tmp_path / "stolen/node.log").read_text())
    finding = machines.findings("acme-1")["revocations_unconfirmed"]
    assert "hive confirm-revocations" in finding["remedy"]
    assert "stolen" in finding["detail"]
    assert machines.run("acme-1", "confirm-revocations").returncode  # it asks first

    ask("bell-1", "up", "--detach")
    wait_until(lambda: "revocations_unconfirmed" not in machines.findings("acme-1"))
    machines.until("acme-1", "remember", "Payroll after the theft")
    wait_until(lambda: "revoked" in machines.findings("stolen"))
    assert texts(machines, "stolen") == []
    assert "Nobody is waiting" in machines.run("bell-1", "confirm-revocations", "--yes").stderr
    assert ask("acme-1", "confirm-revocations", "--yes")["orgs"] == ["bell"]


@pytest.mark.release
def test_a_renewal_by_a_removed_root_holder_costs_a_bystander_nothing(machines):
    ask = machines.ask
    machines.add_org("corp-1", "corp", "acme-1")
    machines.until("corp-1", "remember", "Hello", "-n", "commons")
    each(machines, "org holders acme bell --threshold 1", "bell-1", "acme-1")
    for home in ("bell-1", "corp-1"):
        wait_until(lambda home=home: ask(home, "org", "list")["holders"] == ["acme", "bell"])
    each(machines, "down", "bell-1", "corp-1")
    each(machines, "org holders acme --threshold 1", "acme-1")
    ask("acme-1", "down")
    machines.set_day(100)
    each(machines, "up --detach", "bell-1", "corp-1")
    shared = machines.until("corp-1", "remember", "Under a void record", "-n", "commons")["id"]
    private = ask("corp-1", "remember", "corp's payroll")["id"]

    ask("acme-1", "up", "--detach")
    wait_until(lambda: ask("corp-1", "org", "list")["holders"] == ["acme"])
    later = machines.until("corp-1", "remember", "After the return", "-n", "commons")["id"]
    for home, id in (("acme-1", later), ("acme-1", shared), ("corp-1", private)):
        assert machines.until(home, "get", id)["org_name"] == "corp"


@pytest.mark.release
def test_an_expelled_partner_that_stays_offline_reads_others_data_for_91_days(machines):
    ask = machines.ask
    machines.until("bell-1", "get", ask("acme-1", "remember", "Tender", "-n", "commons")["id"])
    ask("bell-1", "remember", "Own tender")
    ask("bell-1", "down")
    ask("acme-1", "org", "expel", "bell", "--yes")
    ask("acme-1", "down")
    for day, expected in ((90, {"Tender", "Own tender"}), (92, {"Own tender"})):
        machines.set_day(day)
        assert {hit["text"] for hit in ask("bell-1", "recall", "tender")["hits"]} == expected
    assert "offline_window_ended" in machines.findings("bell-1")
