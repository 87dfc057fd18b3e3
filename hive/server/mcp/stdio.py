"""MCP over stdin and stdout.

The SDK's default streams read lines of any length, ignore lines that are not JSON, replace invalid
UTF-8 silently and use a thread for each read and write. These streams take their place.
"""

from __future__ import annotations

import json
import os
import re
from collections.abc import Awaitable, Callable
from typing import Any, Final, Self

import trio
from mcp import types
from mcp.server.lowlevel import Server
from mcp.server.stdio import stdio_server
from trio.lowlevel import FdStream

LINE_BYTES_MAX: Final = 32 * 2**20
DRAIN_S: Final = 10
"""How long requests may still run after stdin closes, as it does in a shell pipeline."""
_RESPONSE_START: Final = re.compile(r'\{"jsonrpc":"2.0","id":(\d+),')


async def serve(
    server: Server[Any], ready: Callable[[], Awaitable[None]] = trio.lowlevel.checkpoint
) -> None:
    """Serves until the client closes its end. `DRAIN_S` starts once `ready` has returned."""
    async with FdStream(os.dup(0)) as stdin, FdStream(os.dup(1)) as stdout:
        os.dup2(2, 1)  # a stray print must not corrupt the protocol
        with trio.CancelScope() as scope:
            lines: Any = _Lines(stdin, stdout, scope, ready)
            async with stdio_server(lines, lines) as (reading, writing):
                await server.run(reading, writing, server.create_initialization_options())


class _Lines:
    """The part of a text file's interface that the SDK uses."""

    def __init__(
        self,
        stdin: FdStream,
        stdout: FdStream,
        scope: trio.CancelScope,
        ready: Callable[[], Awaitable[None]],
    ) -> None:
        self._ready = ready
        self._stdin, self._stdout, self._scope = stdin, stdout, scope
        self._rest = b""
        self._writing = trio.Lock()
        self._unanswered: set[str] = set()
        """Request ids, as text. A cancellation may arrive after its request was answered."""

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> str:
        while line := await self._read_line():
            if line.strip() and (text := await self._checked(line)):
                return text
        await self._ready()
        with trio.move_on_after(DRAIN_S):
            while self._unanswered:  # noqa: ASYNC110
                await trio.sleep(0.01)
        raise StopAsyncIteration

    async def _read_line(self) -> bytearray:
        """Empty at the end of input. A line over the limit is read to its end but not kept."""
        line = bytearray()
        while chunk := self._rest or await self._stdin.receive_some():
            head, newline, self._rest = chunk.partition(b"\n")
            if len(line) <= LINE_BYTES_MAX:
                line += head + newline
            if newline:
                break
        return line

    async def _checked(self, line: bytearray) -> str:
        """The line as text; "" after answering it with a parse error."""
        id = None
        try:
            if len(line) > LINE_BYTES_MAX:
                raise ValueError(f"the message exceeds {LINE_BYTES_MAX} bytes")
            message = json.loads(line.decode("utf-8-sig", "replace"))
            if not isinstance(message, dict):
                raise ValueError("the message is not a JSON object")
            id = message.get("id")
            text = line.decode("utf-8-sig")
        except (ValueError, RecursionError) as problem:
            error = {"code": types.PARSE_ERROR, "message": f"Parse error: {problem}"}
            await self._send(json.dumps({"jsonrpc": "2.0", "id": id, "error": error}) + "\n")
            return ""
        params = message.get("params")
        if message.get("method") == "notifications/cancelled" and isinstance(params, dict):
            self._unanswered.discard(str(params.get("requestId")))
        elif "method" in message and isinstance(id, str | int):
            self._unanswered.add(str(id))
        return text

    async def write(self, text: str) -> None:
        await self._send(text)
        if start := _RESPONSE_START.match(text):  # saves decoding a large result
            self._unanswered.discard(start[1])
        else:
            self._unanswered.discard(str(json.loads(text).get("id")))

    async def _send(self, text: str) -> None:
        async with self._writing:
            try:
                await self._stdout.send_all(text.encode())
            except trio.BrokenResourceError:  # the client has exited
                self._scope.cancel()

    async def flush(self) -> None:
        """Nothing is buffered."""
