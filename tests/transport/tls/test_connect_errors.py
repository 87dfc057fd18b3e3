"""The message for a failed connection names its cause."""

import errno
import os
import socket
from types import SimpleNamespace

import pytest
import trio

from hive.transport.tls.streams import _not_connected


@pytest.mark.parametrize(
    ("code", "expected"),
    [
        (errno.ECONNREFUSED, "nothing is listening at here"),
        (errno.ENETUNREACH, "cannot connect to here: Network is unreachable"),
        (errno.EPERM, "cannot connect to here: Operation not permitted"),
        (errno.EMFILE, "cannot connect to here: Too many open files"),
    ],
)
def test_the_systems_error_is_shown(code, expected):
    def fail(*_):
        raise OSError(code, os.strerror(code))

    async def connect():
        trio.socket.set_custom_socket_factory(SimpleNamespace(socket=fail))
        await trio.open_tcp_stream("127.0.0.1", 1)

    with pytest.raises(OSError, match="all attempts") as failed:
        trio.run(connect)
    assert _not_connected("here", failed.value) == expected


def test_a_timeout_and_an_unknown_name_are_told_apart():
    assert "firewall" in _not_connected("here", trio.TooSlowError())
    assert "not known" in _not_connected("here", socket.gaierror(-2, "Name or service not known"))
