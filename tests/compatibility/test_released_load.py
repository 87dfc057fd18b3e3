"""Nodes of the last release and current ones converge under concurrent writes, with kills."""

import http.client
import json
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager

import pytest

from hive.node.home import Home
from hive.testbed.federation import Federation, enable_governance
from simulations.benchmarks.fixtures.agent_load import SHARED, issue, serve_http
from simulations.benchmarks.fixtures.program import THIS_VERSION
from simulations.benchmarks.fixtures.running_nodes import is_connected
from tests.compatibility.release import LAST_RELEASE
from tests.simulations.benchmarks.helpers import program_in

pytestmark = [pytest.mark.slow, pytest.mark.release]

CLIENT_COUNT = 64
"""On each writer."""
STEP_COUNT = 100
"""Each running writer acknowledges this many writes between a kill, a restart and the next kill."""
PATIENCE_S = 240
POLL_S = 0.3


def write_until(stop, agent, acknowledged):
    """A write that a kill interrupts may be stored or not."""
    address = Home(agent.member.home).settings().http
    headers = {"Authorization": f"Bearer {agent.token}", "Content-Type": "application/json"}
    number = 0
    with closing(http.client.HTTPConnection(address, timeout=PATIENCE_S)) as connection:
        while not stop.is_set():
            number += 1
            body = json.dumps({"text": f"Reading {number} of {agent.name}", "namespace": SHARED})
            try:
                connection.request("POST", "/v1/remember", body, headers)
                response = connection.getresponse()
                answer = json.loads(response.read())
            except ConnectionError, http.client.IncompleteRead:
                connection.close()
                stop.wait(1)
                continue
            if response.status == 200:
                acknowledged.append((agent.name, answer["sequence"], answer["id"]))
            else:
                is_temporary = response.status in (429, 503) or answer.get("reason") == "not_fresh"
                assert is_temporary, answer
                stop.wait(1)


@contextmanager
def writing(writers):
    """Yields, by writer, the agent, sequence and id of each write that it has acknowledged."""
    acknowledged = {writer.name: [] for writer in writers}
    agents = [agent for writer in writers for agent in issue(writer, CLIENT_COUNT)]
    stop = threading.Event()
    with ThreadPoolExecutor(len(agents)) as pool:
        clients = [
            pool.submit(write_until, stop, agent, acknowledged[agent.member.name])
            for agent in agents
        ]
        try:
            yield acknowledged
        finally:
            stop.set()
            for client in clients:
                client.result()


def await_all(federation, member, missing):
    def holds_all(member):
        while missing and (member.held(missing[-1]) or {}).get("state") == "live":
            missing.pop()
        return not missing

    federation.wait(holds_all, [member], "to store every write", PATIENCE_S, POLL_S)


def test_kills_of_both_versions_lose_no_acknowledged_write_and_fork_no_log(build_of, tmp_path):
    released = [str(program_in(build_of(LAST_RELEASE).path, tmp_path / "released"))]
    programs = {
        "acme-1": THIS_VERSION,
        "bell-1": released,
        "acme-2": released,
        "bell-2": THIS_VERSION,
    }
    federation = Federation(tmp_path, orgs=("acme", "bell"))

    def start(members):
        for member in members:
            member.start(programs[member.name])
        for member in members:
            member.await_ready(PATIENCE_S)

    def await_writes(acknowledged):
        goals = {name: len(writes) + STEP_COUNT for name, writes in acknowledged.items()}
        running = [writer for writer in federation.writers if writer.process]
        federation.wait(
            lambda writer: len(acknowledged[writer.name]) >= goals[writer.name],
            running,
            "to acknowledge writes",
            PATIENCE_S,
        )

    try:
        federation.found()
        for writer in federation.enrol_first_nodes():
            serve_http(writer)
        start(federation.writers)
        start(federation.enrol_second_nodes())
        federation.wait(is_connected, federation.members, "to connect", PATIENCE_S, POLL_S)
        enable_governance(federation, PATIENCE_S)

        with writing(federation.writers) as acknowledged:
            for member in federation:
                await_writes(acknowledged)
                member.kill()
                await_writes(acknowledged)
                start([member])
            await_writes(acknowledged)

        writes = [write for some in acknowledged.values() for write in some]
        assert len({(agent, sequence) for agent, sequence, _ in writes}) == len(writes)
        for member in federation:
            await_all(federation, member, [id for _, _, id in writes])
        federation.wait_equal("after the kills", PATIENCE_S)
        print(f"{len(writes)} writes were acknowledged")
        for member in federation:
            lines = member.log.read_text().splitlines()
            events = {json.loads(line)["event"] for line in lines if line.startswith("{")}
            assert events
            assert not events & {"fork", "event_failed", "store_failed"}, member.name
    finally:
        federation.stop()
