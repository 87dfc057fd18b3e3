"""The released constructors that took the governance log or its members."""

from __future__ import annotations

from typing import Any

from hive.policy.approvals import Approvals
from hive.protocol.certified_log.members import Members
from hive.protocol.connections.handshake import Handshakes
from hive.protocol.consensus.log import GovernanceLog
from hive.protocol.core import Core
from hive.protocol.dispatch import Dispatcher
from hive.protocol.durability.placement import Placement
from hive.protocol.policy.handover import Handover
from hive.protocol.policy.held_writes import HeldWrites
from hive.protocol.policy.service import PolicyService
from hive.protocol.policy.vouching import Vouching
from hive.protocol.roster.members import ListedNodes


def members(self: Members, core: Core, config: Any, ledger: Any, requests: Any) -> None:
    Members.__init__(self, core, config, ledger, requests, ListedNodes(core))


def placement(self: Placement, core: Core, handshakes: Handshakes, members: Members) -> None:
    Placement.__init__(self, core, members.listed, known=handshakes.known)


def vouching(self: Vouching, core: Core, log: GovernanceLog) -> None:
    Vouching.__init__(self, core, log.members.listed, is_copy=log.is_copy)


def policy_service(
    self: PolicyService, log: GovernanceLog, parts: Dispatcher, receipts: Any, lag: Any
) -> None:
    core = parts.core
    queue = parts.write_queue
    approvals = Approvals(core.policies)
    handover = Handover(
        core,
        log.members.listed,
        queue,
        parts.replication.disseminator.wants,
        parts.replication.pins,
    )
    held_writes = HeldWrites(core, approvals, queue, parts.authoring, receipts, lag, None)
    PolicyService.__init__(self, log.stored, parts, approvals, handover, held_writes, None)
