"""A bug in an operation fails only that request, and stopping the node fails none."""

from __future__ import annotations

import io
import json
import pickle
from collections.abc import Callable, Sequence
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
import trio
import trio.testing

from hive.api.calls.operation import DECLARED, Operation
from hive.api.errors import from_plain, to_plain
from hive.client.remote import Remote
from hive.errors import CustodyUnavailable, HiveError, NotPermitted, Refused, StoreError
from hive.node.home import Home, initialise
from hive.node.node import running
from hive.node.reporting.logs import Log
from hive.protocol.ports import Write
from hive.server import control
from hive.store.errors import StoreFull


async def defective(call: object) -> dict[str, Any]:
    raise ZeroDivisionError("a bug")


async def unspeakable(call: object) -> dict[str, Any]:
    return {"value": object()}


def test_a_bug_in_an_operation_is_reported_and_logged_and_the_node_keeps_running(
    tmp_path: Path, monkeypatch
) -> None:
    for handler in (defective, unspeakable):
        monkeypatch.setitem(DECLARED, handler.__name__, Operation(handler.__name__, handler))
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    home, lines = Home(tmp_path / "home"), io.StringIO()

    async def main() -> list[dict[str, Any]]:
        settings = home.settings()
        async with running(home, settings, None, is_online=False, log=Log(lines)) as node:
            responses = []
            async with trio.open_nursery() as nursery:
                await nursery.start(control.serve, node)
                async with await trio.open_unix_socket(home.socket) as stream:
                    for verb in (b"defective", b"unspeakable", b"status"):
                        await stream.send_all(b'{"verb": "%b"}\n' % verb)
                        responses.append(json.loads(await stream.receive_some()))
                nursery.cancel_scope.cancel()
            return responses

    broken, mute, well = trio.run(main)
    assert "ZeroDivisionError" in broken["error"]["message"]
    assert "TypeError" in mute["error"]["message"]
    assert well["ok"]["node"]["name"] == "laptop"
    assert "verb_failed" in lines.getvalue()


@pytest.mark.parametrize(
    ("raised", "heard"),
    [
        (CustodyUnavailable, CustodyUnavailable),
        (StoreFull, StoreError),
        (NotPermitted, NotPermitted),
    ],
)
def test_an_internal_error_is_reported_as_the_nodes_fault(
    raised: type[HiveError], heard: type[HiveError]
) -> None:
    plain = to_plain(raised("it did not serve", hint="wait"))
    told = from_plain(plain)
    assert (type(told), str(told), told.hint) == (heard, "it did not serve", "wait")


def test_a_refusal_survives_pickling() -> None:
    refused = Refused("not_covered", 5, detail="acme/pumps", hint="ask acme")
    told = pickle.loads(pickle.dumps(refused))
    assert (type(told), str(told), vars(told)) == (Refused, str(refused), vars(refused))


def test_a_write_in_progress_is_answered_when_the_node_stops(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    home = Home(tmp_path / "home")
    answers: list[dict[str, Any]] = []

    def ask() -> None:
        with closing(Remote(home.socket)) as link:
            answers.append(link.call("remember", {"text": "otters hold hands"}))

    async def main() -> None:
        async with running(home, home.settings(), None, is_online=False) as node:
            submit, is_asked = node.store.submit, trio.Event()
            held: list[tuple[Sequence[Write], Callable[[HiveError | None], None]]] = []

            def hold(writes: Sequence[Write], done: Callable[[HiveError | None], None]) -> None:
                held.append((writes, done))
                is_asked.set()

            async def go_on() -> None:
                await trio.testing.wait_all_tasks_blocked()
                for each in held:
                    submit(*each)

            async with trio.open_nursery() as asking, trio.open_nursery() as serving:
                await serving.start(control.serve, node)
                monkeypatch.setattr(node.store, "submit", hold)
                asking.start_soon(trio.to_thread.run_sync, ask)
                await is_asked.wait()
                serving.cancel_scope.cancel()
                asking.start_soon(go_on)
            monkeypatch.undo()

    trio.run(main)
    assert [answer["sequence"] for answer in answers] == [1]


def test_pipelined_requests_do_not_starve_other_tasks(tmp_path: Path, monkeypatch) -> None:
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    home = Home(tmp_path / "home")
    turn_count, request_count = 0, 50
    turns_at_request = []
    parse = control._parse

    def note_turn(api, line):
        turns_at_request.append(turn_count)
        return parse(api, line)

    async def main() -> None:
        nonlocal turn_count
        async with (
            running(home, home.settings(), None, is_online=False) as node,
            trio.open_nursery() as nursery,
        ):
            await nursery.start(control.serve, node)
            async with await trio.open_unix_socket(home.socket) as stream:
                await stream.send_all(b"malformed, so answered at once\n" * request_count)
                while len(turns_at_request) < request_count:
                    turn_count += 1
                    await trio.lowlevel.checkpoint()
            nursery.cancel_scope.cancel()

    monkeypatch.setattr(control, "_parse", note_turn)
    trio.run(main)
    assert turns_at_request[-1] - turns_at_request[0] >= request_count // 2
