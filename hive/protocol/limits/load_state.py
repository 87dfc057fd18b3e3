"""The one state that says how loaded replication is at a node.

`dissemination.congestion` derives it. Repair, the probes of relays and reconciliation read it:

    state         an overdue write is     a slow relay is   reconciliation
    QUIET         grafted                 demoted           fetches at once
    FLOWING       pulled, later grafted   demoted           waits briefly for pushes
    BUSY_NEARBY   pulled                  demoted           waits briefly
    BEHIND        pulled                  demoted           waits long
    BUSY          pulled                  kept              waits briefly, and compares less often
    OVERLOADED    pulled                  kept              waits long, and compares rarely

A neighbour's claim alone raises the state no further than `BUSY_NEARBY`, and never makes
reconciliation wait.
"""

from __future__ import annotations

from enum import Enum


class Load(Enum):
    """The last state that applies is the current one."""

    QUIET = "a write that is late is probably lost"
    FLOWING = "pushes are in flight, or arrive faster than a slow relay or line could pass them on"
    BUSY_NEARBY = "a neighbour asks for batches"
    BEHIND = "pushes wait at a neighbour or on a slow line"
    BUSY = "this node asks for batches, because it could not take writes singly"
    OVERLOADED = "this node is busy, and pushes wait for it"

    @property
    def is_busy(self) -> bool:
        return self in (Load.BUSY, Load.OVERLOADED)

    @property
    def is_behind(self) -> bool:
        return self in (Load.BEHIND, Load.OVERLOADED)
