"""Three voters on real processes, 150 ms apart, over lossy, slow and missing links.

The tests assert outcomes and counts, so a busy machine only makes them take longer.
"""

import itertools
import re
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress

import pytest

from hive.errors import QuorumNotMet
from tests.network.network_federation import DELAY_US, PORT, federation, places
from tests.support.cli.shell import done
from tests.support.network.network_hosts import place
from tests.support.network.network_link import Weather
from tests.support.node.node_world import ORGS, eventually

TASKS = [f"commons/t{number}" for number in range(24)]
LARGE_BYTES = 60_000
LONG_S = 240


def set_weather(made, *, delay_us=75_000, **rest):
    made.network.weather = Weather(delay_us=dict.fromkeys(DELAY_US, delay_us), **rest)
    made.network.blow()


@contextmanager
def three_hosts(folder, where, launcher):
    with federation(folder, where, "links", launcher) as made:
        made.preset = "internet"
        set_weather(made, delay_us=0)
        made.start(*(made.first(org) for org in ORGS))
        made.everywhere(lambda host: host.call("status")["freshness"]["is_fresh"], "fresh")
        yield made


@pytest.fixture(scope="module")
def voters(namespaces, launcher, tmp_path_factory):
    with three_hosts(tmp_path_factory.mktemp("links"), places(3), launcher) as made:
        made.everywhere(lambda host: host.call("status")["peers"]["connected"] == 2, "linked")
        done(
            "governance enable --voter acme-1 --voter bell-1 --voter corp-1"
            f" --dir {made.realm.founder('acme')} --dir {made.realm.founder('bell')}"
            f" --home {made['acme-1'].home.path}"
        )
        made.everywhere(lambda host: host.call("governance_status")["available"], "governed")
        first, *others = made.running
        for namespace in TASKS:
            source = f'namespace = "{namespace}"\ncoordinated = true'
            id = first.call("policy_propose", source=source, approve=True, wait_s=0)["id"]
            for host in others:
                made.everywhere(lambda x, id=id: is_pending(x, id), "proposed", [host])
                host.call("policy_approve", id=id, wait_s=0)
        made.everywhere(lambda x: x.call("policy_action", id=id)["state"] == "active", "active")
        yield made


def is_pending(host, id):
    return any(each["id"] == id for each in host.call("policy_pending")["actions"])


@pytest.fixture
def hosts(voters):
    set_weather(voters, delay_us=0)
    voters.start(*(host for host in voters.hosts.values() if not host.is_running))
    voters.everywhere(lambda host: host.call("status")["peers"]["connected"] == 2, "linked")
    return voters


def write(host, count, size):
    """Returns the last id."""
    items = [{"text": f"report {number} ".ljust(size, ".")} for number in range(count)]
    for at in range(0, count, 1_000):
        written = host.call("remember_many", items=items[at : at + 1_000], namespace="commons/x")
    return written["ids"][-1]


def bytes_to(made, host):
    return made.network.counts().get(f"bytes_to_{host.place.number}", 0)


def catch_up(made, count, size, **weather):
    """corp-1 fetches what it missed. Returns its counters of reconciliation."""
    late = made["corp-1"]
    made.stop(late)
    last = write(made["acme-1"], count, size)
    made.everywhere(lambda host: made.holds(host, last), "written")
    set_weather(made, **weather)
    made.start(late)
    made.everywhere(lambda host: made.holds(host, last), "caught up", [late], LONG_S)
    return late.call("metrics")["reconciliation"]


def holder_counts(host):
    return {each["holders"] for each in host.call("status")["replication"]}


def orderers(made):
    return made["acme-1"].call("governance_status")["orderers"]


def test_a_distant_catch_up_with_loss_needs_few_round_trips(hosts):
    counts = catch_up(hosts, 2_000, 200, loss_permille=20)
    assert counts["asks"] <= 25
    assert counts["asks_timed_out"] == 0


def test_large_memories_cross_a_line_of_256_kbit(hosts):
    before = bytes_to(hosts, hosts["corp-1"])
    counts = catch_up(hosts, 20, LARGE_BYTES, kbit_per_s={"2": 256})
    assert counts["asks_timed_out"] == 0
    assert 20 * LARGE_BYTES < bytes_to(hosts, hosts["corp-1"]) - before < 2 * 20 * LARGE_BYTES


def test_a_bulk_write_over_a_slow_line_fails_no_claim_and_crosses_it_once(hosts):
    slow, has_arrived = hosts["corp-1"], threading.Event()
    hosts["acme-1"].call("claim", name="bulk", namespace=TASKS[0])
    set_weather(hosts, kbit_per_s={"2": 1_500})
    before = bytes_to(hosts, slow)

    def claim(host):
        count = 0
        with host.process.client() as client:
            while not has_arrived.wait(1):
                client.claim(f"{host.name} {(count := count + 1)}", namespace=TASKS[0])
        return count

    with ThreadPoolExecutor(3) as pool:
        counts = pool.map(claim, hosts.running)
        try:
            last = write(hosts["acme-1"], 90, LARGE_BYTES)
            hosts.everywhere(lambda host: hosts.holds(host, last), "arrived", [slow], LONG_S)
        finally:
            has_arrived.set()
        assert min(counts) >= 3
    assert 90 * LARGE_BYTES < bytes_to(hosts, slow) - before < 1.5 * 90 * LARGE_BYTES


def test_many_busy_prefixes_keep_their_orderers(hosts):
    for namespace in TASKS:
        hosts["acme-1"].call("claim", name="busy", namespace=namespace)
    before = {name: replicas[0] for name, replicas in orderers(hosts).items()}

    def claim(number):
        with hosts.running[number % 3].process.client() as client:
            for turn in range(6):
                client.claim(f"{number} {turn}", namespace=TASKS[number // 10])

    with ThreadPoolExecutor(240) as pool:
        list(pool.map(claim, range(240)))
    assert {name: replicas[0] for name, replicas in orderers(hosts).items()} == before


def test_the_orderer_moves_to_the_node_that_both_others_reach(hosts):
    pair, namespace = [hosts["acme-1"], hosts["corp-1"]], TASKS[0]
    pair[0].call("claim", name="cut", namespace=namespace)
    if orderers(hosts)[namespace][0] == "bell-1":
        pair[0] = hosts["bell-1"]
    hosts.network.part([pair[0].place], [pair[1].place])
    hosts.everywhere(lambda _: len(orderers(hosts)[namespace]) == 2, "one is left out", pair[:1])
    replicas = orderers(hosts)[namespace]
    (left_out,) = (host for host in pair if host.name not in replicas)
    (third,) = (host for host in hosts.running if host not in pair)

    def claims(host):
        with suppress(QuorumNotMet):  # until the node has noticed that its link is dead
            return host.call("claim", name=f"task {next(numbers)}", namespace=namespace)

    numbers = itertools.count()
    hosts.everywhere(claims, "claimed", [left_out], LONG_S)
    assert left_out.call("governance_status")["orderers"][namespace][0] == third.name


def test_partners_behind_nats_get_each_others_receipts(namespaces, launcher, tmp_path):
    where = [place(at, each.region, is_behind_nat=at > 0) for at, each in enumerate(places(3))]
    with three_hosts(tmp_path, where, launcher) as made:
        acme, bell, _ = made.running
        made.write(acme)  # status lists only stored namespaces; corp-1 never writes
        made.everywhere(lambda host: holder_counts(host) == {3}, "known", [bell])
        id = bell.call("remember", text="code 0815", namespace="commons", durability="quorum:3")[
            "id"
        ]
        bell.call("forget", ids=[id])
        made.everywhere(lambda host: made.state_of(host, id) == "forgotten", "forgotten")
        for host in made.running:
            host.call("compact")
        made.everywhere(
            lambda x: len(x.call("forget_status", id=id)["confirmed"]) == 3, "signed", [bell]
        )
        assert bell.call("status")["peers"]["connected"] == 1


@pytest.mark.release
def test_join_says_how_far_its_catch_up_has_come(namespaces, launcher, tmp_path):
    with three_hosts(tmp_path, places(4), launcher) as made:
        founder, far = made["acme-1"], made.network.places[3]
        items = [{"text": f"report {number} ".ljust(LARGE_BYTES, ".")} for number in range(40)]
        founder.call("remember_many", items=items, namespace="acme")
        invite = founder.call("invite", name="late", writer=True)["invite"]
        set_weather(made, delay_us=0, kbit_per_s={"3": 256})

        def hive(*words):
            inside = ["ip", "netns", "exec", made.network.namespace(far), sys.executable, "-P"]
            command = [*inside, "-m", "hive.cli", *words, "--home", tmp_path / "late"]
            return subprocess.run(command, capture_output=True, text=True, timeout=LONG_S)

        try:
            joined = hive("join", invite, "--listen", f"{far.address}:{PORT}", "--up")
            assert joined.returncode == 0, joined.stderr
            # The total is known only after the first comparison, which can outlast the command.
            report = r"Catching up: (\d+ of 40 entries so far|still looking)"
            assert re.search(report, joined.stderr), joined.stderr
            eventually(lambda: "of 40 entries fetched" in hive("status").stdout, "the total")
        finally:
            hive("down")
