"""Real nodes of release 0.13 and of this one, in federations from a plain `hive init`."""

import threading
from contextlib import contextmanager, suppress
from itertools import count

import pytest

from hive import HiveError
from hive.wire.version import NEW_FORMATS, OWN
from tests.compatibility.installation import from_0_13
from tests.compatibility.release import CURRENT, eventually

pytestmark = [pytest.mark.slow, from_0_13]

VOTERS = ("ann", "bob", "cat")
POLICY = 'namespace = "home/records"\nretention_days = 3650\n'


def protocol(site, home):
    return site.call(home, "governance_status")["protocol"]


def switch_findings(site, home):
    findings = site.call(home, "doctor")["findings"]
    return [finding for finding in findings if finding["code"] == "formats_pending"]


def leader(site):
    """The home of the leader, once there is one."""

    def leaders():
        return [home for home in site.running if is_leader(home)]

    def is_leader(home):
        voters = site.call(home, "governance_status")["voters"]
        return any(voter["role"] == "leader" and voter["name"] == home for voter in voters)

    return eventually(leaders)[0]


def reinstall(site, home, build):
    site.build = build
    site.restart(home)


def stored_ids(site, home):
    ids, cursor = set(), ""
    while True:
        page = site.call(home, "list", prefix="home", count=100, cursor=cursor)
        ids |= {memory["id"] for memory in page["memories"]}
        if not (cursor := page["cursor"]):
            return ids


@contextmanager
def writing(site):
    """Writes to each running node in turn. Yields the acknowledged ids, by home."""
    written = {home: [] for home in VOTERS}
    has_ended = threading.Event()

    def write():
        for number in count():
            home = VOTERS[number % len(VOTERS)]
            with suppress(HiveError):  # the node is restarting
                made = site.call(home, "remember", text=f"note {number}", namespace="home/records")
                written[home].append(made["id"])
            if has_ended.wait(0.2):
                return

    thread = threading.Thread(target=write)
    thread.start()
    try:
        yield written
    finally:
        has_ended.set()
        thread.join()


def await_more_writes(written):
    counts = {home: len(ids) for home, ids in written.items()}
    eventually(lambda: all(len(ids) > counts[home] for home, ids in written.items()))


def found_three_voters_with_a_policy(site):
    """The first policy would switch the formats in 0.13, unless a node is stopped."""
    site.create("ann", "init --name ann")
    for home in VOTERS[1:]:
        site.add_writer(home)
    eventually(lambda: site.call("ann", "status")["peers"]["connected"] == 2)
    site.run("governance enable --voter ann --voter bob --voter cat")
    eventually(lambda: site.call("ann", "governance_status")["nodes"] == 3)
    site.stop("cat")
    site.call("ann", "policy_propose", source=POLICY, approve=True, wait_s=0)
    site.up("cat")
    eventually(lambda: not site.call("ann", "policy_pending")["actions"])
    assert protocol(site, "ann") < NEW_FORMATS
    for key in (site.home("ann") / "keys").glob("root*"):
        key.unlink()


def test_a_rolling_upgrade_switches_the_log_while_writes_continue_and_rolls_back(site, release):
    found_three_voters_with_a_policy(site)
    with writing(site) as written:
        await_more_writes(written)
        first = leader(site)
        follower, last = (home for home in VOTERS if home != first)
        reinstall(site, follower, CURRENT)
        eventually(lambda: all(protocol(site, home) == OWN.floor for home in VOTERS))
        await_more_writes(written)
        for build, homes in ((CURRENT, (first, last)), (release, VOTERS)):
            for home in homes:
                reinstall(site, home, build)
                await_more_writes(written)
            assert not switch_findings(site, first)
            assert site.run("upgrade --dry-run --wait 1", first)["upgraded"]
    acknowledged = {id for ids in written.values() for id in ids}
    eventually(lambda: all(acknowledged <= stored_ids(site, home) for home in VOTERS))
    for home in VOTERS:
        assert not site.call(home, "cut_off_list")["entries"]
        assert site.run("governance verify", home)["entries"]


def test_doctor_says_that_a_released_leader_has_not_heard_from_a_voter(site, release):
    site.create("ann", "init --name ann")
    site.add_writer("bob")
    site.add_writer("cat")
    site.add_writer("dan")
    eventually(lambda: site.call("ann", "status")["peers"]["connected"] == 3)
    site.run("governance enable --voter ann --voter bob --voter cat")
    eventually(lambda: site.call("dan", "governance_status")["nodes"] == 4)
    site.stop("cat")
    for home in ("ann", "bob"):  # they forget which protocol cat speaks
        site.restart(home)
    reinstall(site, "dan", CURRENT)
    eventually(lambda: "older or stopped: cat" in str(switch_findings(site, "dan")))
    site.build = release
    site.up("cat")
    eventually(lambda: protocol(site, "ann") == OWN.floor and not switch_findings(site, "dan"))


@pytest.mark.parametrize("is_founder_current", [True, False], ids=["new founder", "old founder"])
def test_a_node_joins_a_federation_of_the_other_release(site, release, is_founder_current):
    founder, joiner = (CURRENT, release) if is_founder_current else (release, CURRENT)
    site.build = founder
    site.create("ann", "init --name ann")
    invite = site.run("invite bob --writer")["invite"]
    site.build = joiner
    site.create("bob", f"join {invite}")
    for home in ("ann", "bob"):
        site.call(home, "remember", text=f"from {home}", namespace="home")
    eventually(lambda: site.texts("ann") == site.texts("bob") == ["from ann", "from bob"])

    site.build = founder
    site.run("governance enable")
    eventually(lambda: protocol(site, "ann") == protocol(site, "bob") == OWN.floor)
    site.call("ann", "policy_propose", source=POLICY, approve=True)
    eventually(lambda: not site.call("ann", "policy_pending")["actions"])
    ruled = site.call("bob", "remember", text="under the policy", namespace="home/records")
    eventually(lambda: ruled["id"] in stored_ids(site, "ann"))

    reinstall(site, "ann", release)
    assert len(site.texts("ann")) == 3
