"""The parts of a node that its pool needs."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

import trio

from hive.node.config import NodeConfig
from hive.node.coordination.claim_names import ClaimNames
from hive.node.coordination.requests import Coordinating
from hive.node.credentials.tokens import TokenTable
from hive.node.facades.network import Network
from hive.node.facades.records import Records
from hive.node.home import Home
from hive.node.identity.agents import Agents
from hive.node.identity.services import IdentityServices
from hive.node.listener import NetworkServices
from hive.node.runtime.followers.indexer import Indexer
from hive.node.standbys.service import Standbys
from hive.node.storage.services import StorageServices


class PoolHost(Coordinating, Protocol):
    agents: Agents
    claim_names: ClaimNames
    editing: trio.Lock
    home: Home
    identity: IdentityServices
    indexer: Indexer
    network: Network
    networking: NetworkServices
    nursery: trio.Nursery
    records: Records
    settings: NodeConfig
    stop: trio.Event
    storage: StorageServices
    tokens: TokenTable

    async def admit(self, envelopes: Sequence[bytes]) -> tuple[str, ...]: ...

    @property
    def standbys(self) -> Standbys: ...
