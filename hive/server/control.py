"""Serves the operations on a Unix socket in the node's home, one JSON object per line.

A request is `{"verb": …, "arguments": {…}}` and the response `{"ok": …}` or `{"error": …}`. Only
the owner of the home can open the socket, so the caller is the operator. A client restricts itself
to one agent with `"token"` or `"as_agent"`. It then writes `"operation"` in place of `"verb"`, so
that a version 0.1 node rejects the request instead of running it unrestricted.

An error has `type`, the more specific `code`, `message`, `hint`, `reason` and `step`. `has_line`
marks a message that starts with a line number of the submitted policy.
"""

from __future__ import annotations

import contextlib
import json
import resource
import socket
from functools import partial
from typing import Any, Final

import trio

from hive.api.calls.pacing import encode_result
from hive.api.errors import to_plain
from hive.api.service import Api
from hive.errors import HiveError, MalformedFrame, StateError, StoreError
from hive.node.concurrency.turns import UNLIMITED, Patience
from hive.node.node import Node
from hive.server.hangup import has_hung_up

LINE_BYTES_MAX: Final = 256 * 1024 * 1024
CHUNK_BYTES: Final = 256 * 1024
SESSION_COUNT_MAX: Final = 256
"""Programs that are connected at once; fewer where the system gives the node few descriptors."""
DESCRIPTOR_SHARE: Final = 4
"""One in so many is theirs: a node that can open neither file nor socket ends."""
LATE_COUNT_MAX: Final = 8
"""Programs beyond those that are heard out all the same: one of them may stop the node."""
LATE_PATIENCE_S: Final = 1
BACKLOG_COUNT: Final = 1_024
"""Programs that wait to be accepted while the node is busy; others are refused by the kernel."""
LAST_ANSWERS_S: Final = 2
"""How long a node that stops works for those who asked before; what they wrote may be kept."""

_Answering = dict[trio.CancelScope, None]


async def serve(node: Node, *, task_status: trio.TaskStatus[None]) -> None:
    """Accepts control connections until cancelled; who asked before that still has an answer."""
    node.home.socket.unlink(missing_ok=True)  # stale, and perhaps at an earlier release's path
    path = node.home.socket
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    path = node.home.socket  # its folder is there now: is it ours?
    path.unlink(missing_ok=True)
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as listening:
        try:
            listening.bind(str(path))
        except OSError as error:
            raise StoreError(
                f"{path} cannot be created: {error}", hint="check the socket's directory"
            ) from None
        path.chmod(0o600)  # nobody can connect before `listen`
        listening.listen(BACKLOG_COUNT)
        listener = trio.SocketListener(trio.socket.from_stdlib_socket(listening.dup()))
        api = Api(node)
        task_status.started()
        try:
            async with trio.open_nursery() as nursery:
                try:
                    await _accept(api, listener, nursery)
                finally:
                    path.unlink(missing_ok=True)  # who comes now finds no node
        finally:
            with trio.CancelScope(shield=True):
                await listener.aclose()


async def _accept(api: Api, listener: trio.SocketListener, nursery: trio.Nursery) -> None:
    count_max, answering = _session_count_max(), _Answering()
    try:
        while True:
            stream = await listener.accept()
            if len(nursery.child_tasks) < count_max:
                nursery.start_soon(_session, api, stream, answering)
            elif len(nursery.child_tasks) < count_max + LATE_COUNT_MAX:
                nursery.start_soon(_hear_out, api, stream, count_max)
            else:
                await _turn_away(stream, count_max)
    finally:
        for scope in answering:
            scope.deadline = trio.current_time() + LAST_ANSWERS_S


def _session_count_max() -> int:
    count_max, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    if count_max == resource.RLIM_INFINITY:
        return SESSION_COUNT_MAX
    return min(SESSION_COUNT_MAX, count_max // DESCRIPTOR_SHARE)


async def _hear_out(api: Api, stream: trio.SocketStream, count: int) -> None:
    """Programs that keep their connections keep nobody from stopping the node."""
    line = b""
    async with stream:
        with trio.move_on_after(LATE_PATIENCE_S), contextlib.suppress(trio.BrokenResourceError):
            line = await stream.receive_some(CHUNK_BYTES)
        if not _is_stop(line):
            await _turn_away(stream, count)
            return
        with trio.CancelScope(shield=True), contextlib.suppress(trio.BrokenResourceError):
            await stream.send_all(await _answered(api, line))


def _is_stop(line: bytes) -> bool:
    try:
        return bool(json.loads(line)["verb"] == "stop")
    except (ValueError, KeyError, TypeError, RecursionError):
        return False


async def _turn_away(stream: trio.SocketStream, count: int) -> None:
    """Says why before the connection closes; whoever asks reads it in place of an answer."""
    crowded = StateError(
        f"this node has reached its limit of {count} connected clients",
        hint="close unused connections, or try again later",
    )
    with contextlib.suppress(trio.BrokenResourceError):
        async with stream:
            await stream.send_all(_failure(crowded))


async def _session(api: Api, stream: trio.SocketStream, answering: _Answering) -> None:
    """One client; whatever it says wrongly ends its session and nothing else."""
    buffer = bytearray()
    patience = Patience(is_gone=partial(has_hung_up, stream.socket))
    try:
        async with stream:
            while True:
                line = await _line(stream, buffer)
                if line is None:
                    return
                await trio.lowlevel.checkpoint_if_cancelled()
                with trio.CancelScope(shield=True) as scope:
                    answering[scope] = None
                    try:
                        await stream.send_all(await _answered(api, line, patience))
                    finally:
                        del answering[scope]
    except (trio.BrokenResourceError, trio.ClosedResourceError, MalformedFrame):
        return


async def _line(stream: trio.SocketStream, buffer: bytearray) -> bytes | None:
    searched = 0
    while (end := buffer.find(b"\n", searched)) < 0:
        searched = len(buffer)
        if searched > LINE_BYTES_MAX:
            raise MalformedFrame("a control message is too long")
        chunk = await stream.receive_some(CHUNK_BYTES)
        if not chunk:
            return None
        buffer += chunk
    line = bytes(buffer[:end])
    del buffer[: end + 1]
    return line


async def _answered(api: Api, line: bytes, patience: Patience = UNLIMITED) -> bytes:
    """The answer; a defect of ours ends this request and not the node."""
    try:
        return await encode_result(await _run(api, line, patience), b'{"ok":', b"}\n")
    except HiveError as error:
        return _failure(error)
    except Exception as defect:  # noqa: BLE001 (told to the user and the log; the node goes on)
        name = type(defect).__name__
        api.node.log.write("error", "verb_failed", reason=f"{name}: {defect}"[:200])
        failed = HiveError(f"internal error: {name}", hint="see the node's log")
        return _failure(failed)


async def _run(api: Api, line: bytes, patience: Patience) -> dict[str, Any]:
    malformed = MalformedFrame("not a control request", hint="use the hive client")
    try:
        request = json.loads(line)
        name = request["operation" if "operation" in request else "verb"]
    except (ValueError, KeyError, TypeError, RecursionError):
        raise malformed from None
    token, agent = request.get("token"), request.get("as_agent")
    if not (isinstance(token, str | None) and isinstance(agent, str | None)):
        raise malformed
    return await api.call(name, request.get("arguments", {}), api.identify(token, agent), patience)


def _failure(error: HiveError) -> bytes:
    return json.dumps({"error": to_plain(error)}).encode() + b"\n"
