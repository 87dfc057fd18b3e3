"""Doctor checks for a forked governance log, foreign data and disputed forgets."""

from __future__ import annotations

from typing import Final

from hive.node.facades.history import foreign_data
from hive.node.reporting.findings import Code, Finding
from hive.protocol.peer import Peer

NAMESPACES_SHOWN: Final = 8
IDS_SHOWN: Final = 32


def findings(peer: Peer) -> list[Finding]:
    """The warnings that need a scan of the store."""
    found = []
    if foreign := foreign_data(peer.core):
        names = ", ".join(list(foreign)[:NAMESPACES_SHOWN])
        more = " and more" if len(foreign) > NAMESPACES_SHOWN else ""
        found.append(
            Code.FOREIGN_DATA.finding(
                "This node stores namespaces that its organisation may not hold. "
                "It does not pass them on.",
                "Tell their owners, then stop the node and run `hive purge`.",
                f"{sum(foreign.values())} entries in {names}{more}",
            )
        )
    if disputed := peer.erasure_notices.disputed():
        more = " and more" if len(disputed) > IDS_SHOWN else ""
        found.append(
            Code.DISPUTED_FORGET.finding(
                "Another organisation says that it erased memories of yours. "
                "This node keeps them, so the replicas differ.",
                "Remember again those that you want to keep, then run `hive forget` on these ids.",
                " ".join(id.hex()[:16] for id in disputed[:IDS_SHOWN]) + more,
            )
        )
    return found


def fork_findings(peer: Peer) -> list[Finding]:
    """Reports a fork of the governance log. It does not read the store."""
    found = []
    if index := peer.governance.log.sync.forks.other.index:
        found.append(
            Code.GOVERNANCE_FORKED.finding(
                "The voters certified two different logs, as happens when the only voter is "
                "reverted to a snapshot. Nodes on the other branch cannot write under a policy. "
                "Agents here read only what the policies of both branches allow.",
                "Run `hive governance reset` on the voter, then repeat the policy changes that "
                "its log lacks.",
                f"the logs differ at entry {index}",
            )
        )
    return found
