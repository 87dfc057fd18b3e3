"""Lists the addresses at which other machines may reach this one."""

from __future__ import annotations

import re
import socket
from collections.abc import Iterable
from ipaddress import ip_address
from typing import Final

_GUEST_NETWORK: Final = re.compile(
    r"docker|br-[0-9a-f]{12}|podman|cni|flannel|kube-|lx[cd]br|incusbr|virbr|vmnet|vboxnet|bridge1\d\d"
)
"""Interfaces that lead only to this machine's containers and virtual machines."""


def system_interfaces() -> list[tuple[str, str]]:
    """The name and each IP address of the interfaces that are up. Raises `OSError`."""
    import psutil  # only invites need it

    running = {name for name, state in psutil.net_if_stats().items() if state.isup}
    return [
        (name, assigned.address)
        for name, addresses in psutil.net_if_addrs().items()
        if name.partition(":")[0] in running  # an alias is called eth0:1
        for assigned in addresses
        if assigned.family in (socket.AF_INET, socket.AF_INET6)
    ]


def usable_hosts(interfaces: Iterable[tuple[str, str]], wildcard: str) -> list[str]:
    """The addresses at which a socket that is bound to `wildcard` serves other machines."""
    addresses = (ip_address(host) for name, host in interfaces if not _GUEST_NETWORK.match(name))
    return [
        str(address)
        for address in addresses
        if address.version == ip_address(wildcard).version
        and not (address.is_loopback or address.is_link_local)
    ]
