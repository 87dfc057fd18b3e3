"""Outgoing TCP connections through an HTTP CONNECT proxy (RFC 9110, section 9.3.6).

The proxy only relays bytes: TLS runs between the nodes. No message here may quote the proxy's URL,
which can contain a password.

`HTTPS_PROXY` is ignored unless the settings ask for it. Many machines set it for web traffic, and
their nodes must keep reaching each other directly.
"""

from __future__ import annotations

import base64
import re
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import field
from ipaddress import IPv4Network, IPv6Network, ip_address, ip_network
from typing import Final, Self
from urllib.parse import unquote_to_bytes, urlsplit

import trio

from hive.addresses import Address, format_address, is_numeric, parse_seed
from hive.errors import ConfigError, TransportError
from hive.lazy_dataclass import dataclass

RESPONSE_BYTES_MAX: Final = 16_384
_STATUS_LINE: Final = re.compile(rb"HTTP/1\.[01] ([0-9]{3})[ \r]")
_TARGET: Final = re.compile(r"[A-Za-z0-9_.:\[\]-]+")
_WITH_PORT: Final = re.compile(r"([^:]+|\[.+\]):([0-9]{1,5})")
_INTERIM: Final = re.compile(rb"\A(?:HTTP/1\.[01] 1[0-9]{2}.*?\r\n\r\n)*", re.DOTALL)
_URL_HINT: Final = (
    "use http://HOST:PORT or http://USER:PASSWORD@HOST:PORT, and percent-encode characters such "
    "as @ and / in the password"
)


class ProxyError(TransportError):
    """The proxy is unreachable, or it refused the connection."""


@dataclass(frozen=True, slots=True)
class Proxy:
    """A proxy, and the destinations that are dialled directly."""

    address: Address
    credentials: bytes = field(default=b"", repr=False)
    """`user:password`, or empty."""
    direct_names: tuple[str, ...] = ()
    direct_networks: tuple[IPv4Network | IPv6Network, ...] = ()
    by_port: tuple[tuple[int, Proxy], ...] = ()
    """For each entry with a port, the exception that applies to that port only."""

    @classmethod
    def parse(cls, url: str, no_proxy: Sequence[str] = ()) -> Self:
        """Raises `ConfigError`. `no_proxy` lists addresses, networks, domains or `*`."""
        try:
            parts = urlsplit(url if "://" in url else f"http://{url}")
            address = parse_seed(format_address((parts.hostname or "", parts.port or 80)))
        except ValueError, ConfigError:
            raise ConfigError("the proxy is not a valid URL", hint=_URL_HINT) from None
        has_rest = parts.path.strip("/") or parts.query or parts.fragment
        if parts.scheme != "http" or has_rest or not url.isprintable():
            raise ConfigError("the proxy must be an http:// URL without a path", hint=_URL_HINT)
        login = "" if parts.username is None else f"{parts.username}:{parts.password or ''}"
        names, networks, by_port = [], [], []
        for entry in filter(None, map(str.strip, no_proxy)):
            if with_port := _WITH_PORT.fullmatch(entry):
                by_port.append((int(with_port[2]), cls.parse(url, [with_port[1]])))
                continue
            try:
                networks.append(ip_network(entry.strip("[]"), False))
            except ValueError:
                names.append(entry.lower().removeprefix("*.").strip("."))
        return cls(address, unquote_to_bytes(login), tuple(names), tuple(networks), tuple(by_port))

    def __str__(self) -> str:
        return f"the proxy at {format_address(self.address)}"

    def is_used_for(self, host: str, port: int | None = None) -> bool:
        """False for loopback and for the destinations in `no_proxy`. No `port` means any."""
        if any(port in (None, at) and not rule.is_used_for(host) for at, rule in self.by_port):
            return False
        if "*" in self.direct_names:
            return False
        if is_numeric(host):
            ip = ip_address(host)
            ip = getattr(ip, "ipv4_mapped", None) or ip
            is_local = ip.is_loopback or ip.is_unspecified
            return not is_local and not any(ip in each for each in self.direct_networks)
        name = "." + host.lower().rstrip(".")
        return not any(name.endswith(f".{each}") for each in ("localhost", *self.direct_names))

    async def connect(self, target: Address, deadline_s: float) -> trio.SocketStream:
        """A connection to `target`. Reaching the proxy and its response each get `deadline_s`.

        Raises `ProxyError`, or a plain `TransportError` if the proxy cannot reach the target.
        """
        place = format_address(target)
        if not _TARGET.fullmatch(place):
            raise TransportError(f"{place!r} cannot be reached through a proxy")
        try:
            with trio.fail_after(deadline_s):
                stream = await trio.open_tcp_stream(*self.address)
        except OSError, trio.TooSlowError:
            hint = "check the proxy's host and port, and that it is running"
            raise ProxyError(f"{self} is unreachable", hint=hint) from None
        try:
            with trio.move_on_after(deadline_s):
                self._require_success(await self._request(stream, place), target)
                return stream
            raise TransportError(f"{self} did not connect to {place} in time")
        except BaseException:
            await trio.aclose_forcefully(stream)
            raise

    async def _request(self, stream: trio.SocketStream, place: str) -> int:
        """Sends CONNECT and returns the status. Nothing follows a successful response's header,
        because in TLS the client speaks first."""
        lines = [f"CONNECT {place} HTTP/1.1", f"Host: {place}"]
        if self.credentials:
            lines += [f"Proxy-Authorization: Basic {base64.b64encode(self.credentials).decode()}"]
        untrusted, room = b"", RESPONSE_BYTES_MAX
        with suppress(trio.BrokenResourceError):  # reported below, as an incomplete response
            await stream.send_all("\r\n".join([*lines, "", ""]).encode())
            while b"\r\n\r\n" not in untrusted and room:
                if not (chunk := await stream.receive_some(room)):
                    break
                untrusted, room = _INTERIM.sub(b"", untrusted + chunk), room - len(chunk)
        status = _STATUS_LINE.match(untrusted)
        if status is None or b"\r\n\r\n" not in untrusted:
            hint = "check that this host and port belong to an HTTP proxy"
            raise ProxyError(f"{self} sent no valid HTTP response", hint=hint)
        return int(status[1])

    def _require_success(self, status: int, target: Address) -> None:
        place = format_address(target)
        if 200 <= status < 300:
            return
        if status in (401, 407):  # some proxies answer a wrong password with 401
            problem = "rejected the credentials" if self.credentials else "requires credentials"
            hint = f"{_URL_HINT}; only Basic authentication is supported"
            raise ProxyError(f"{self} {problem} (HTTP {status})", hint=hint)
        if status >= 500:
            raise TransportError(f"{self} could not connect to {place} (HTTP {status})")
        raise ProxyError(
            f"{self} does not allow connections to {place} (HTTP {status})",
            hint=f"ask its administrator to allow CONNECT to port {target[1]} of that host",
        )
