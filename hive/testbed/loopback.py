"""Loopback addresses for programs that start their own nodes: the demo, benchmarks and tests.

A port from `bind(0)` is not safe to hand to another process: once it is closed, the kernel may give
it to any socket. These ports lie below the ephemeral range, so the kernel never picks one. Each has
a guard port that this process keeps bound, which stops other callers from picking it.
"""

from __future__ import annotations

import atexit
import os
import socket
from collections import deque
from itertools import count as counting
from typing import Final

from hive.errors import ResourceError

HOST: Final = "127.0.0.1"
FIRST_PORT: Final = 20_000
PORT_COUNT: Final = 6_000
"""The guard of a port is this much higher."""
RESERVED_MAX: Final = 128
"""Reservations that a process keeps between calls. The oldest are given up first."""

_guards: Final[deque[socket.socket]] = deque()
_offsets: Final = counting(os.getpid() * RESERVED_MAX)


def free_addresses(count: int) -> list[str]:
    """Reserves loopback ports that are free for both UDP and TCP."""
    ports = [_reserve() for _ in range(count)]
    _release(max(RESERVED_MAX, count))
    return [f"{HOST}:{port}" for port in ports]


@atexit.register
def _release(kept_count: int = 0) -> None:
    while len(_guards) > kept_count:
        _guards.popleft().close()


def _reserve() -> int:
    for _ in range(PORT_COUNT):
        port = FIRST_PORT + next(_offsets) % PORT_COUNT
        guard = socket.socket(type=socket.SOCK_DGRAM)
        try:
            guard.bind((HOST, port + PORT_COUNT))
            for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
                with socket.socket(type=kind) as probe:
                    probe.bind((HOST, port))
        except OSError:
            guard.close()
        else:
            _guards.append(guard)
            return port
    raise ResourceError(
        f"no loopback port from {FIRST_PORT} to {FIRST_PORT + PORT_COUNT - 1} is free",
        hint="stop the programs that use these ports, and check that the loopback interface is up",
    )
