"""Streams over TCP with mutual TLS 1.3.

OpenSSL checks that a leaf certificate is within its validity period and signed by an issuer of the
federation. That alone would let any issuer impersonate any node, so `trust.tls.verify_leaf` also
checks it against the verified node record that it names, using the key of *that record's* issuer.
The server then sends an empty frame, so `dial` returns only streams that both sides accept.

The client certificate is optional, because a joining node has none and an expired node has no valid
one. Such streams (`is_anonymous`) are tightly limited in number, frames and lifetime. The layer
above authorises their requests by invite or signature.

`dial_unsafe_for_enrolment` is the client side. A joining node knows no issuer and cannot verify the
server, so it must send and accept only content sealed with its invite's secret. TLS then hides only
the structure of the traffic.
"""

from __future__ import annotations

import os
import resource
import socket
import ssl
import sys
from collections import Counter
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from enum import StrEnum
from typing import Final

import trio

from hive.addresses import Address, format_address, subnet_of
from hive.errors import ConfigError, HiveError, MalformedFrame, RemoteError, TransportError
from hive.protocol.limits.token_bucket import TokenBuckets
from hive.transport.datagrams.packets import DATAGRAM_BYTES_MAX
from hive.transport.frames import FrameStream, StreamPeer, seconds
from hive.transport.ports import NodeBook, StreamHandler
from hive.transport.stream_config import StreamConfig
from hive.transport.tls.connection_limits import Turnstile
from hive.transport.tls.contexts import ALPN_PREFIX, ALPN_TUNNEL, TlsContexts
from hive.transport.tls.proxy import Proxy, ProxyError
from hive.transport.tls.session import TlsSession
from hive.transport.tls.tunnels import KEEPALIVE_S
from hive.wire.clock import SECOND_US
from hive.wire.ids import Inception
from hive.wire.interning import interned
from hive.wire.version import UPGRADE_HINT

SUBNET_COUNT_MAX: Final = 4_096
"""Subnets whose handshakes are counted, about 100 bytes each."""
UNSENT_BYTES_MAX: Final = 16_384
"""A socket takes no more data while the kernel holds this much that it has not yet sent."""
_TCP_NOTSENT_LOWAT: Final = 0x201 if sys.platform == "darwin" else 25
"""A Python that was built with old headers, such as conda-forge's, lacks this constant."""
_ACCEPTED = b""


class StreamEnd(StrEnum):
    """Why an accepted stream ended early; the keys of `TlsStreams.ends`."""

    NO_PLACE = "no_place"
    HANDSHAKE = "handshake"
    UNKNOWN_NODE = "unknown_node"
    TOO_SLOW = "too_slow"
    SESSION = "session"


class TlsStreams:
    """Dials and accepts; `ends` counts what went wrong with accepted streams.

    `on_tunnel` runs each accepted tunnel. Without it, tunnels are closed at once.
    """

    def __init__(
        self,
        config: StreamConfig,
        contexts: TlsContexts,
        book: NodeBook,
        proxy: Proxy | None = None,
        on_tunnel: StreamHandler | None = None,
    ) -> None:
        self._config = config
        self._proxy = proxy
        self._on_tunnel = on_tunnel
        self.proxy_error: ProxyError | None = None
        """The proxy's last failure, unless a connection through it has succeeded since."""
        self._contexts = contexts
        self._book = book
        self._turnstile = Turnstile(config)
        refill_us = SECOND_US // config.handshake_per_second
        self._handshakes: TokenBuckets[bytes] = TokenBuckets(
            config.handshake_burst, refill_us, SUBNET_COUNT_MAX
        )
        self.ends: Counter[StreamEnd] = Counter()

    def trust_changed(self) -> None:
        """Reloads the trust anchors for new streams from the `NodeBook`."""
        self._contexts.trust(self._book.issuer_anchors())

    # -- dialling

    async def dial(self, address: Address, expected: Inception) -> FrameStream:
        """A stream to exactly this node, accepted by both sides; raises `TransportError`."""
        tls = await self._connect(address, self._contexts.client)
        async with _closed_on_failure(tls):
            peer = self._bind(tls)
            if peer is None or peer.inception != expected:
                raise TransportError(f"{format_address(address)} is not the expected node")
            stream = FrameStream(tls, self._config, address, peer)
            await self._await_acceptance(stream)
        return stream

    async def dial_unsafe_for_enrolment(self, address: Address) -> FrameStream:
        """An unauthenticated stream, only for content sealed with an invite's secret."""
        tls = await self._connect(address, self._contexts.unsafe_client)
        async with _closed_on_failure(tls):
            stream = FrameStream(tls, self._config, address, None)
            await self._await_acceptance(stream)
        return stream

    async def dial_tunnel(self, address: Address, source: str | None) -> FrameStream:
        """An unauthenticated stream for datagrams, from the local address `source` if given."""
        tls = await self._connect(address, self._contexts.tunnel_client, source)
        return self._tunnel_stream(tls, address)

    def is_proxied(self, host: str) -> bool:
        """Whether connections to the host go through the proxy."""
        return self._proxy is not None and self._proxy.is_used_for(host)

    async def _open(self, address: Address, source: str | None) -> trio.SocketStream:
        deadline_s = seconds(self._config.dial_deadline_us)
        if self._proxy is not None and self._proxy.is_used_for(*address):
            try:
                transport = await self._proxy.connect(address, deadline_s)
            except ProxyError as error:
                self.proxy_error = error
                raise
            self.proxy_error = None
            return transport
        try:
            with trio.fail_after(deadline_s):
                return await trio.open_tcp_stream(*address, local_address=source)
        except (OSError, trio.TooSlowError) as error:
            raise TransportError(_not_connected(format_address(address), error)) from error

    async def _connect(
        self, address: Address, context: Callable[[], ssl.SSLContext], source: str | None = None
    ) -> TlsSession:
        """Calls `context` only once the address answers: creating one costs milliseconds."""
        place, transport = format_address(address), await self._open(address, source)
        try:
            async with _closed_on_failure(transport):
                return await self._handshake(transport, context(), is_server=False)
        except (trio.BrokenResourceError, trio.TooSlowError, MalformedFrame) as error:
            raise TransportError(f"handshake with {place} failed: {_cause(error)}") from error

    async def _await_acceptance(self, stream: FrameStream) -> None:
        try:
            with trio.fail_after(seconds(self._config.handshake_deadline_us)):
                said = await stream.receive()
        except (trio.TooSlowError, RemoteError, TransportError) as error:
            raise TransportError(
                f"{format_address(stream.address)} refused the connection"
            ) from error
        if said != _ACCEPTED:
            raise TransportError(f"{format_address(stream.address)} refused the connection")

    # -- accepting

    async def serve(
        self,
        address: Address,
        handler: StreamHandler,
        nursery: trio.Nursery,
        *,
        task_status: trio.TaskStatus[Address] = trio.TASK_STATUS_IGNORED,
    ) -> None:
        """Accepts until cancelled; every stream runs `handler` in the caller's nursery."""
        listeners = await trio.open_tcp_listeners(address[1], host=address[0])
        bound = listeners[0].socket.getsockname()
        task_status.started((bound[0], bound[1]))
        del task_status  # it would keep the caller's nursery in memory

        async def run(transport: trio.SocketStream) -> None:
            await self._admit(transport, handler)

        await trio.serve_listeners(run, listeners, handler_nursery=nursery)

    async def _admit(self, transport: trio.SocketStream, handler: StreamHandler) -> None:
        try:
            name = transport.socket.getpeername()
        except OSError:
            name = None
        try:
            if name is None or not self._is_spare(transport.socket.fileno()):
                self.ends[StreamEnd.NO_PLACE] += 1
                return
            await self._accept(transport, (name[0], name[1]), handler)
        finally:
            await trio.aclose_forcefully(transport)

    def _is_spare(self, descriptor: int) -> bool:
        """Whether this descriptor is outside the reserve. The kernel assigns the lowest free
        number, so the number is a lower bound on how many are open."""
        count_max, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
        reserve_count = min(self._config.descriptor_reserve_count, count_max // 2)
        return count_max == resource.RLIM_INFINITY or descriptor < count_max - reserve_count

    async def _accept(
        self, transport: trio.SocketStream, address: Address, handler: StreamHandler
    ) -> None:
        greeted = await self._greet(transport, address)
        if greeted is None:
            return
        if not self._turnstile.enter(address):
            self.ends[StreamEnd.NO_PLACE] += 1
            return
        tls, peer = greeted
        try:
            if tls.selected_alpn_protocol() == ALPN_TUNNEL:
                if self._on_tunnel is not None:
                    await self._on_tunnel(self._tunnel_stream(tls, address))
            elif peer is None:
                await self._serve_anonymous(tls, address, handler)
            else:
                await self._run_session(FrameStream(tls, self._config, address, peer), handler)
        finally:
            self._turnstile.leave(address)

    async def _greet(
        self, transport: trio.SocketStream, address: Address
    ) -> tuple[TlsSession, StreamPeer | None] | None:
        """Runs the server handshake and identifies the peer. None on failure or at a limit."""
        greeting = self._turnstile.greeting
        with trio.CancelScope() as stay:
            if self._may_greet(address) and greeting.take(address, stay):
                try:
                    tls = await self._handshake(transport, self._contexts.server(), is_server=True)
                    return tls, self._bind(tls)
                except trio.TooSlowError:
                    self.ends[StreamEnd.TOO_SLOW] += 1
                except trio.BrokenResourceError, MalformedFrame, ConfigError:
                    self.ends[StreamEnd.HANDSHAKE] += 1  # ConfigError: we have no leaf yet
                except TransportError:
                    self.ends[StreamEnd.UNKNOWN_NODE] += 1
                finally:
                    greeting.leave(stay)
                return None
        self.ends[StreamEnd.NO_PLACE] += 1
        return None

    def _may_greet(self, address: Address) -> bool:
        return self._handshakes.take(subnet_of(address), int(trio.current_time() * SECOND_US))

    async def _serve_anonymous(
        self, tls: TlsSession, address: Address, handler: StreamHandler
    ) -> None:
        stream = FrameStream(tls, self._config, address, None, is_bounded=True)
        with trio.move_on_after(seconds(self._config.anonymous_life_us)) as stay:
            if not self._turnstile.anonymous.take(address, stay):
                self.ends[StreamEnd.NO_PLACE] += 1
                return
            try:
                await self._run_session(stream, handler)
            finally:
                self._turnstile.anonymous.leave(stay)

    async def _run_session(self, stream: FrameStream, handler: StreamHandler) -> None:
        """Runs one session. A `HiveError` ends only this session, whether it comes from the peer,
        the network or the local handling of a message."""
        try:
            await stream.send(_ACCEPTED)
            await handler(stream)
            await stream.aclose()
        except HiveError:
            self.ends[StreamEnd.SESSION] += 1

    # -- shared by both directions

    async def _handshake(
        self, transport: trio.SocketStream, context: ssl.SSLContext, *, is_server: bool
    ) -> TlsSession:
        self._set_ack_timeout(transport)
        _limit_unsent_bytes(transport)
        tls = TlsSession(transport, context, is_server=is_server)
        with trio.fail_after(seconds(self._config.handshake_deadline_us)):
            await tls.do_handshake()
        if not (tls.selected_alpn_protocol() or "").startswith((ALPN_PREFIX, ALPN_TUNNEL)):
            raise MalformedFrame(
                f"the peer has no protocol version in common with this node: {UPGRADE_HINT}"
            )
        return tls

    def _tunnel_stream(self, tls: TlsSession, address: Address) -> FrameStream:
        """A stream whose frames are at most one datagram, and that ends after three keepalives
        were missed."""
        config = replace(
            self._config,
            frame_bytes_max=DATAGRAM_BYTES_MAX,
            anonymous_frame_bytes_max=DATAGRAM_BYTES_MAX,
            idle_deadline_us=3 * KEEPALIVE_S * SECOND_US,
        )
        return FrameStream(tls, config, address, None)

    def _set_ack_timeout(self, transport: trio.SocketStream) -> None:
        """Makes the kernel close a connection whose data goes unacknowledged, as when a firewall
        silently drops its state. Linux only."""
        option = getattr(socket, "TCP_USER_TIMEOUT", None)
        if option is not None:
            transport.setsockopt(
                socket.IPPROTO_TCP, option, self._config.frame_deadline_us // 1_000
            )

    def _bind(self, tls: TlsSession) -> StreamPeer | None:
        """The peer's identity, checked against its node record. None without a certificate."""
        from hive.trust.identity.tls import read_leaf_untrusted, verify_leaf

        der = tls.getpeercert(binary_form=True)
        if der is None:
            return None
        name = read_leaf_untrusted(der)
        known = self._book.node(name.inception, name.node_record_id)
        if known is None or not verify_leaf(der, known.record, known.issuer_key):
            raise TransportError("no verified node record matches the certificate")
        return interned(StreamPeer(name.inception, name.org, name.node_record_id))


def _limit_unsent_bytes(transport: trio.SocketStream) -> None:
    """Keeps a backlog in the link's outbox, where claims and votes can overtake it.

    The kernel would otherwise queue seconds of bulk data for a slow line. trio sets the same
    option, but only if Python has the constant.
    """
    with suppress(OSError):  # streams work without it, and some sandboxes' kernels refuse it
        transport.setsockopt(socket.IPPROTO_TCP, _TCP_NOTSENT_LOWAT, UNSENT_BYTES_MAX)


@asynccontextmanager
async def _closed_on_failure(stream: trio.abc.AsyncResource) -> AsyncIterator[None]:
    """Closes the stream on an exception, so that the peer does not wait for ever."""
    is_good = False
    try:
        yield
        is_good = True
    finally:
        if not is_good:
            await trio.aclose_forcefully(stream)


def _not_connected(place: str, error: BaseException) -> str:
    """Why `connect` failed. trio reports the attempts for a name's addresses as a group."""
    if isinstance(attempts := error.__cause__, BaseExceptionGroup):
        refused = (x for x in attempts.exceptions if isinstance(x, ConnectionRefusedError))
        error = next(refused, attempts.exceptions[0])
    if isinstance(error, ConnectionRefusedError):
        return f"nothing is listening at {place}"
    if isinstance(error, trio.TooSlowError):
        return f"{place} did not answer: its machine is down, or a firewall drops the packets"
    code = getattr(error, "errno", None) or 0  # negative if a name is unknown
    return f"cannot connect to {place}: {os.strerror(code) if code > 0 else error}"


def _cause(error: BaseException) -> str:
    cause = error.__cause__
    if isinstance(cause, ssl.SSLCertVerificationError):
        return str(cause.verify_message)
    return type(error).__name__ if not isinstance(error, HiveError) else str(error)
