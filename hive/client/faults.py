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


def silent() -> TransportError:
    """The node did not respond in time."""
    return TransportError(
        "the node is not responding",
        hint="see node.log; if the node is hung, kill its process (node.pid): acknowledged writes "
        "are already on disk",
    )


def lost(reason: str) -> TransportError:
    """The connection broke; a request that was sent may have completed."""
    return TransportError(
        f"lost the connection to the node: {reason}", hint="check that the node is running"
    )
