"""The clients' `watch` streams, and comes back after a restart without missing an event."""

import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, aclosing, closing
from itertools import islice
from unittest.mock import Mock

import anyio
import pytest

from hive import AsyncClient, ConfigError, TransportError, Unauthenticated, connect
from hive.api import change_stream
from hive.api.errors import from_plain
from hive.client import watching
from hive.errors import ResourceError, StoreError
from hive.node.concurrency import connections
from tests.support.node.node_world import address, eventually
from tests.support.node.server_world import serving


def await_waiters(served, count):
    eventually(lambda: served.living.node.agents.waiting_count == count, f"{count} watches wait")


def collect(target, token, backend, heard, count, **more):
    async def main():
        async with AsyncClient(target, token=token) as hive, aclosing(hive.watch(**more)) as watch:
            while len(heard) < count:
                heard.append((await anext(watch))["text"])

    if backend:
        anyio.run(main, backend=backend)
        return
    with connect(target, token=token) as hive, closing(hive.watch(**more)) as watch:
        heard.extend(change["text"] for change in islice(watch, count))


@pytest.mark.integration
def test_every_kind_of_client_returns_after_a_restart_and_misses_nothing(tmp_path, monkeypatch):
    monkeypatch.setattr(watching, "PAUSE_S_MAX", 1)
    monkeypatch.setattr(watching, "OUTAGE_S_MAX", 60)
    home = tmp_path / "home"
    listen = address()
    with ThreadPoolExecutor(8) as pool:
        with serving(home, listen) as served:
            clients = [
                (target, served.token, backend, {"namespace": "home"})
                for target in (served.url, home)
                for backend in ("", "asyncio", "trio")
            ]
            clients.append(({served.url: served.token}, None, "", {}))
            clients.append((served.url, served.token, "", {"wait_s": 30}))
            heard = [[] for _ in clients]
            done = [
                pool.submit(collect, target, token, backend, texts, 3, **more)
                for (target, token, backend, more), texts in zip(clients, heard, strict=True)
            ]
            await_waiters(served, len(clients))
            served.operator.remember("before")
            eventually(lambda: all(heard), "all have the first event")
        with connect(home) as offline:
            offline.remember("during")
        with serving(home, listen) as served:
            await_waiters(served, len(clients))
            served.operator.remember("after")
            for future in done:
                future.result(60)
    assert heard == [["before", "during", "after"]] * len(clients)


@pytest.mark.parametrize("way", ["url", "home"])
def test_a_watch_uses_one_stream_until_its_token_is_revoked(served, way, monkeypatch):
    token = served.token_of(way)
    with connect(getattr(served, way), token=token) as hive, ExitStack() as stack:
        watch = stack.enter_context(closing(hive.watch(where={"open": True})))
        with monkeypatch.context() as patch:
            patch.setattr(watching._Progress, "poll", None)  # a poll would fail
            for text in ("one", "two\u2028lines", "three"):
                served.operator.remember("closed", namespace=f"home/{way}")
                hive.remember(text, metadata={"open": True})
                assert next(watch)["text"] == text
        served.operator.token_revoke(id=token)
        with pytest.raises(Unauthenticated):
            next(watch)


@pytest.mark.parametrize("way", ["url", "home"])
def test_closing_the_client_ends_a_waiting_watch_and_frees_its_place(served, way, monkeypatch):
    monkeypatch.setattr(change_stream, "HEARTBEAT_S", 600)
    with ThreadPoolExecutor(1) as pool:
        with connect(getattr(served, way), token=served.token) as hive:
            watch = hive.watch()
            served.operator.remember("opens the stream")
            next(watch)
            waiting = pool.submit(next, watch)
            await_waiters(served, 1)
            assert hive.call("destination")
        with pytest.raises(TransportError, match="closed"):
            waiting.result(watching.STREAM_SILENCE_S - 10)
    await_waiters(served, 0)


@pytest.mark.parametrize("backend", ["asyncio", "trio"])
@pytest.mark.parametrize("way", ["url", "home"])
def test_closing_the_async_client_ends_a_waiting_watch(served, way, backend, monkeypatch):
    monkeypatch.setattr(change_stream, "HEARTBEAT_S", 600)

    async def wait(hive):
        with pytest.raises(TransportError, match="closed"):
            await anext(hive.watch())

    async def main():
        with anyio.fail_after(watching.STREAM_SILENCE_S - 10):
            hive = AsyncClient(getattr(served, way), token=served.token)
            async with anyio.create_task_group() as tasks, hive:
                tasks.start_soon(wait, hive)
                await anyio.to_thread.run_sync(await_waiters, served, 1)
                assert await hive.call("destination")

    anyio.run(main, backend=backend)
    await_waiters(served, 0)


def test_an_agent_with_the_most_streams_can_still_make_calls(served, monkeypatch):
    monkeypatch.setattr(connections, "AGENT_CALL_COUNT_MAX", 1)
    monkeypatch.setattr(connections, "AGENT_WATCH_COUNT_MAX", 1)
    with served.http.stream("GET", "/v1/changes/stream") as first:
        with served.http.stream("GET", "/v1/changes/stream") as second:
            assert (first.status_code, second.status_code) == (200, 429)
        assert served.http.post("/v1/destination").is_success
    await_waiters(served, 0)


class Script(threading.Event):
    """A node that gives these answers to polls, and whose streams all fail."""

    def __init__(self, stream_error, *answers):
        super().__init__()
        self.stream_error = stream_error
        self.answers = iter(answers)
        self.requests = []
        self.pauses_s = []

    def call(self, verb, arguments):
        self.requests.append(arguments["wait_s"])
        if isinstance(answer := next(self.answers), Exception):
            raise answer
        return {"changes": [answer], "cursor": answer}

    def stream(self, arguments):
        self.requests.append("stream")
        yield from ()
        raise self.stream_error

    def wait(self, seconds):
        self.pauses_s.append(seconds)

    def take(self, count, *others):
        first = {"changes": [], "cursor": "start"}
        pages = watching.follow({}, first, [self, *others], self)
        return list(islice((change for page in pages for change in page["changes"]), count))


def test_a_watch_polls_a_node_that_has_no_stream():
    node = Script(ConfigError("unknown operation"), "a", "b", "c", Unauthenticated("expired"), "d")
    assert node.take(4) == ["a", "b", "c", "d"]
    assert node.requests == ["stream", 0, "stream", 0, 10, 10, 0]


def test_a_watch_that_polls_tries_a_stream_again_ever_less_often(monkeypatch):
    node = Script(ConfigError("unknown operation"), *range(23))
    clock = Mock(read=lambda: Mock(monotonic_us=node.requests.count(10) * 10**7))
    monkeypatch.setattr(watching, "clocks", clock)
    assert node.take(23) == list(range(23))
    attempt = ["stream", 0]
    assert node.requests == attempt * 2 + [10] * 6 + attempt + [10] * 12 + attempt + [10]


@pytest.mark.parametrize(
    "error",
    [
        ResourceError("overloaded"),
        StoreError("Postgres is starting"),
        from_plain({"code": "StateError", "message": "too many clients", "retryable": True}),
    ],
)
def test_a_watch_keeps_asking_a_full_node_for_a_stream(error):
    node = Script(error, "a", error, "b", "c")
    assert node.take(3) == ["a", "b", "c"]
    assert node.requests == ["stream", 0, "stream", 0, 0, "stream", 0]


def test_a_watch_moves_only_to_a_node_that_accepts_its_cursor():
    lost = TransportError("lost")
    stranger = Script(lost, *[ConfigError("the cursor is damaged")] * 2)
    assert Script(lost, lost, "back").take(1, stranger) == ["back"]
    assert Script(lost, lost).take(2, stranger, Script(lost, "a", "b")) == ["a", "b"]


def test_clients_return_at_different_times_and_give_up_after_a_long_outage(monkeypatch):
    lost = TransportError("lost")
    nodes = [Script(lost, *[lost] * 6, "back") for _ in range(200)]
    assert all(node.take(1) == ["back"] for node in nodes)
    assert {int(2 * node.pauses_s[0]) for node in nodes} == {0, 1, 2, 3}
    assert {int(node.pauses_s[-1] / 10) for node in nodes} == {0, 1, 2}
    monkeypatch.setattr(watching, "OUTAGE_S_MAX", 0)
    with pytest.raises(TransportError):
        Script(lost, lost, "back").take(1)
