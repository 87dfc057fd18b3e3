"""Tells whether a client has closed its connection, without reading from it."""

from __future__ import annotations

import select
import socket
from typing import Final

import trio

_TCP_CLOSED: Final[int] = getattr(select, "POLLRDHUP", select.POLLHUP)


def has_hung_up(connection: trio.socket.SocketType) -> bool:
    """TCP cannot tell a close from a shutdown of the client's sending side, so both count."""
    if connection.fileno() < 0:
        return True
    poll = select.poll()
    poll.register(
        connection, select.POLLHUP if connection.family == socket.AF_UNIX else _TCP_CLOSED
    )
    return bool(poll.poll(0))
