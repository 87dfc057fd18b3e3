"""What a client tells its caller when it ends, whether a node runs or not."""

from __future__ import annotations

from hive.errors import StateError, TransportError


def closed() -> StateError:
    """Somebody asks after the end; nothing was done."""
    return StateError("this client is closed", hint="open a new connection")


def closed_early() -> TransportError:
    """The client was closed while somebody waited."""
    return TransportError(
        "this client was closed before the response arrived",
        hint="the request may still have completed: check `hive log`",
    )


def forked() -> StateError:
    """Somebody asks in a process that only inherited the client; nothing was done."""
    return StateError(
        "this client was connected by another process",
        hint="connect separately in each process, after forking",
    )
