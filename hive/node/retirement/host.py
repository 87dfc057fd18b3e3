"""The parts of a node that a retirement needs."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Protocol

import trio

from hive.node.coordination.requests import Coordinating

if TYPE_CHECKING:
    from hive.custody.file import FileKeyring
    from hive.node.config import NodeConfig
    from hive.node.credentials.tokens import TokenTable
    from hive.node.facades.all import Facades
    from hive.node.facades.approvals import Approvals
    from hive.node.facades.network import Network
    from hive.node.facades.records import Records
    from hive.node.facades.writes import Writes
    from hive.node.home import Home
    from hive.node.identity.agent_directory import AgentDirectory
    from hive.node.identity.agents import Agents
    from hive.node.identity.renewer import Renewer
    from hive.node.identity.services import IdentityServices
    from hive.node.outbox.queue import Outbox
    from hive.node.pool.service import Pool
    from hive.node.standbys.kinds.all import SharedKinds
    from hive.node.standbys.service import Standbys
    from hive.node.trust.signers import Signers
    from hive.protocol.roster.nodes import NodeRoster
    from hive.wire.ids import RecordId


class Host(Coordinating, Protocol):
    agent_directory: AgentDirectory
    agents: Agents
    approvals: Approvals
    facades: Facades
    home: Home
    identity: IdentityServices
    keyring: FileKeyring
    network: Network
    nursery: trio.Nursery
    outbox: Outbox
    pool: Pool | None
    records: Records
    renewer: Renewer
    roster: NodeRoster
    settings: NodeConfig
    signers: Signers
    tokens: TokenTable
    writes: Writes

    @property
    def address(self) -> tuple[str, int] | None: ...

    async def admit(self, envelopes: Sequence[bytes]) -> tuple[str, ...]: ...

    async def secure_seal(self, revocation: RecordId) -> list[str]: ...

    @property
    def kinds(self) -> SharedKinds: ...

    @property
    def standbys(self) -> Standbys: ...
