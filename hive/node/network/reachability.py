"""Checks a listen address against this machine and the peers' addresses, without traffic."""

from __future__ import annotations

import socket
from collections.abc import Sequence
from ipaddress import ip_address

from hive.addresses import Address, is_numeric


def bind_failure(address: Address) -> str:
    """Why a node could not listen here for both UDP and TCP now, or ""."""
    family = socket.AF_INET6 if ":" in address[0] else socket.AF_INET
    for kind in (socket.SOCK_DGRAM, socket.SOCK_STREAM):
        try:
            with socket.socket(family, kind) as probe:
                if family == socket.AF_INET6:
                    probe.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
                if kind == socket.SOCK_STREAM:  # closed connections do not block a listener
                    probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                probe.bind(address)
        except OSError as error:
            return error.strerror or str(error)
    return ""


def isolation(listen_hosts: Sequence[str], peer_hosts: Sequence[str]) -> str:
    """Why sockets bound to `listen_hosts` can reach none of the peers, or "" if they might.

    Datagrams leave from the bound socket. It serves one address family, and if it is bound to
    loopback it cannot send to another machine. A DNS name may have an address of either family.
    """
    senders = [
        (ip_address(own), peer)
        for own in listen_hosts
        for peer in peer_hosts
        if not is_numeric(peer) or ip_address(peer).version == ip_address(own).version
    ]
    if not peer_hosts or any(not own.is_loopback or _is_local(peer) for own, peer in senders):
        return ""
    if senders:
        return "it listens only on loopback"
    return f"it listens only on IPv{ip_address(listen_hosts[0]).version}"


def source_for(listen_hosts: Sequence[str], peer_host: str) -> str | None:
    """The address that datagrams to a peer leave from, or None if the kernel chooses it."""
    fitting = [own for own in listen_hosts if (":" in own) == (":" in peer_host)]
    return fitting[0] if len(fitting) == 1 and not ip_address(fitting[0]).is_unspecified else None


def _is_local(host: str) -> bool:
    return not bind_failure((host, 0)) if is_numeric(host) else host == "localhost"
