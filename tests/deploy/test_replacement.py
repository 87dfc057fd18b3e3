"""Replaces every node but the issuer, under writes, with one invite and a full node quota."""

import itertools
import json
import os
import shutil
import signal
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from hive import connect
from hive.errors import HiveError
from tests.support.deploy.deploy_world import PATIENCE_S
from tests.support.node.node_world import address, eventually

pytestmark = pytest.mark.slow


class Writer:
    """Writes with `quorum:2` through one node until it is stopped."""

    def __init__(self, pool, home):
        self.home, self.acknowledged, self.stopped = home, {}, threading.Event()
        self.thread = pool.submit(self._write)

    def _write(self):
        with connect(self.home) as client:
            for number in itertools.count():
                text = f"write {number} of {self.home}"
                try:
                    done = client.call(
                        "remember", text=text, namespace="bell", durability="quorum:2"
                    )
                    self.acknowledged[done["id"]] = text
                except HiveError as error:
                    print(f"{text} was not acknowledged: {error}")
                if self.stopped.wait(0.2):
                    return

    def await_more(self):
        wanted = len(self.acknowledged) + 3
        eventually(lambda: len(self.acknowledged) >= wanted, f"{self.home} writes", PATIENCE_S)


def enrol_bell(fleet):
    fleet.found()
    fleet.ask("acme", "invite bell --kind org --nodes 3 -o bell.invite")
    fingerprint = fleet.ask("bell", "join bell.invite --no-wait")["fingerprint"]
    fleet.ask("acme", f"org approve bell --fingerprint {fingerprint}")
    fleet.ask("bell", f"join bell.invite --listen {address()}")
    fleet.up("bell")


def await_memories(home, texts):
    with connect(home) as client:

        def has(id):
            try:
                return repr(texts[id]) in repr(client.call("get", id=id))
            except HiveError:
                return False

        eventually(lambda: all(map(has, texts)), f"{home} has every write", PATIENCE_S)


def certify(fleet, term, pods):
    """Erases a term, and returns what `hive verify` says about the complete certificate."""
    case = fleet.ask("bell", f"subject erase {term} --allow-broad --yes")["case"]

    def is_complete():
        for home in pods:
            fleet.ask(home, "compact")
        done = fleet.run("subject", "certificate", case, "-o", "-", "--home", "bell")
        Path("certificate.json").write_text(done.stdout)
        return done.returncode == 0

    eventually(is_complete, "every holder has confirmed", PATIENCE_S)
    fleet.ask("acme", "org export -o federation.root")
    done = fleet.run("verify", "certificate.json", "--federation", "federation.root", "--json")
    assert done.returncode == 0
    return json.loads(done.stdout)


@pytest.mark.parametrize("rounds", [1, pytest.param(3, marks=pytest.mark.release)])
def test_no_acknowledged_write_is_lost_and_a_certificate_verifies(fleet, rounds):
    enrol_bell(fleet)
    count, writers = 2 * (rounds + 1), []
    fleet.ask("bell", f"invite pod --writer --uses {count} -o pods.invite")

    def replace(old, new):
        refused = fleet.run("up", "--join", "pods.invite", "--home", new)
        assert (refused.returncode, "quota is full" in refused.stderr) == (3, True)
        old.await_more()
        os.kill(int(Path(old.home, "node.pid").read_text()), signal.SIGKILL)
        old.stopped.set()
        old.thread.result()
        fleet.stop(old.home)
        shutil.rmtree(old.home)
        fleet.ask("bell", f"revoke {old.home} --reason retired --yes")

    with ThreadPoolExecutor(3) as pool:
        try:
            for home in (f"pod-{number}" for number in range(1, count + 1)):
                Path(home).mkdir(mode=0o700)
                Path(home, "config.toml").write_text("udp_port = 0\ntls_port = 0\n")
                if len(writers) >= 2:
                    replace(writers[-2], home)
                fleet.up(home, "--join", "pods.invite")
                writers.append(Writer(pool, home))
                writers[-1].await_more()
        finally:
            for each in writers:
                each.stopped.set()

    written = {id: text for each in writers for id, text in each.acknowledged.items()}
    for home in ("bell", writers[-2].home, writers[-1].home):
        await_memories(home, written)
    assert fleet.ask("bell", "invite --list") == {"invites": []}
    report = certify(fleet, "pod-1", [each.home for each in writers[-2:]])
    assert {"pod-1", "pod-2"} <= {each["name"] for each in report["retired_nodes"]}
