"""Reports how far a catch-up has come, and the work that makes no progress.

Call these on the event loop.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from hive.node import clocks
from hive.node.assembly.parts import NodeParts
from hive.node.presentation.labels import NodeLabels, listed_names
from hive.node.presentation.views import View
from hive.node.reporting.findings import Code, Finding
from hive.protocol.state.stalls import Work
from hive.wire.clock import SECOND_US
from hive.wire.ids import PeerId, peer_id

SHOWN_MAX: Final = 8
"""Stalls of one kind in a report."""
_ROUTE: Final = (
    "Check that the named nodes run (`hive peers`), and that firewalls and NAT allow UDP and TCP "
    "on their ports"
)
_CODES: Final = {
    Work.REPLICATION: Code.REPLICATION_STALLED,
    Work.RECEIPTS: Code.RECEIPTS_STALLED,
    Work.LEASES: Code.LEASES_STALLED,
    Work.CLAIMS: Code.CLAIMS_STALLED,
}
_TEXTS: Final = {
    Work.REPLICATION: (
        "Memories are waiting to be replicated, and none has got through for a minute.",
        f"{_ROUTE}. If they are connected, check that the link carries at least 128 kbit/s, and "
        "look for refusals in `hive doctor` on both nodes.",
    ),
    Work.RECEIPTS: (
        "A holder has not answered requests for its receipts, directly or through other holders.",
        f"{_ROUTE}. A holder that both nodes reach can carry receipts. "
        "Revoke a node that is lost for good.",
    ),
    Work.LEASES: (
        "The voters have not renewed this node's lease, which writes under a policy need.",
        f"{_ROUTE}. This node needs a direct link to a quorum: see `hive governance status`.",
    ),
    Work.CLAIMS: (
        "Requests to a namespace's orderer get no answer.",
        f"{_ROUTE}. This node needs a direct link to the orderer, and the orderer to another "
        "holder and the voters: see `hive governance status`.",
    ),
}


def catch_up(node: NodeParts) -> View:
    """Counts deltas. `remaining` can still grow while `is_comparing`."""
    fetched_count, remaining = node.network.catch_up()
    return {
        "fetched": fetched_count,
        "remaining": sum(remaining.values()),
        "peers": _names(node, (peer for peer, count in remaining.items() if count)),
        "is_comparing": node.network.is_comparing,
        "is_first": node.networking.first_catch_up.is_pending(),
    }


def stalled(node: NodeParts) -> list[View]:
    """The oldest stalls of each kind."""
    now_us, stalls = clocks.read().monotonic_us, node.network.stalls()
    stalls.sort(key=lambda each: each.since_us)
    return [
        {
            "work": str(work),
            "what": each.what,
            "peers": _names(node, each.peers),
            "seconds": (now_us - each.since_us) // SECOND_US,
        }
        for work in Work
        for each in [x for x in stalls if x.work is work][:SHOWN_MAX]
    ]


def stalled_seconds(node: NodeParts) -> dict[str, int]:
    """The age of the oldest stall of each kind, or 0."""
    now_us, stalls = clocks.read().monotonic_us, node.network.stalls()
    ages = {work: [now_us - x.since_us for x in stalls if x.work is work] for work in Work}
    return {str(work): max(found, default=0) // SECOND_US for work, found in ages.items()}


def findings(node: NodeParts) -> list[Finding]:
    return [
        _CODES[each["work"]].finding(
            cause=_TEXTS[each["work"]][0],
            remedy=_TEXTS[each["work"]][1],
            detail=f"{each['what']}: no progress for {each['seconds']} s, "
            f"waiting for {listed_names(each['peers'])}",
        )
        for each in stalled(node)
    ]


def _names(node: NodeParts, peers: Iterable[PeerId]) -> list[str]:
    """As `ORG/NODE`."""
    if not (wanted := list(peers)):
        return []
    labels, names = NodeLabels(node.trust), {}
    for member in (each.member for each in node.roster.entries()):
        if (peer := peer_id(member.node, member.org)) in wanted:
            chain = node.trust.node_chain(member.node)
            label = labels.label(member.org, member.name, member.node)
            names[peer] = f"{chain.org_name}/{label}" if chain else label
    return [names.get(peer) or peer.hex()[:12] for peer in wanted]
