"""TLS handshakes as a cached function of what the two ends offer.

OpenSSL performs each distinct handshake once, with the shipped contexts. Runs that start from the
same homes repeat most of them.
"""

from __future__ import annotations

import ssl
from collections.abc import Callable
from contextlib import suppress
from functools import lru_cache, partial
from typing import Final, NamedTuple

from hive.transport.tls.contexts import TlsContexts

_NO_CHECK_TIME: Final = 0x200000
"""OpenSSL's `X509_V_FLAG_NO_CHECK_TIME`, because OpenSSL reads the real clock. `TlsStreams` still
requires a certificate's dates to be those of a node record that is valid in virtual time."""


class Offer(NamedTuple):
    """Everything that determines one end's `SSLContext`."""

    make: Callable[[TlsContexts], ssl.SSLContext]
    leaf_pem: bytes | None
    anchors: tuple[bytes, ...]


class Offers:
    """Stands in for `TlsContexts`, and returns an `Offer` in place of each context."""

    def __init__(self, contexts: TlsContexts) -> None:
        def offer(make: Callable[[TlsContexts], ssl.SSLContext]) -> Offer:
            return Offer(make, contexts._leaf_pem, contexts._anchors)

        self.trust = contexts.trust
        self.server = partial(offer, TlsContexts.server)
        self.client = partial(offer, TlsContexts.client)
        self.unsafe_client = partial(offer, TlsContexts.unsafe_client)
        self.tunnel_client = partial(offer, TlsContexts.tunnel_client)


class Session(NamedTuple):
    """What one end has learnt from a handshake."""

    peer_certificate: bytes | None
    protocol: str | None


@lru_cache(maxsize=512)
def handshake(client: Offer, server: Offer) -> tuple[Session, ...]:
    """The client's session and the server's. Raises `ssl.SSLError`, or `ConfigError` if the server
    has no certificate."""
    up, down = ssl.MemoryBIO(), ssl.MemoryBIO()
    ends = (
        _context(client).wrap_bio(down, up),
        _context(server).wrap_bio(up, down, server_side=True),
    )
    for end in ends:
        with suppress(ssl.SSLWantReadError):
            end.do_handshake()
    for end in ends:
        end.do_handshake()
    return tuple(Session(end.getpeercert(True), end.selected_alpn_protocol()) for end in ends)


@lru_cache(maxsize=64)
def _context(offer: Offer) -> ssl.SSLContext:
    context = offer.make(TlsContexts(offer.leaf_pem, offer.anchors))
    context.verify_flags |= _NO_CHECK_TIME
    return context
