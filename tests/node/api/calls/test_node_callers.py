"""Hundreds of local clients call one node. Each gets its own answer or a clear error."""

from __future__ import annotations

import math
import os
import signal
import socket
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import ExitStack, closing, suppress
from pathlib import Path

import pytest
from node_processes import Process

from hive.client.remote import SILENCE_S, Remote
from hive.errors import ConfigError, StateError, TransportError
from hive.node import clocks
from hive.node.home import Home, initialise
from hive.server.control import SESSION_COUNT_MAX
from hive.wire.clock import SECOND_US

WAITING_COUNT = 100
AWAY_S = 0.3
DESCRIPTOR_COUNT = 128
SERVED_AGAIN_US = 5 * SECOND_US


@pytest.fixture
def node(tmp_path: Path, start: Callable[..., Process]) -> Process:
    initialise(tmp_path / "home", listen="127.0.0.1:0", upgraded=True)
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


def is_served_soon(node: Process) -> bool:
    """Whether a new client is served once the node has noticed that others disconnected."""
    until_us = clocks.read().monotonic_us + SERVED_AGAIN_US
    while clocks.read().monotonic_us < until_us:
        with node.client() as client, suppress(StateError):
            return bool(client.status())
    return False


def test_a_client_over_the_connection_limit_gets_a_clear_error(
    node: Process, crowd: ExitStack
) -> None:
    for _ in range(SESSION_COUNT_MAX):
        crowd.enter_context(node.client()).call("destination")
    with node.client() as client, pytest.raises(StateError, match="connected clients") as told:
        client.status()
    assert told.value.hint
    crowd.close()
    assert is_served_soon(node)


def test_a_node_at_its_connection_limit_can_still_be_stopped(
    node: Process, crowd: ExitStack
) -> None:
    for _ in range(SESSION_COUNT_MAX + 1):
        connected(node, crowd)
    with node.client() as client:
        assert client.call("stop") == {}
    assert node.wait() == 0


def test_local_clients_cannot_exhaust_the_nodes_file_descriptors(
    tmp_path: Path, start: Callable[..., Process], crowd: ExitStack
) -> None:
    initialise(tmp_path / "home", listen="127.0.0.1:0", upgraded=True)
    node = start(Home(tmp_path / "home"), descriptor_count_max=DESCRIPTOR_COUNT)
    first = crowd.enter_context(node.client())
    for _ in range(DESCRIPTOR_COUNT):
        connected(node, crowd)
    with node.client() as client, pytest.raises(StateError, match="connected clients"):
        client.status()
    assert first.remember("otters hold hands")["sequence"] == 1
