"""The contract of `hive.client.links`, on embedded, socket, URL and failover links."""

import asyncio
import copy
import gc
import math
import pickle
import signal
import socket
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import aclosing, closing, contextmanager, suppress
from functools import partial
from itertools import count
from types import SimpleNamespace

import anyio
import httpx2
import psutil
import pytest
import trio

from hive import AsyncClient, ConfigError, StateError, TransportError, connect, initialise
from hive.client import owner
from hive.client.connections import CALL_COUNT_MAX
from tests.client.helpers import run_program, texts_in
from tests.support.node.node_world import PATIENCE_S, eventually

LINKS = ["embedded", "socket", "url", "failover"]
BACKENDS = ["asyncio", "trio"]
backends = pytest.mark.parametrize("backend", BACKENDS)
_NUMBERS = count()


@pytest.fixture(scope="module")
def places(served, tmp_path_factory):
    """For each link, the arguments of `connect`, and the node behind it."""
    home = tmp_path_factory.mktemp("links") / "home"
    initialise(home, listen="127.0.0.1:0")
    with connect(home), socket.socket() as unserved:
        unserved.bind(("127.0.0.1", 0))
        urls = [f"http://127.0.0.1:{unserved.getsockname()[1]}", served.url]
        node = served.living.node
        yield {
            "embedded": ({"home": str(home)}, owner._OWNERS[str(home.resolve())]._api.node),
            "socket": ({"home": served.home}, node),
            "url": ({"home": served.url, "token": served.token}, node),
            "failover": ({"home": dict.fromkeys(urls, served.token)}, node),
        }


@pytest.fixture(params=LINKS)
def place(request, places):
    arguments, node = places[request.param]
    namespace = f"home/contract-{next(_NUMBERS)}"

    def await_waiters(count):
        eventually(lambda: node.agents.waiting_count == count, f"{count} calls wait")

    def texts():
        with connect(**arguments) as hive:
            return sorted(memory["text"] for memory in hive.memories(namespace=namespace))

    with connect(**arguments) as hive:
        poll = {"cursor": hive.changes(namespace=namespace)["cursor"], "wait_s": 60}
    yield SimpleNamespace(
        arguments=arguments,
        here={"namespace": namespace},
        poll={"namespace": namespace, **poll},
        await_waiters=await_waiters,
        texts=texts,
    )
    await_waiters(0)


class LoopPerCall:
    """An `AsyncClient` with the interface of `Client`. Each call runs in a new event loop."""

    def __init__(self, backend, **arguments):
        self.client = AsyncClient(**arguments)
        self._backend = backend

    def call(self, verb, **arguments):
        return anyio.run(partial(self.client.call, verb, **arguments), backend=self._backend)

    def close(self):
        anyio.run(self.client.aclose, backend=self._backend)


@pytest.fixture(params=["sync", *BACKENDS])
def open_client(request):
    opened = []

    def open_one(**arguments):
        make = connect if request.param == "sync" else partial(LoopPerCall, request.param)
        opened.append(make(**arguments))
        return opened[-1]

    yield open_one
    for client in opened:
        client.close()


# Threads and event loops.


def test_threads_get_their_own_results_while_another_waits(place, open_client):
    hive = open_client(**place.arguments)

    def write_and_read(text):
        made = hive.call("remember", text=text, namespace="home/threads")
        return hive.call("get", id=made["id"])["text"]

    texts = [f"note {number}" for number in range(6)]
    with ThreadPoolExecutor(4) as threads:
        waiting = threads.submit(hive.call, "changes", **place.poll)
        place.await_waiters(1)
        assert list(threads.map(write_and_read, texts)) == texts
        assert not waiting.done()
        hive.call("remember", text="wakes it", **place.here)
        assert [change["text"] for change in waiting.result()["changes"]] == ["wakes it"]


def test_closing_fails_another_threads_call_and_later_ones(place, open_client):
    hive = open_client(**place.arguments)
    with ThreadPoolExecutor(1) as threads:
        waiting = threads.submit(hive.call, "changes", **place.poll)
        place.await_waiters(1)
        hive.close()
        with pytest.raises((TransportError, StateError), match="closed"):
            waiting.result(PATIENCE_S / 2)
    with pytest.raises(StateError, match="closed"):
        hive.call("remember", text="too late", **place.here)
    assert place.texts() == []


def test_one_client_serves_asyncio_and_trio_in_turn_and_leaks_no_connection(place):
    hive = AsyncClient(**place.arguments)
    process = psutil.Process()
    anyio.run(hive.capabilities)
    before = process.num_fds()
    for number, backend in enumerate(BACKENDS * 3):
        anyio.run(partial(hive.remember, str(number), **place.here), backend=backend)
    eventually(lambda: process.num_fds() <= before, "the connections are closed")
    asyncio.run(hive.aclose())
    assert place.texts() == list("012345")


@pytest.mark.filterwarnings("ignore::ResourceWarning")
@pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")
def test_loops_that_are_closed_by_hand_work_too(place):
    hive = AsyncClient(**place.arguments)
    for text in "abc":
        loop = asyncio.new_event_loop()
        loop.run_until_complete(hive.remember(text, **place.here))
        loop.close()
    asyncio.run(hive.aclose())
    del hive, loop
    gc.collect()
    assert place.texts() == list("abc")


def test_more_tasks_than_connections_take_turns_across_loops(place):
    hive = AsyncClient(**place.arguments)

    async def crowd():
        calls = (hive.destination(**place.here) for _ in range(CALL_COUNT_MAX // 2 + 2))
        return {found["namespace"] for found in await asyncio.gather(*calls)}

    with ThreadPoolExecutor(2) as threads:
        found = list(threads.map(asyncio.run, [crowd(), crowd()]))
    asyncio.run(hive.aclose())
    assert found == [{place.here["namespace"]}] * 2


@pytest.mark.parametrize("is_async", [False, True], ids=["sync", "async"])
def test_long_polls_do_not_delay_other_calls(place, is_async, monkeypatch):
    for module in ("http", "pool", "remote"):
        monkeypatch.setattr(f"hive.client.{module}.CALL_COUNT_MAX", 1)
    make = partial(LoopPerCall, "asyncio") if is_async else connect
    with ThreadPoolExecutor(2) as threads, closing(make(**place.arguments)) as hive:
        polls = [threads.submit(hive.call, "changes", **place.poll) for _ in range(2)]
        place.await_waiters(2)
        hive.call("remember", text="wakes them", **place.here)
        assert all(poll.result()["changes"] for poll in polls)


def test_the_sync_client_works_inside_tasks(place):
    async def main(text):
        with connect(**place.arguments) as hive:
            hive.remember(text, **place.here)

    trio.run(main, "in trio")
    asyncio.run(main("in asyncio"))
    assert place.texts() == ["in asyncio", "in trio"]


@backends
def test_idle_watches_take_no_thread(place, backend):
    async def watch(hive, heard):
        async with aclosing(hive.watch(**place.here)) as changes:
            heard.append((await anext(changes))["text"])

    async def main():
        heard = []
        limiter = anyio.to_thread.current_default_thread_limiter()
        limiter.total_tokens = 1
        async with AsyncClient(**place.arguments) as hive, anyio.create_task_group() as tasks:
            for _ in range(3):
                tasks.start_soon(watch, hive, heard)
            await anyio.to_thread.run_sync(place.await_waiters, 3)
            assert limiter.borrowed_tokens == 0
            await hive.remember("news", **place.here)
        return heard

    assert anyio.run(main, backend=backend) == ["news"] * 3


# Time limits and cancellation.


def test_patience_ends_a_call_and_leaves_the_client_usable(place, open_client):
    hive = open_client(**place.arguments, patience_s=0.2)
    with pytest.raises(TransportError):
        hive.call("changes", **place.poll)
    place.await_waiters(0)

    def destination():
        with suppress(TransportError):  # the machine may be busy
            return hive.call("destination", **place.here)

    assert eventually(destination, "it answers")["namespace"] == place.here["namespace"]


def test_patience_may_be_infinite_but_not_invalid(place, open_client):
    assert open_client(**place.arguments, patience_s=math.inf).call("destination")
    for invalid in (-1, math.nan, "5"):
        with pytest.raises(ConfigError, match="patience_s"):
            open_client(**place.arguments, patience_s=invalid)


def test_patience_applies_to_a_response_that_trickles():
    def trickle(listening):
        with listening.accept()[0] as connection, suppress(OSError):
            connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 1000000\r\n\r\n")
            while not is_over.wait(0.01):
                connection.sendall(b" ")

    is_over = threading.Event()
    with socket.create_server(("127.0.0.1", 0)) as listening, ThreadPoolExecutor(2) as threads:
        threads.submit(trickle, listening)
        url = f"http://127.0.0.1:{listening.getsockname()[1]}"
        with connect(url, token="t", patience_s=0.5) as hive:
            try:
                assert isinstance(threads.submit(hive.list).exception(PATIENCE_S), TransportError)
            finally:
                is_over.set()


@backends
def test_cancelling_ends_a_long_poll_and_sends_no_later_write(place, backend):
    async def main():
        async with AsyncClient(**place.arguments) as hive:
            async with anyio.create_task_group() as tasks:
                tasks.start_soon(partial(hive.changes, **place.poll))
                await anyio.to_thread.run_sync(place.await_waiters, 1)
                tasks.cancel_scope.cancel()
                await hive.remember("cancelled before it was sent", **place.here)
            await anyio.to_thread.run_sync(place.await_waiters, 0)
            await hive.remember("afterwards", **place.here)

    anyio.run(main, backend=backend)
    assert place.texts() == ["afterwards"]


def test_a_cancelled_first_call_leaves_the_client_usable(place):
    async def main():
        async with aclosing(AsyncClient(**place.arguments)) as hive:
            first = asyncio.create_task(hive.list())
            await asyncio.sleep(0)
            assert first.cancel()
            await hive.remember("second", **place.here)

    asyncio.run(main())
    assert place.texts() == ["second"]


# Signal handlers and the program's exceptions.


@contextmanager
def signalled_while_waiting(place, handler):
    def send():
        place.await_waiters(1)
        signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)

    previous = signal.signal(signal.SIGUSR1, handler)
    try:
        with ThreadPoolExecutor(1) as threads:
            sending = threads.submit(send)
            yield
            sending.result()
    finally:
        signal.signal(signal.SIGUSR1, previous)


def test_a_signal_handler_writes_in_the_middle_of_a_call(place):
    with (
        connect(**place.arguments) as hive,
        signalled_while_waiting(place, lambda *_: hive.remember("stopping", **place.here)),
    ):
        assert [change["text"] for change in hive.changes(**place.poll)["changes"]] == ["stopping"]


def test_a_signal_handler_closes_the_client_in_the_middle_of_a_call(place):
    with (
        connect(**place.arguments) as hive,
        signalled_while_waiting(place, lambda *_: hive.close()),
        pytest.raises((TransportError, StateError), match="closed"),
    ):
        hive.changes(**place.poll)


@pytest.mark.parametrize("kind", [TimeoutError, ConnectionResetError, ValueError, SystemExit])
@pytest.mark.parametrize("is_watch", [False, True], ids=["call", "watch"])
def test_the_exception_of_a_signal_handler_passes_through(place, kind, is_watch):
    own = kind("timed out")

    def on_alarm(number, frame):
        raise own

    with connect(**place.arguments) as hive:
        wait = (
            hive.watch(**place.here).__next__ if is_watch else partial(hive.changes, **place.poll)
        )
        with signalled_while_waiting(place, on_alarm), pytest.raises(kind) as caught:
            wait()
        assert caught.value is own
        place.await_waiters(0)
        assert "id" in hive.remember("afterwards", **place.here)


@pytest.mark.parametrize("is_failover", [False, True], ids=["url", "failover"])
def test_the_exception_of_a_token_function_passes_through(served, open_client, is_failover):
    own = httpx2.ConnectError("the identity provider is down")

    def token():
        raise own

    arguments = (
        {"home": {served.url: token}} if is_failover else {"home": served.url, "token": token}
    )
    with pytest.raises(httpx2.ConnectError) as caught:
        open_client(**arguments).call("list")
    assert caught.value is own


# Other processes.


def test_pickling_names_the_remedy(place):
    with connect(**place.arguments) as hive:
        for client in (hive, AsyncClient(**place.arguments)):
            assert copy.copy(client) is client
            with pytest.raises(StateError, match="connect in each process"):
                pickle.dumps(client)
            with pytest.raises(TypeError):
                copy.deepcopy(client)


_OPEN_ALL = """
import asyncio
from hive import AsyncClient, connect

writers = {}
for link, arguments in LINKS.items():
    writers[f"sync {link}"] = lambda text, hive=connect(**arguments): hive.remember(text, **HERE)
    writers[f"async {link}"] = lambda text, client=AsyncClient(**arguments): asyncio.run(
        client.remember(text, **HERE)
    )
"""
_NAMES = sorted(f"{mode} {link}" for mode in ("sync", "async") for link in LINKS)


@pytest.fixture
def program(places, served, tmp_path):
    """Runs a program that has a store of its own. Returns what it told, and the stored texts."""
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    links = {link: arguments for link, (arguments, _) in places.items()}
    links["embedded"] = {"home": str(tmp_path / "home")}
    here = {"namespace": f"home/program-{next(_NUMBERS)}"}

    def run(source):
        told = run_program(source, LINKS=links, HERE=here)
        assert (tmp_path / "home/store/hive.lock").read_bytes() == b""
        remote = [memory["text"] for memory in served.operator.memories(**here)]
        return told, sorted(remote + texts_in(tmp_path / "home"))

    return run


@pytest.mark.integration
def test_an_exit_handler_writes_also_if_it_was_registered_first(program):
    first = "import atexit\natexit.register(lambda: [w(name) for name, w in writers.items()])"
    told, texts = program(first + _OPEN_ALL)
    assert (told["stderr"], texts) == ("", _NAMES)


@pytest.mark.integration
def test_a_forked_child_is_refused_and_leaves_its_parent_working(program):
    told, texts = program(
        _OPEN_ALL
        + """
import gc, warnings
warnings.simplefilter("ignore", DeprecationWarning)
for name, write in writers.items():
    write(name)
unused = AsyncClient(**LINKS["socket"])
if os.fork() == 0:
    tell("inherited", [outcome(write, "by the child") for write in writers.values()])
    tell("reopened", outcome(connect, **LINKS["embedded"]))
    asyncio.run(unused.remember("opened by the child", **HERE))
    for write in writers.values():
        client = write.__defaults__[0]
        asyncio.run(client.aclose()) if isinstance(client, AsyncClient) else client.close()
    del writers, write, client
    gc.collect()
    sys.exit()
tell("child", os.wait()[1])
tell("holder", int(open(LINKS["embedded"]["home"] + "/store/hive.lock").read()) == os.getpid())
for name, write in writers.items():
    write(name)
"""
    )
    assert (told["child"], told["holder"], told["stderr"]) == (0, True, "")
    for said in (*told["inherited"], told["reopened"]):
        assert said.startswith("StateError")
        assert "fork" in said
    assert texts == sorted([*_NAMES, *_NAMES, "opened by the child"])


@pytest.mark.integration
def test_under_gevent_a_node_works_and_the_store_names_the_remedy(program):
    pytest.importorskip("gevent")
    told, texts = program("""
        from gevent import monkey

        monkey.patch_all()
        import gevent
        from hive import connect

        tell("embedded", outcome(connect, **LINKS.pop("embedded")))
        for link, arguments in LINKS.items():
            with connect(**arguments) as hive:
                cursor = hive.changes(**HERE)["cursor"]
                waiting = gevent.spawn(hive.changes, cursor=cursor, wait_s=60, **HERE)
                writes = [gevent.spawn(hive.remember, link, **HERE) for _ in range(40)]
                gevent.joinall([waiting, *writes], raise_error=True)
                assert waiting.value["changes"]
    """)
    assert "`hive up`" in told["embedded"]
    assert texts == sorted(LINKS[1:] * 40)
