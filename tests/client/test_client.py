"""The sync and async clients, against a node process and an embedded node."""

import signal
import socket
from concurrent.futures import ThreadPoolExecutor

import anyio
import pytest

from hive import (
    AsyncClient,
    ConfigError,
    NotFound,
    NotPermitted,
    StateError,
    TransportError,
    Unauthenticated,
    connect,
    initialise,
)
from hive.client import remote
from hive.node.home import Home
from tests.support.node.node_processes import processes

backends = pytest.mark.parametrize("backend", ["asyncio", "trio"])


@pytest.fixture(scope="module")
def node(tmp_path_factory, launcher):
    home = Home(tmp_path_factory.mktemp("clients") / "home")
    initialise(home.path, listen="127.0.0.1:0")
    with processes(launcher) as start:
        yield start(home)


@backends
def test_concurrent_tasks_get_their_own_results(node, backend):
    async def write_and_read(hive, text):
        made = await hive.remember(text)
        assert (await hive.show(id=made["id"]))["body"]["text"] == text

    async def main():
        async with AsyncClient(node.home.path) as hive, anyio.create_task_group() as tasks:
            for number in range(50):
                tasks.start_soon(write_and_read, hive, f"note {number}")
            with pytest.raises(NotFound):
                await hive.show(id="0" * 64)

    anyio.run(main, backend=backend)


@backends
def test_a_cancelled_call_does_not_answer_the_next_one(node, backend):
    async def main():
        async with AsyncClient(node.home.path) as hive:
            with anyio.move_on_after(0.05) as scope:
                await hive.changes(wait_s=60)
            assert scope.cancelled_caught
            assert "id" in await hive.remember("wakes the abandoned call")
            assert "node" in await hive.status()

    anyio.run(main, backend=backend)


@backends
def test_closing_fails_waiting_and_later_calls(node, backend):
    async def wait(hive):
        with pytest.raises(TransportError, match="closed"):
            await hive.changes(wait_s=60)

    async def main():
        async with anyio.create_task_group() as tasks, AsyncClient(node.home.path) as hive:
            tasks.start_soon(wait, hive)
            await anyio.wait_all_tasks_blocked()
        with pytest.raises(StateError, match="closed"):
            await hive.status()

    anyio.run(main, backend=backend)


@pytest.mark.parametrize("patience_s", [None, 0.01])
def test_a_hung_node_is_an_error(node, monkeypatch, patience_s):
    async def main():
        async with AsyncClient(node.home.path, patience_s=patience_s) as hive:
            with pytest.raises(TransportError, match="not responding"):
                await hive.changes(wait_s=5)

    monkeypatch.setattr(remote, "SILENCE_S", 0.1)
    node.signal(signal.SIGSTOP)
    try:
        anyio.run(main)
    finally:
        node.signal(signal.SIGCONT)


@pytest.mark.integration
def test_the_async_client_works_embedded_and_reconnects_after_a_node_restart(tmp_path, start):
    home = Home(tmp_path / "home")
    initialise(home.path, listen="127.0.0.1:0")

    async def embedded():
        async with AsyncClient(home.path, agent="") as hive:
            assert hive.is_embedded
            await hive.remember("offline")
            with pytest.raises(NotPermitted):
                await hive.status()

    async def across_a_restart():
        process = start(home)
        async with AsyncClient(home.path) as hive:
            assert (await hive.remember("before"))["sequence"] == 3
            process.kill()
            start(home)
            assert (await hive.remember("after"))["sequence"] == 4

    anyio.run(embedded, backend="asyncio")
    anyio.run(embedded, backend="trio")
    anyio.run(across_a_restart)


def test_a_socket_client_can_restrict_itself_to_an_agent(node):
    with connect(node.home.path, agent="") as hive:
        assert hive.capabilities()["agent"] == "me"
        with pytest.raises(NotPermitted):
            hive.token_create()


def test_revoking_a_token_ends_its_open_connection_and_long_poll(node):
    with node.client() as operator, ThreadPoolExecutor() as threads:
        made = operator.token_create()
        with connect(node.home.path, token=made["token"] + "\n") as hive:
            waiting = threads.submit(hive.changes, cursor=hive.changes()["cursor"], wait_s=60)
            operator.changes(wait_s=0.1)
            operator.token_revoke(id=made["id"])
            assert isinstance(waiting.exception(), Unauthenticated)
            with pytest.raises(Unauthenticated):
                hive.remember("too late")


@pytest.mark.parametrize("token", ["", "hive_wrong", "\ud800"], ids=ascii)
def test_a_bad_token_never_falls_back_to_the_operator(node, token):
    with connect(node.home.path, token=token) as hive, pytest.raises(Unauthenticated):
        hive.status()


@pytest.mark.parametrize(
    ("url", "options", "error"),
    [
        ("http://{}", {}, Unauthenticated),
        ("http://{}", {"token": "two\nlines"}, Unauthenticated),
        ("http://{}", {"token": "t", "agent": "me"}, ConfigError),
        ("ftp://{}", {"token": "t"}, ConfigError),
        ("http://{}x", {"token": "t"}, ConfigError),
        ("https://{}", {"token": "t", "ca_file": "absent.pem"}, ConfigError),
        ("http://{}", {"token": "t"}, TransportError),
    ],
)
def test_bad_url_settings_raise_a_hive_error(url, options, error):
    with socket.socket() as unserved:
        unserved.bind(("127.0.0.1", 0))
        url = url.format(f"127.0.0.1:{unserved.getsockname()[1]}")
        with pytest.raises(error), connect(url, **options) as hive:
            hive.capabilities()
