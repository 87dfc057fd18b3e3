"""Real nodes after a wrong clock, a lost disk or a reboot. The operator does what hive advises."""

import re
import shutil
import time

import pytest

from hive import system
from hive.node.home import Home
from tests.support.cli.machines import Machines

pytestmark = pytest.mark.integration
QUORUM = ("-n", "commons", "--durability", "quorum:2", "--timeout", "60")
YEAR = ("--ttl", "31536000")

_RENUMBERED_DISK = """
#define _GNU_SOURCE
#include <dlfcn.h>
#include <sys/stat.h>
int stat64(const char *path, struct stat64 *status) {
    int (*real)(const char *, struct stat64 *) = dlsym(RTLD_NEXT, "stat64");
    int result = real(path, status);
    if (!result && S_ISREG(status->st_mode)) status->st_dev += 1;
    return result;
}
/* A Python that was built against an older glibc calls this instead. */
int __xstat64(int version, const char *path, struct stat64 *status) {
    return stat64(path, status);
}
"""


@pytest.fixture
def machines(tmp_path):
    with Machines(tmp_path) as machines:
        machines.found("a", "acme")
        yield machines


@pytest.fixture
def partner(machines):
    machines.add_org("b", "bell", "a")
    machines.until("b", "remember", "hello", *QUORUM)


def texts(machines, home):
    return {each["text"] for each in machines.ask(home, "list")["memories"]} - {"hello"}


def eventually(condition):
    for _ in range(120):
        if found := condition():
            return found
        time.sleep(1)
    raise AssertionError("the condition never held")


def follow(machines, code, verb):
    """Runs the first command with this verb in the remedy of a finding."""
    remedy = eventually(lambda: machines.findings("a").get(code))["remedy"]
    machines.ask("a", *re.search(f"`hive ({verb}[^`]*)`", remedy)[1].split())


def add_policy(machines):
    (path := machines.folder / "policy.toml").write_text('namespace = "acme"\nretention_days = 400')
    machines.ask("a", "policy", "propose", path, "--approve")


def test_one_start_with_the_clock_two_years_ahead_erases_nothing(machines, partner):
    add_policy(machines)
    machines.until("a", "remember", "retained")
    machines.ask("a", "remember", "private", *YEAR)
    machines.ask("a", "remember", "shared", *YEAR, *QUORUM)
    machines.ask("a", "down")
    machines.set_day(730)
    machines.ask("a", "up", "--detach")
    eventually(lambda: machines.ask("a", "status")["freshness"]["is_fresh"])
    machines.ask("a", "compact")
    assert texts(machines, "a") == set()
    assert "hive confirm-clock" in machines.findings("a")["clock_unconfirmed"]["remedy"]
    assert machines.run("a", "confirm-clock").returncode  # it asks first
    machines.ask("a", "down")
    machines.set_day(0)
    machines.ask("a", "up", "--detach")
    assert texts(machines, "a") == {"retained", "private", "shared"}
    machines.until("a", "remember", "hello", *QUORUM)
    machines.until("a", "remember", "hello")
    assert machines.ask("a", "confirm-clock")["jump_ms"] == 0


@pytest.mark.release
def test_the_lost_disk_recipe_while_the_partner_is_off_loses_nothing(machines, partner, tmp_path):
    add_policy(machines)
    keys = tmp_path / "a.keys", "--backup-passphrase-fd", "0"
    code = machines.until("a", "remember", "gate code", *QUORUM)["id"]
    machines.ask("a", "keys", "backup", *keys, input="correct horse battery")
    machines.ask("a", "backup", tmp_path / "monday")
    machines.ask("a", "forget", code)
    machines.ask("a", "remember", "trade", *QUORUM)
    machines.ask("a", "down")
    machines.ask("b", "down")
    shutil.rmtree(tmp_path / "a")
    machines.ask("a", "keys", "recover", *keys, input="correct horse battery")
    machines.ask("a", "restore", tmp_path / "monday")
    machines.ask("a", "up", "--detach")
    found = machines.findings("a")["enrolled_from_copy"]
    assert (found["severity"], found["detail"][-6:]) == ("warning", "bell-1")
    retire = *re.search("`hive (retire [^`]*)`", found["remedy"])[1].split(), "--yes"
    assert "`hive governance reset`" in machines.run("a", *retire).stderr
    assert "`hive governance reset`" in machines.run("a", "remember", "hello").stderr
    machines.ask("a", "governance", "reset", "--yes")
    machines.ask("a", *retire)  # wrongly takes bell to be gone for good
    machines.until("a", "remember", "hello")
    machines.ask("b", "up", "--detach")
    eventually(lambda: texts(machines, "a") == set())
    follow(machines, "writes_cut_off", "cut-off restore")
    eventually(lambda: texts(machines, "a") == texts(machines, "b") == {"trade"})
    machines.until("b", "remember", "hello", *QUORUM)
    assert not {"writes_cut_off", "enrolled_from_copy", "no_lease"} & set(machines.findings("a"))


def test_a_reboot_that_renumbers_the_disk_stops_no_write(machines, tmp_path):
    if not system.birth_time_ns(tmp_path):
        pytest.skip("this file system has no birth times")

    def stored_place():
        machines.ask("a", "down")
        home = Home(tmp_path / "a")
        with home.open_store(home.settings()) as store:
            return store.meta("place")

    add_policy(machines)
    peer, place = machines.ask("a", "status")["node"]["peer"], stored_place()
    machines.preload("renumbered", _RENUMBERED_DISK)
    machines.ask("a", "up", "--detach")
    machines.until("a", "remember", "hello")
    assert machines.ask("a", "status")["node"]["peer"] == peer
    assert stored_place() != place  # the node did see another number


@pytest.mark.release
def test_a_founder_that_wrote_under_a_wrong_clock_resumes_as_the_voter(machines, partner):
    machines.ask("a", "down")
    machines.set_day(730)
    machines.ask("a", "remember", "post-dated")
    machines.set_day(0)
    follow(machines, "log_ahead", "resume-writes")
    machines.ask("a", "up", "--detach")
    for home in "ab":
        machines.until(home, "remember", "hello", *QUORUM)
    assert texts(machines, "a") == {"post-dated"}
    renewed = machines.ask("a", "org", "holders", "acme", "--threshold", "1", "--renew")
    assert renewed["state"] == "approved"
