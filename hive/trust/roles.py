"""Roles that the root's holders give an organisation, as reserved assertions in its record.

An assertion is approved, renewed and granted like any other right. Naming a signer in the root
would instead rotate the root's keys for every new member, and a charter would make a team of
laptops depend on a governance log.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from hive.trust.records import IssuerRecord

FRESHNESS_SIGNER: Final = "hive.freshness"
"""The organisation is a *member signer*: its issuers' freshness statements count for the others."""
SERVER_PREFIX: Final = "hive.server="
"""The organisation is an always-on server, at the `host:port` that follows."""


def issuer_assertions(issuer: IssuerRecord) -> list[str]:
    """An admitted issuer has only assertions that its organisation's record has."""
    return [name for capability in issuer.capabilities for name in capability.assertions]


def server_address(assertions: Iterable[str]) -> str:
    """The address that was granted last, unparsed. Empty unless the organisation is a server."""
    roles = [name for name in assertions if name.startswith(SERVER_PREFIX)]
    return roles[-1].removeprefix(SERVER_PREFIX) if roles else ""
