"""Finds the federation's always-on servers in the organisations' records.

The records are in every backup, so even a restored laptop behind NAT knows where to connect.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from hive.addresses import Address, parse_advertised
from hive.errors import ConfigError
from hive.federation.file import current_orgs
from hive.trust.roles import server_address
from hive.trust.verification.state import TrustState

SERVER_PORT: Final = 7440


def server_in(assertions: Iterable[str]) -> Address | None:
    """The address in a server's record or invite. Without a valid one, it is not a server's."""
    if not (address := server_address(assertions)):
        return None
    try:
        host, port = parse_advertised(address)
    except ConfigError:
        return None
    return host, port or SERVER_PORT


class Servers:
    """The servers of other organisations that are still members."""

    def __init__(self, trust: TrustState) -> None:
        self._trust = trust
        self._version = -1
        self._by_name: dict[str, Address] = {}

    def by_name(self) -> dict[str, Address]:
        trust = self._trust
        if self._version != trust.version:
            self._version = trust.version
            self._by_name = {
                org.record.name: address
                for org in current_orgs(trust)
                if (address := server_in(org.record.assertions))
                if org.record.inception != trust.own_org and not trust.is_signer_revoked(org.id)
            }
        return self._by_name

    def addresses(self) -> list[Address]:
        return list(self.by_name().values())
