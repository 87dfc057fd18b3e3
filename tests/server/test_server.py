"""Hundreds of local clients call one node. Each gets its own answer or a clear error."""

from __future__ import annotations

import math
import os
import signal
import socket
import threading
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import ExitStack, closing
from http.client import HTTPConnection
from pathlib import Path

import pytest

from hive.client.remote import SILENCE_S, Remote
from hive.errors import ConfigError, StateError, TransportError
from hive.node import config
from hive.node.home import Home, initialise
from hive.testbed.loopback import free_addresses
from tests.support.node.node_processes import Process

WAITING_COUNT = 100
AWAY_S = 0.3
DESCRIPTOR_COUNT = 128


@pytest.fixture
def node(tmp_path: Path, start: Callable[..., Process]) -> Process:
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    return start(Home(tmp_path / "home"))


@pytest.fixture
def crowd() -> Iterator[ExitStack]:
    with ExitStack() as held:
        yield held


def connected(node: Process, crowd: ExitStack) -> None:
    caller = crowd.enter_context(socket.socket(socket.AF_UNIX))
    caller.setblocking(False)
    caller.connect(str(node.home.socket))


def test_a_client_waits_when_a_busy_node_has_many_pending_connections(
    node: Process, crowd: ExitStack
) -> None:
    node.signal(signal.SIGSTOP)
    again = threading.Timer(AWAY_S, node.signal, [signal.SIGCONT])
    again.start()
    for _ in range(WAITING_COUNT):
        connected(node, crowd)
    with node.client() as client:
        assert client.remember("otters hold hands")["sequence"] == 1
    again.join()


def test_a_client_waits_when_the_accept_queue_is_full(tmp_path: Path, crowd: ExitStack) -> None:
    path = tmp_path / "control.sock"
    listening = crowd.enter_context(socket.socket(socket.AF_UNIX))
    listening.bind(str(path))
    listening.listen(0)
    first = crowd.enter_context(socket.socket(socket.AF_UNIX))
    first.connect(str(path))
    accepting = threading.Timer(AWAY_S, lambda: crowd.enter_context(listening.accept()[0]))
    accepting.start()
    with closing(Remote(path)):
        accepting.join()


def test_a_late_answer_is_not_delivered_to_the_next_call(node: Process) -> None:
    with closing(Remote(node.home.socket, AWAY_S)) as link:
        node.signal(signal.SIGSTOP)
        with pytest.raises(TransportError, match="is not responding"):
            link.call("agents", {})
        node.signal(signal.SIGCONT)
        link._patience_s = None  # a busy machine may need longer than `AWAY_S` to answer
        assert "namespace" in link.call("destination", {})


def test_a_client_outlives_its_node(node: Process, start: Callable[..., Process]) -> None:
    with node.client() as client:
        assert client.status()
        node.stop()
        for _ in range(2):
            with pytest.raises(TransportError):
                client.status()
        start(node.home)
        assert client.status()


@pytest.mark.integration
def test_a_connection_kept_over_a_restart_serves_the_next_call(
    node: Process, start: Callable[..., Process]
) -> None:
    with node.client() as client:
        assert client.remember("otters hold hands")["sequence"] == 1
        node.stop()
        start(node.home)
        assert client.remember("otters sleep afloat")["sequence"] == 2


def test_a_pending_call_fails_when_the_client_is_closed(node: Process) -> None:
    client = node.client()
    node.signal(signal.SIGSTOP)
    with ThreadPoolExecutor(WAITING_COUNT) as threads:
        asked = [threads.submit(client.status) for _ in range(WAITING_COUNT)]
        wait(asked, AWAY_S)
        client.close()
        told, late = wait(asked, SILENCE_S / 2)
    assert late == set()
    assert {type(each.exception()) for each in told} == {TransportError, StateError}
    assert all("closed" in str(each.exception()) for each in told)


def test_an_unserialisable_argument_is_refused_like_other_bad_input(node: Process) -> None:
    with node.client() as client:
        with pytest.raises(ConfigError, match="set is not"):
            client.call("remember", text="otters hold hands", tags={"sea"})
        assert client.remember("otters hold hands")["sequence"] == 1


def test_a_closed_client_does_not_reconnect(node: Process) -> None:
    with node.client() as client:
        pass
    for _ in range(2):
        with pytest.raises(StateError, match="closed"):
            client.status()


def test_the_timeout_applies_to_threads_that_share_a_connection(node: Process) -> None:
    node.signal(signal.SIGSTOP)
    with (
        closing(Remote(node.home.socket, AWAY_S)) as link,
        ThreadPoolExecutor(WAITING_COUNT) as threads,
    ):
        asked = [threads.submit(link.call, "agents", {}) for _ in range(WAITING_COUNT)]
        told, late = wait(asked, WAITING_COUNT * AWAY_S / 3)
    assert late == set()
    assert {str(each.exception()) for each in told} == {"the node is not responding"}


def test_the_timeout_can_be_infinite(node: Process) -> None:
    for endless_s in (math.inf, 1e12):
        with closing(Remote(node.home.socket, endless_s)) as link:
            assert "namespace" in link.call("destination", {})


def test_the_timeout_applies_to_an_answer_that_arrives_slowly(
    tmp_path: Path, crowd: ExitStack
) -> None:
    listening = crowd.enter_context(socket.socket(socket.AF_UNIX))
    listening.bind(str(tmp_path / "control.sock"))
    listening.listen()
    link = crowd.enter_context(closing(Remote(tmp_path / "control.sock", AWAY_S)))
    served = crowd.enter_context(listening.accept()[0])
    is_over = threading.Event()

    def crumble() -> int:
        count = 0
        while not is_over.wait(AWAY_S / 4) and count < WAITING_COUNT:
            count += served.send(b" ")
        return count

    with ThreadPoolExecutor(1) as threads:
        crumbs = threads.submit(crumble)
        with pytest.raises(TransportError, match="is not responding"):
            link.call("status", {})
        is_over.set()
        assert crumbs.result() < WAITING_COUNT


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_a_forked_process_does_not_read_its_parents_answers(node: Process) -> None:
    with node.client() as client:
        child = os.fork()
        if child == 0:
            refused = False
            try:
                client.status()
            except StateError:
                client.close()
                refused = True
            finally:
                os._exit(0 if refused else 1)
        assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 0
        assert client.status()


def test_local_clients_exhaust_neither_descriptors_nor_the_operators_access(
    tmp_path: Path, start: Callable[..., Process], crowd: ExitStack
) -> None:
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    node = start(Home(tmp_path / "home"), descriptor_count_max=DESCRIPTOR_COUNT)
    first = crowd.enter_context(node.client())
    for _ in range(DESCRIPTOR_COUNT):
        connected(node, crowd)
    with node.client() as client:
        assert client.status()
        assert first.remember("otters hold hands")["sequence"] == 1
        assert client.call("stop") == {}
    assert node.wait() == 0


@pytest.mark.integration
@pytest.mark.parametrize("hard_limit", [256, 2_048])
def test_a_low_limit_of_open_files_resets_no_call(tmp_path, start, crowd, hard_limit):
    (address,) = free_addresses(1)
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    config.amend(tmp_path / "home" / "config.toml", http=address)
    node = start(Home(tmp_path / "home"), descriptor_count=256, descriptor_count_max=hard_limit)
    operator = crowd.enter_context(node.client())
    items = [{"name": name} for name in ("one", "two", "three")]
    agents = operator.call("agent_issue_many", items=items, tokens=True)["agents"]
    callers = [crowd.enter_context(closing(HTTPConnection(address))) for _ in range(120)]
    node.signal(signal.SIGSTOP)
    for caller, agent in zip(callers, agents * 40, strict=True):
        headers = {"Authorization": f"Bearer {agent['token']}"}
        caller.request("POST", "/v1/remember", '{"text": "pump"}', headers)
    node.signal(signal.SIGCONT)
    statuses = Counter(crowd.enter_context(caller.getresponse()).status for caller in callers)
    assert statuses.keys() <= ({200, 429, 503} if hard_limit == 256 else {200})
    assert len(operator.call("list", count=200)["memories"]) == statuses[200] > 0
    assert f"process_max_fds {hard_limit}" in operator.call("exposition")["text"]
