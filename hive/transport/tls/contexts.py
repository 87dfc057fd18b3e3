"""TLS contexts, created on demand and recreated when the trust anchors or the certificate change.

Each takes about 20 kB and an idle node has no streams, so a context is freed with its last stream.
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
from hive.system import open_memory_file
from hive.wire.version import OWN, Versions

ALPN_PREFIX: Final = "hive/"
ALPN_TUNNEL: Final = "hive-datagrams/1"
_Held: TypeAlias = Callable[[], ssl.SSLContext | None]


def _nothing() -> None:
    """Acts as a dead weak reference until a context is created."""


class TlsContexts:
    """This node's certificate and trust anchors. Changes do not affect open streams.

    ALPN selects the newest protocol version that both sides support. `leaf_pem` holds the leaf
    certificate and private key (`trust.tls.leaf_pem`). It is None before enrolment, when the node
    can neither accept connections nor authenticate itself.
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
        """Uses this certificate for new streams."""
        self._leaf_pem, self._server, self._client = leaf_pem, _nothing, _nothing

    def trust(self, anchors: Sequence[bytes]) -> None:
        """Trusts exactly these issuers from the next stream on."""
        if tuple(anchors) != self._anchors:
            self._anchors, self._server, self._client = tuple(anchors), _nothing, _nothing

    def server(self) -> ssl.SSLContext:
        """The server context. A client certificate is optional, but must be valid if presented."""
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
        """The client context, which presents this node's certificate and verifies the server's."""
        context = self._client()
        if context is None:
            context = self._make(ssl.PROTOCOL_TLS_CLIENT, ssl.CERT_REQUIRED)
            self._client = weakref.ref(context)
        return context

    def unsafe_client(self) -> ssl.SSLContext:
        """A client context that authenticates neither end. For enrolment only."""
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
        except OSError as error:  # e.g. out of file descriptors; the next stream retries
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
    """The ALPN protocol names of these versions, newest first."""
    return tuple(f"{ALPN_PREFIX}{n}" for n in range(versions.newest, versions.floor - 1, -1))


@contextmanager
def _as_file(secret: bytes) -> Iterator[str]:
    """A path that the ssl module can read: in memory on Linux, else a file only we may read."""
    if (descriptor := open_memory_file("hive-leaf")) is not None:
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
