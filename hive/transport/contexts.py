"""TLS contexts: built for the first stream, gone with the last, or when trust or identity changes.

Each takes some 20 kB, and a quiet node has no streams.
"""

from __future__ import annotations

import os
import ssl
import tempfile
import weakref
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import Final, TypeAlias

from hive.errors import ConfigError, TransportError
from hive.wire.version import OWN, Versions

ALPN_PREFIX: Final = "hive/"
ALPN_TUNNEL: Final = "hive-datagrams/1"
_Held: TypeAlias = Callable[[], ssl.SSLContext | None]


def _nothing() -> None:
    """No context was made yet."""


class TlsContexts:
    """What this node shows and whom it trusts; open streams keep the context they began with.

    Streams carry the newest protocol version that both sides name in TLS's own negotiation.
    `leaf_pem` is leaf and private key (`trust.tls.leaf_pem`), None for a node that is not
    enrolled yet and can neither serve nor be known.
    """

    def __init__(
        self, leaf_pem: bytes | None, anchors: Sequence[bytes], versions: Versions = OWN
    ) -> None:
        self._versions = versions
        self._leaf_pem = leaf_pem
        self._anchors = tuple(anchors)
        self._server: _Held = _nothing
        self._client: _Held = _nothing

    def present(self, leaf_pem: bytes) -> None:
        """Shows another leaf from the next stream on."""
        self._leaf_pem, self._server, self._client = leaf_pem, _nothing, _nothing

    def trust(self, anchors: Sequence[bytes]) -> None:
        """Trusts exactly these issuers from the next stream on."""
        if tuple(anchors) != self._anchors:
            self._anchors, self._server, self._client = tuple(anchors), _nothing, _nothing

    def server(self) -> ssl.SSLContext:
        """Asks for a certificate, accepts none; a certificate that is shown must be good."""
        context = self._server()
        if context is None:
            if self._leaf_pem is None:
                raise ConfigError(
                    "a node without a TLS certificate cannot accept connections",
                    hint="enrol it first",
                )
            context = self._make(ssl.PROTOCOL_TLS_SERVER, ssl.CERT_OPTIONAL)
            context.num_tickets = 0
            context.set_alpn_protocols([*alpn_of(self._versions), ALPN_TUNNEL])
            self._server = weakref.ref(context)
        return context

    def client(self) -> ssl.SSLContext:
        """Shows our leaf and demands one."""
        context = self._client()
        if context is None:
            context = self._make(ssl.PROTOCOL_TLS_CLIENT, ssl.CERT_REQUIRED)
            self._client = weakref.ref(context)
        return context

    def unsafe_client(self) -> ssl.SSLContext:
        """Shows nothing and believes anything; for enrolment only."""
        return self._bare(ssl.PROTOCOL_TLS_CLIENT, ssl.CERT_NONE)

    def tunnel_client(self) -> ssl.SSLContext:
        """Authenticates neither end, because the datagrams in a tunnel are sealed."""
        context = self._bare(ssl.PROTOCOL_TLS_CLIENT, ssl.CERT_NONE)
        context.set_alpn_protocols([ALPN_TUNNEL])
        return context

    def _make(self, protocol: int, mode: ssl.VerifyMode) -> ssl.SSLContext:
        context = self._bare(protocol, mode)
        # An anchor is trusted because its issuer's record was verified, whoever signed it.
        context.verify_flags |= ssl.VerifyFlags.VERIFY_X509_PARTIAL_CHAIN
        try:
            if self._anchors:
                context.load_verify_locations(cadata=b"".join(self._anchors))
            if self._leaf_pem is not None:
                with _as_file(self._leaf_pem) as path:
                    context.load_cert_chain(path)
        except OSError as error:  # no descriptor left, say; the next stream tries again
            raise TransportError(f"cannot create a TLS context: {error}") from None
        return context

    def _bare(self, protocol: int, mode: ssl.VerifyMode) -> ssl.SSLContext:
        context = ssl.SSLContext(protocol)
        context.check_hostname = False
        context.verify_mode = mode
        context.minimum_version = ssl.TLSVersion.TLSv1_3
        context.set_alpn_protocols(list(alpn_of(self._versions)))
        return context


def alpn_of(versions: Versions) -> tuple[str, ...]:
    """What TLS negotiates among, newest first."""
    return tuple(f"{ALPN_PREFIX}{n}" for n in range(versions.newest, versions.floor - 1, -1))


@contextmanager
def _as_file(secret: bytes) -> Iterator[str]:
    """A path that the ssl module can read: in memory on Linux, else a file only we may read."""
    if hasattr(os, "memfd_create"):
        descriptor = os.memfd_create("hive-leaf", os.MFD_CLOEXEC)
        try:
            os.write(descriptor, secret)
            yield f"/proc/self/fd/{descriptor}"
        finally:
            os.close(descriptor)
        return
    with tempfile.NamedTemporaryFile() as file:
        file.write(secret)
        file.flush()
        yield file.name
