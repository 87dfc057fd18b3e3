"""The released constructor of `RequestExchange`, which took a peer and made no renewals."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any, NoReturn

from hive.errors import NotPermitted
from hive.node.facades.all import Facades
from hive.node.orgs.addresses import MemberAddresses
from hive.node.orgs.exchange import RequestExchange


async def _refuse_renewal(*request: object) -> NoReturn:
    raise NotPermitted("this node does not renew records", hint="ask another root holder")


def init_exchange(self: RequestExchange, peer: Any, ledger: Any, key: Any, log: Any) -> None:
    driver: Any = SimpleNamespace(peer=peer)
    no_cache: Any = SimpleNamespace(inviter=(), seeds=(), remembered=tuple)
    facades = Facades(driver)
    addresses = MemberAddresses(facades, peer.core.reader, no_cache)
    RequestExchange.__init__(self, facades, addresses, ledger, key, _refuse_renewal, log)
