"""Admits clients: counts what each agent holds, so that open files and memory stay bounded.

A client's connection, over HTTP or the control socket, takes one of `limit` *slots* once a request
has named its agent. Until then it is *pending*. Each listener has its own `pending_limit`, so a
node whose slots are all taken still reads new requests. It serves those of probes and the
operator, and tells the others why it refuses them.

An agent gets another slot only while it has fewer than are free. So one agent takes at most half,
and an agent without a connection may take the last one. With few open files, half is too little for
one ordinary program, so the rule spares an agent's first connections until few slots are left.

HTTP calls in progress each hold a body, so they are limited too. Once half of the allowed calls are
in progress, each agent is held to an equal share of that half, and the rest is left for agents that
have none. Their order, and overload, are left to `hive.node.concurrency.turns`. A task token counts
for its agent.
"""

from __future__ import annotations

import resource
import sys
from collections import defaultdict
from collections.abc import Hashable
from contextlib import suppress
from enum import Enum
from typing import Final

from hive.node.concurrency.turns import Overloaded
from hive.system import DESCRIPTOR_RESERVE_COUNT

FILE_COUNT_MAX: Final = 65_536
"""The most open files that the node plans with, because connections also take memory."""
MACOS_FILE_COUNT_MAX: Final = 10_240
"""`OPEN_MAX`. macOS reports no hard limit, but may refuse a soft limit above this."""
OWN_FILE_COUNT: Final = 32
RESERVED_COUNT_MAX: Final = 2_048
"""For the store, the indexes and the streams of peers."""
PENDING_COUNT_MAX: Final = 1_024
ALLOWANCE_COUNT: Final = 256
SPARE_SHARE: Final = 1 / 8
"""Unless `connections_max` sets the limit, an agent may have `ALLOWANCE_COUNT` slots while more
than `SPARE_SHARE` of them are free."""
CALL_COUNT_MAX: Final = 1_024
AGENT_CALL_COUNT_MAX: Final = 64
AGENT_WATCH_COUNT_MAX: Final = 1_024
"""Streams and long polls count apart, so that they cannot block their agent's calls."""


class Use(Enum):
    """What a connection is for. The value is the share of the slots that this use may fill."""

    KEEP_ALIVE = 3 / 4
    WAIT = 7 / 8
    """A stream, a long poll, or a session on the control socket."""
    CALL = 1.0


def raise_file_limit() -> None:
    """Raises the soft limit of open files, as far as the system allows. It never lowers it."""
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    wanted = MACOS_FILE_COUNT_MAX if sys.platform == "darwin" else FILE_COUNT_MAX
    if hard != resource.RLIM_INFINITY:
        wanted = min(wanted, hard)
    if wanted > file_limit():
        with suppress(ValueError, OSError):  # a sandbox may refuse; `status` shows the result
            resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))


def file_limit() -> int:
    """The soft limit of open files, up to `FILE_COUNT_MAX`."""
    soft, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    return FILE_COUNT_MAX if soft == resource.RLIM_INFINITY else min(soft, FILE_COUNT_MAX)


class _Usage:
    """What one agent holds. Calls and watches are those over HTTP."""

    def __init__(self) -> None:
        self.slot_count = 0
        self.call_count = 0
        self.watch_count = 0


_UNUSED: Final = _Usage()


class ConnectionSlots:
    """The slots of one node, and the agents that hold them."""

    def __init__(self, file_count: int, count_max: int) -> None:
        """`count_max`, unless it is 0, lowers the limit that `file_count` open files allow."""
        # The transport refuses a peer whose descriptor falls into its reserve, which has the
        # highest numbers. So clients either leave room below the reserve, or move into it.
        reserve = min(DESCRIPTOR_RESERVE_COUNT, file_count // 2)
        usable = file_count - reserve
        below_reserve = usable - min(RESERVED_COUNT_MAX, OWN_FILE_COUNT + usable // 4)
        in_reserve = int((1 - SPARE_SHARE) * reserve)
        for_clients = max(below_reserve, in_reserve)
        self.descriptor_min = file_count - in_reserve if in_reserve > below_reserve else 0
        """The lowest descriptor that a client's socket should have."""
        self.file_count = file_count
        self.pending_limit = max(2, min(PENDING_COUNT_MAX, for_clients // 8))
        allowed = max(2, for_clients - 2 * self.pending_limit)
        self.limit = min(allowed, count_max or allowed)
        self._allowance = ALLOWANCE_COUNT if self.limit == allowed else 0
        self.refused_count = 0
        self._agents: dict[Hashable, Hashable] = {}
        """The agent of each connection's latest request. A proxy's connection serves many."""
        self._usage = defaultdict[Hashable, _Usage](_Usage)
        """Has only the agents that hold something."""
        self.call_count = 0
        self._caller_count = 0
        """The agents that have calls in progress."""

    @property
    def count(self) -> int:
        """The slots that are taken."""
        return len(self._agents)

    @property
    def is_scarce(self) -> bool:
        """Whether the node has stopped keeping idle HTTP connections open."""
        return self.count >= Use.KEEP_ALIVE.value * self.limit

    def has_room(self, connection: Hashable, agent: Hashable, use: Use) -> bool:
        """Whether the agent may use a slot in this way. The connection's own counts as free."""
        has_slot = connection in self._agents
        is_own = has_slot and self._agents[connection] == agent
        own_count = self._usage.get(agent, _UNUSED).slot_count - is_own
        usable = use.value * self.limit
        free = usable - (self.count - has_slot)
        return own_count < free or (own_count < self._allowance and free > SPARE_SHARE * usable)

    def take(self, connection: Hashable, agent: Hashable) -> None:
        """Counts the connection for this agent until `release`. Check `has_room` first."""
        self.release(connection)
        self._agents[connection] = agent
        self._usage[agent].slot_count += 1

    def release(self, connection: Hashable) -> None:
        """Frees the connection's slot, if it has one."""
        if connection in self._agents:
            agent = self._agents.pop(connection)
            self._usage[agent].slot_count -= 1
            self._drop_if_unused(agent)

    def begin_request(self, agent: Hashable, *, is_watch: bool) -> None:
        """Counts an HTTP request until `end_request`. Raises `Overloaded`."""
        usage = self._usage.get(agent, _UNUSED)
        if is_watch:
            if usage.watch_count >= AGENT_WATCH_COUNT_MAX:
                message = f"more than {AGENT_WATCH_COUNT_MAX} watches at once"
                raise Overloaded(message, is_over_share=True)
            self._usage[agent].watch_count += 1
            return
        if usage.call_count >= AGENT_CALL_COUNT_MAX:
            raise Overloaded(
                f"more than {AGENT_CALL_COUNT_MAX} requests at once", is_over_share=True
            )
        if self.call_count >= CALL_COUNT_MAX or self._has_used_share(usage):
            message = f"the node is overloaded: it has {self.call_count} calls in progress"
            raise Overloaded(message, is_over_share=usage.call_count > 0)
        if not usage.call_count:
            self._caller_count += 1
        self._usage[agent].call_count += 1
        self.call_count += 1

    def _has_used_share(self, usage: _Usage) -> bool:
        shared_count = CALL_COUNT_MAX // 2
        if self.call_count < shared_count or not usage.call_count:
            return False
        return usage.call_count >= shared_count // self._caller_count

    def end_request(self, agent: Hashable, *, is_watch: bool) -> None:
        if is_watch:
            self._usage[agent].watch_count -= 1
        else:
            self._usage[agent].call_count -= 1
            self.call_count -= 1
            if not self._usage[agent].call_count:
                self._caller_count -= 1
        self._drop_if_unused(agent)

    def _drop_if_unused(self, agent: Hashable) -> None:
        usage = self._usage[agent]
        if not (usage.slot_count or usage.call_count or usage.watch_count):
            del self._usage[agent]

    def refuse(self) -> Overloaded:
        """Counts a refusal, and returns its error."""
        self.refused_count += 1
        error = Overloaded(
            f"the node has no room for another connection of this agent: it has {self.count} "
            f"connected clients, and a limit of {self.limit}"
        )
        error.hint = "nothing was done; close unused connections, retry later or use another node"
        return error
