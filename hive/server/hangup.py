"""Tells whether a client has gone or is silent, without reading from its connection."""

from __future__ import annotations

import select
import socket
import struct
import sys
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import TYPE_CHECKING, Final

import trio

if TYPE_CHECKING:
    from starlette.types import Receive


_TCP_CLOSED: Final[int] = getattr(select, "POLLRDHUP", select.POLLHUP)
_LAST_DATA_RECEIVED_MS: Final = struct.Struct("=52xI")
"""`tcpi_last_data_recv` in Linux's `struct tcp_info`."""
_TCP_TIMEOUTS: Final = {
    "TCP_KEEPIDLE": 30,
    "TCP_KEEPALIVE": 30,  # the same option on macOS
    "TCP_KEEPINTVL": 10,
    "TCP_KEEPCNT": 3,
    "TCP_USER_TIMEOUT": 60_000,  # milliseconds; for sent data, which suspends the probes
}


def has_hung_up(connection: trio.socket.SocketType) -> bool:
    """TCP cannot tell a close from a shutdown of the client's sending side, so both count."""
    if connection.fileno() < 0:
        return True
    poll = select.poll()
    poll.register(
        connection, select.POLLHUP if connection.family == socket.AF_UNIX else _TCP_CLOSED
    )
    return bool(poll.poll(0))


def is_readable(connection: trio.socket.SocketType) -> bool:
    """Whether a read would return at once."""
    if connection.fileno() < 0:
        return True
    poll = select.poll()
    poll.register(connection, select.POLLIN)
    return bool(poll.poll(0))


def silence_s(connection: trio.socket.SocketType) -> float:
    """How long a TCP client has sent nothing, even before it was accepted. 0 if unknown."""
    if sys.platform == "linux":
        with suppress(OSError, struct.error):
            size = _LAST_DATA_RECEIVED_MS.size
            info = connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, size)
            return float(_LAST_DATA_RECEIVED_MS.unpack(info)[0] / 1_000)
    return 0.0


def drop_unreachable_clients(listening: socket.socket) -> None:
    """Makes the kernel end an accepted connection after a minute without an acknowledgement."""
    listening.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for name, value in _TCP_TIMEOUTS.items():
        with suppress(AttributeError, OSError):  # not every system has every option
            listening.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), value)


async def unless_gone[T](
    await_hangup: Callable[[], Awaitable[None]], run: Callable[[], Awaitable[T]]
) -> T | None:
    """The result of `run`, or None if it was cancelled because `await_hangup` returned."""

    async def watch(scope: trio.CancelScope) -> None:
        await await_hangup()
        scope.cancel()

    result = None
    try:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(watch, nursery.cancel_scope)
            result = await run()
            nursery.cancel_scope.cancel()
    except ExceptionGroup as group:  # only `run` raises
        raise group.exceptions[0] from None
    return result


async def while_connected[T](receive: Receive, run: Callable[[], Awaitable[T]]) -> T | None:
    """`unless_gone` for an ASGI request whose body has been read."""

    async def await_disconnect() -> None:
        while (await receive())["type"] != "http.disconnect":
            pass

    return await unless_gone(await_disconnect, run)
