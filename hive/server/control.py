"""Serves the operations on a Unix socket in the node's home, one JSON object per line.

A request is `{"call": …, "release": …, "arguments": {…}}` and the response `{"ok": …}` or
`{"error": …}`. `hive.node.outdated` explains `release`; a client without it writes `verb` or
`operation` in place of `call`. Only the owner of the home can open the socket, so the caller is the
operator. A client restricts itself to one agent with `"token"` or `"as_agent"`.

An error has `type`, the more specific `code`, `message`, `hint`, `reason` and `step`. `has_line`
marks a message that starts with a line number of the submitted policy.

The verb `changes_stream` takes the arguments of `changes`, and gets one response for each page and
heartbeat. Its last response is an error.

A session takes a connection slot with its first request. If only the slots for calls are left, it
borrows one for each call. If there is none, only the operator is served. A session without a slot
may be evicted between requests. The node then sends an error before it closes the connection, so a
request that crosses it is known to have had no effect.
"""

from __future__ import annotations

import contextlib
import json
import os
import socket
from collections.abc import Mapping
from functools import partial
from pathlib import Path
from typing import Any, Final, NamedTuple

import trio

from hive.api.calls.call import Caller
from hive.api.calls.pacing import encode_result
from hive.api.errors import to_plain
from hive.api.registry import find_operation
from hive.api.service import Api
from hive.errors import HiveError, MalformedFrame, StateError, StoreError, TransportError
from hive.node.concurrency.answer_budget import Claim
from hive.node.concurrency.connections import Use
from hive.node.concurrency.turns import Patience
from hive.node.node import Node
from hive.node.outdated import NOT_A_REQUEST, RELEASE
from hive.server.hangup import has_hung_up, is_readable, unless_gone
from hive.server.large_answers import LargeAnswer
from hive.server.pending import PendingClients

STREAM_VERB: Final = "changes_stream"
LINE_BYTES_MAX: Final = 256 * 1024 * 1024
CHUNK_BYTES: Final = 256 * 1024
SEND_S: Final = 60
"""How long a client may take to accept more of a response, if slots are scarce."""
SILENT_S: Final = 0.05
"""After this long without a request, a session without a slot may be evicted."""
LATE_PATIENCE_S: Final = 1
"""How long the operator may call agents' operations without a slot, while others need the room."""
BACKLOG_COUNT: Final = 4_096
"""Clients that wait to be accepted. The kernel may allow fewer, and refuses or delays the rest."""
LAST_ANSWERS_S: Final = 2
"""How long a stopping node keeps working on the requests that it has received."""


async def serve(node: Node, *, task_status: trio.TaskStatus[None]) -> None:
    """Accepts control connections until cancelled; who asked before that still has an answer."""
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
        bound = path.stat()
        listening.listen(BACKLOG_COUNT)
        api = Api(node)
        task_status.started()
        async with trio.open_nursery() as nursery:
            try:
                await _accept(api, listening, nursery)
            finally:
                _remove_own(path, bound)  # a new client now finds no node


def _remove_own(path: Path, bound: os.stat_result) -> None:
    """If the home was replaced, the path may lead to the socket of another node."""
    with contextlib.suppress(FileNotFoundError, NotADirectoryError):
        if os.path.samestat(path.stat(), bound):
            path.unlink()


async def _accept(api: Api, listening: socket.socket, nursery: trio.Nursery) -> None:
    slots = api.node.connections
    pending = PendingClients(slots.pending_limit, api.node.log, "control", slots.descriptor_min)
    answering: set[trio.CancelScope] = set()

    def start(stream: trio.SocketStream) -> _Session:
        session = _Session(api, stream, pending)
        nursery.start_soon(session.serve, answering)
        return session

    try:
        await pending.accept(listening, start)
    finally:
        for scope in answering:
            scope.deadline = trio.current_time() + LAST_ANSWERS_S


class _Request(NamedTuple):
    name: Any
    arguments: Any
    caller: Caller
    is_administrative: bool
    """Only the operator may call the operation."""
    is_long_poll: bool


class _Session:
    """One client. A malformed request ends at most its own session."""

    def __init__(self, api: Api, stream: trio.SocketStream, pending: PendingClients) -> None:
        self._api = api
        self._stream = stream
        self._pending = pending
        self._slots = api.node.connections
        self._patience = Patience(is_gone=partial(has_hung_up, stream.socket))
        self._buffer = bytearray()
        self._accepted_at = trio.current_time()
        self._silent_since: float | None = None
        """When it began to wait for the client's next bytes; None while it has work."""
        self._is_refused = False
        """Whether its latest request was malformed, had an invalid token or found no slot."""
        self._has_borrowed_slot = False

    def is_stalled(self) -> bool:
        """Whether the node has been waiting for the client."""
        if self._silent_since is None or is_readable(self._stream.socket):
            return False
        return trio.current_time() - self._silent_since >= SILENT_S

    def evict(self) -> None:
        """Closes the connection. hive's clients open a new one for their next call."""
        error = StateError(
            "the node closed this connection, because it has too many connected clients",
            hint="nothing was done; connect again",
            is_retryable=True,
        )
        with contextlib.suppress(OSError):  # the client has gone
            os.write(self._stream.socket.fileno(), _failure(error))
        self._stream.socket.close()

    async def serve(self, answering: set[trio.CancelScope]) -> None:
        """Answers requests in order. `answering` holds the scope of the one in progress."""
        try:
            while (line := await self._read_line()) is not None:
                await trio.lowlevel.checkpoint_if_cancelled()
                with trio.CancelScope(shield=True) as scope:
                    answering.add(scope)
                    try:
                        await self._respond(line)
                    finally:
                        answering.remove(scope)
                if self._has_borrowed_slot:
                    self._has_borrowed_slot = False
                    self._slots.release(self)
                    if not self._pending.readmit(self):
                        self.evict()
                        return
                if self._is_refused and self in self._pending and self._pending.is_crowded:
                    self.evict()  # a client that retries in a loop would never count as stalled
                    return
        except OSError, trio.BrokenResourceError, trio.ClosedResourceError, MalformedFrame:
            return
        finally:
            self._stream.socket.close()
            self._pending.discard(self)
            self._slots.release(self)

    async def _respond(self, line: bytes) -> None:
        with Claim(self._api.node.answer_budget) as claim:
            response = await self._answer(line)
            if not claim.size:
                await self._send(response)
                return
            answer = LargeAnswer(self._api.node, claim, response)
            del response
            await answer.send(self._send)

    def _descriptor(self) -> int:
        if (descriptor := self._stream.socket.fileno()) < 0:
            raise trio.ClosedResourceError
        return descriptor

    async def _read_line(self) -> bytes | None:
        """Yields to other tasks at least once, also if the client sends without a pause."""
        if b"\n" in self._buffer:
            await trio.lowlevel.checkpoint()
        searched = 0
        while (end := self._buffer.find(b"\n", searched)) < 0:
            searched = len(self._buffer)
            if searched > LINE_BYTES_MAX:
                raise MalformedFrame("a control message is too long")
            if self in self._pending:
                self._silent_since = trio.current_time()
            await trio.lowlevel.wait_readable(self._descriptor())
            self._silent_since = None
            with contextlib.suppress(BlockingIOError):
                if not (chunk := os.read(self._descriptor(), CHUNK_BYTES)):
                    return None
                self._buffer += chunk
        line = bytes(self._buffer[:end])
        del self._buffer[: end + 1]
        return line

    async def _send(self, response: bytes) -> None:
        """A suspended command may resume much later, so it is dropped only if slots are scarce."""
        unsent = memoryview(response)
        with contextlib.suppress(BlockingIOError):  # most responses fit the socket's buffer
            unsent = unsent[os.write(self._descriptor(), unsent) :]
        while unsent:
            with trio.move_on_after(SEND_S) as timeout:
                unsent = unsent[await self._stream.socket.send(unsent) :]
            if timeout.cancelled_caught and (self._slots.is_scarce or self in self._pending):
                raise trio.BrokenResourceError("the client does not read")

    async def _answer(self, line: bytes) -> bytes:
        """The response line. An internal error fails only this request."""
        self._is_refused = True
        try:
            request = _parse(self._api, line)
            if self in self._pending:
                self._admit(request)
            self._is_refused = False
            if request.name == STREAM_VERB:
                await unless_gone(self._await_hangup, partial(self._stream_changes, request))
                return b""
            call = partial(
                self._api.call, request.name, request.arguments, request.caller, self._patience
            )
            result = await (
                unless_gone(self._await_hangup, call) if request.is_long_poll else call()
            )
            return b"" if result is None else await encode_result(result, b'{"ok":', b"}\n")
        except HiveError as error:
            return _failure(error)
        except Exception as defect:  # noqa: BLE001 (reported to the client and the log)
            name = type(defect).__name__
            self._api.node.log.write("error", "verb_failed", reason=f"{name}: {defect}"[:200])
            return _failure(HiveError(f"internal error: {name}", hint="see the node's log"))

    async def _stream_changes(self, request: _Request) -> None:
        from hive.api.change_stream import ChangeStream

        stream, first = await ChangeStream.open(
            self._api, request.arguments, request.caller, self._patience
        )
        await self._send_page(first)
        del first  # the stream may outlive the memories in it
        await stream.follow(self._send_page)
        raise TransportError("the node is stopping", hint="connect again with the last cursor")

    async def _send_page(self, page: Mapping[str, Any]) -> None:
        try:
            await self._send(await encode_result(page, b'{"ok":', b"}\n"))
        except OSError, trio.BrokenResourceError:
            with contextlib.suppress(OSError):
                self._stream.socket.shutdown(socket.SHUT_RDWR)  # nothing may follow half a line
            raise TransportError("the client does not read") from None

    def _admit(self, request: _Request) -> None:
        agent = request.caller.agent.hex() if request.caller.agent else "operator"
        if not self._slots.has_room(self, agent, Use.WAIT):
            if self._needs_no_slot(request):
                return
            if request.is_long_poll or not self._slots.has_room(self, agent, Use.CALL):
                refusal = self._slots.refuse()
                raise StateError(str(refusal), hint=refusal.hint, is_retryable=True)
            self._has_borrowed_slot = True
        self._slots.take(self, agent)
        self._pending.discard(self)

    def _needs_no_slot(self, request: _Request) -> bool:
        if not request.caller.is_operator or request.is_long_poll:
            return False
        is_new = trio.current_time() < self._accepted_at + LATE_PATIENCE_S
        return request.is_administrative or is_new or not self._pending.is_crowded

    async def _await_hangup(self) -> None:
        await trio.lowlevel.wait_readable(self._stream.socket)
        if not has_hung_up(self._stream.socket):  # a pipelined request, or only a shutdown
            await trio.sleep_forever()


def _parse(api: Api, line: bytes) -> _Request:
    malformed = MalformedFrame(NOT_A_REQUEST, hint="use the hive client")
    try:
        request = json.loads(line)
        name = request.get("call", request.get("operation", request.get("verb")))
        is_of_later_release = request.get("release", RELEASE) > RELEASE
    except ValueError, AttributeError, TypeError, RecursionError:
        raise malformed from None
    if name is None or is_of_later_release:
        raise malformed
    token, agent = request.get("token"), request.get("as_agent")
    if not (isinstance(token, str | None) and isinstance(agent, str | None)):
        raise malformed
    arguments = request.get("arguments", {})
    caller = api.identify(token, agent)
    if name == STREAM_VERB:
        return _Request(name, arguments, caller, False, is_long_poll=True)
    operation = find_operation(name) if isinstance(name, str) else None
    if operation is None or not operation.agents:
        return _Request(name, arguments, caller, operation is not None, is_long_poll=False)
    waits = isinstance(arguments, dict) and bool(arguments.get("wait_s"))
    return _Request(name, arguments, caller, False, is_long_poll=operation.read_only and waits)


def _failure(error: HiveError) -> bytes:
    return json.dumps({"error": to_plain(error)}).encode() + b"\n"
