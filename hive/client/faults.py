"""The errors that all links raise alike, and the test for those that are the program's own."""

from __future__ import annotations

from typing import Final

from hive.errors import StateError, TransportError

LATE_HINT: Final = "the call may still complete; to wait longer, pass a larger `patience_s`"
"""For an embedded node, which has no log file and no process of its own."""
_HUNG_HINT: Final = (
    "see node.log; if the node is hung, kill its process (node.pid): acknowledged writes are "
    "already on disk"
)


class NotPicklable(StateError, TypeError):
    """Also a `TypeError`, which libraries expect from an object that cannot be pickled."""


def closed() -> StateError:
    """A call came after `close`; nothing was done."""
    return StateError("this client is closed", hint="open a new connection")


def closed_early() -> TransportError:
    """The client was closed during a call."""
    return TransportError(
        "this client was closed before the response arrived",
        hint="the request may still have completed: check `hive log`",
    )


def forked() -> StateError:
    """A call came from a process that only inherited the client; nothing was done."""
    return StateError(
        "this client was connected by another process, before a fork",
        hint="connect separately in each process, after forking; processes that share a home "
        "need a node, so run `hive up` first",
    )


def silent(hint: str = _HUNG_HINT) -> TransportError:
    """The node did not respond in time."""
    return TransportError("the node is not responding", hint=hint)


def lost(reason: str) -> TransportError:
    """The connection broke; a request that was sent may have completed."""
    return TransportError(
        f"lost the connection to the node: {reason}", hint="check that the node is running"
    )


def is_from_signal_handler(error: BaseException) -> bool:
    """Whether one of the program's signal handlers raised the error, in the middle of a call.

    A handler for SIGALRM often raises `TimeoutError`, as a socket does. The traceback tells them
    apart: Python passes a handler the frame that it interrupts.
    """
    entry = error.__traceback__
    while entry and entry.tb_next:
        interrupted = entry.tb_frame
        entry = entry.tb_next
        for value in entry.tb_frame.f_locals.values():
            arguments = value if type(value) is tuple else (value,)  # as in `def handler(*_)`
            if any(argument is interrupted for argument in arguments):
                return True
    return False
