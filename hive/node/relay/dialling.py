"""Sends a request on an anonymous stream, to its node or to a relay. It needs no running node."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Final, Protocol

import trio

from hive.addresses import parse_seed
from hive.errors import HiveError, TransportError
from hive.node.network.sockets import SOCKETS
from hive.node.relay.messages import ForwardRefusal, ForwardRequest
from hive.node.relay.routes import Route
from hive.transport.frames import FrameStream
from hive.transport.stream_config import StreamConfig
from hive.transport.tls.contexts import TlsContexts
from hive.transport.tls.proxy import Proxy, ProxyError
from hive.wire.schema import label_of_untrusted

DEADLINE_S: Final = 20


class EmptyTrust:
    """A trust lookup that knows no node and no issuer, for anonymous streams."""

    def node(self, inception: object, record_id: object) -> None:
        return

    def issuer_anchors(self) -> tuple[bytes, ...]:
        """Trusts no issuer."""
        return ()


class Exchange(Protocol):
    """Sends one request on a route, as `exchange` or a node's `Router` does."""

    async def __call__(self, route: str, payload: bytes, deadline_s: float = ..., /) -> bytes: ...


@asynccontextmanager
async def anonymous_stream(
    address: str, deadline_s: float, proxy: Proxy | None
) -> AsyncIterator[FrameStream]:
    """A stream to an unauthenticated server. Any failure in the block is a `TransportError`."""
    streams = SOCKETS.get().streams(StreamConfig(), TlsContexts(None, ()), EmptyTrust(), proxy)
    try:
        with trio.fail_after(deadline_s):
            stream = await streams.dial_unsafe_for_enrolment(parse_seed(address))
            try:
                yield stream
            finally:
                with trio.CancelScope(shield=True):
                    await stream.abort()
    except trio.TooSlowError:
        raise TransportError(f"{address}: timed out") from None
    except ProxyError:
        raise
    except HiveError as error:
        raise TransportError(f"{address}: {error}") from None


async def exchange(
    address: str, payload: bytes, deadline_s: float = DEADLINE_S, *, proxy: Proxy | None = None
) -> bytes:
    """Sends one frame and returns its untrusted answer. `address` may be a relayed `Route`."""
    route = Route.parse(address)
    if route.target:
        payload = ForwardRequest(route.target, route.is_to_issuer, payload).to_body()
    async with anonymous_stream(route.address, deadline_s, proxy) as stream:
        await stream.send(payload)
        if not (untrusted := await stream.receive()):
            raise TransportError("connection closed without a response")
        if label_of_untrusted(untrusted) == ForwardRefusal.LABEL:
            refusal = ForwardRefusal.from_body_untrusted(untrusted)
            raise TransportError(refusal.reason(is_to_issuer=route.is_to_issuer))
    return untrusted
