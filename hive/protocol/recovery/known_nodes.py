"""Tells a peer which nodes this node knows.

Without a governance log no node knows all others, but an issuer knows those that it enrolled. The
lists are not verified, so `hidden_nodes` uses them only to fetch signed records.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Annotated, Final

from hive.protocol.component import Component, Cost
from hive.protocol.core import Core, Effects
from hive.protocol.roster.members import EXPIRED_KEPT_MS, ListedNodes, Member
from hive.protocol.roster.nodes import NodeRoster
from hive.wire.clock import MILLISECOND_US, Now
from hive.wire.framing import FRAME_BYTES_MAX
from hive.wire.ids import PeerId
from hive.wire.schema import Many, Record, record

NODE_COUNT_MAX: Final = 8_192
"""Nodes in one answer."""
LIST_CHECKS: Final = 50
"""What a request costs its sender, in signature checks."""


@record("want-known-nodes", 1, bytes_max=64)
class WantKnownNodes(Record):
    """Asks for `KnownNodes`."""


@record("known-nodes", 1, bytes_max=FRAME_BYTES_MAX)
class KnownNodes(Record):
    """The nodes that the sender knows, except revoked and long expired ones."""

    nodes: Annotated[tuple[Member, ...], Many(NODE_COUNT_MAX)]


class KnownNodesExchange(Component):
    """Answers `WantKnownNodes`. `listed` gets every list that arrives, with its sender."""

    frames = (WantKnownNodes, KnownNodes)

    def __init__(
        self,
        core: Core,
        members: ListedNodes,
        listed: Callable[[Sequence[Member], PeerId, Now], Effects],
    ) -> None:
        super().__init__(core)
        self._roster = NodeRoster(core, members)
        self._listed = listed

    def nodes(self, now: Now) -> list[Member]:
        """The known nodes that may still take part in the federation."""
        oldest_ms = now.wall_us // MILLISECOND_US - EXPIRED_KEPT_MS
        return [each for each in self._roster.members() if each.not_after_ms >= oldest_ms]

    def cost(self, message: Record) -> Cost:
        return (LIST_CHECKS, 1) if isinstance(message, WantKnownNodes) else (1, 0)

    def received(self, message: Record, sender: PeerId, now: Now) -> Effects:
        if isinstance(message, WantKnownNodes):
            return self.send(sender, KnownNodes(tuple(self.nodes(now)[:NODE_COUNT_MAX])))
        assert isinstance(message, KnownNodes)
        return self._listed(message.nodes, sender, now)
