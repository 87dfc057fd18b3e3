"""The policy section of `hive status`."""

from __future__ import annotations

from typing import Any

from hive.protocol.peer import Peer
from hive.wire.clock import MILLISECOND_US, Now


def policy_status(peer: Peer, now: Now) -> dict[str, Any]:
    """Epochs, the lease, open actions, and the progress of each handover."""
    core, at_ms = peer.core, now.wall_us // MILLISECOND_US
    return {
        "epochs": {name: list(core.policies.of(name).epochs) for name in core.policies.prefixes},
        "lease_left_ms": max(0, core.access.gate.lease_until_us - now.monotonic_us)
        // MILLISECOND_US,
        "open_actions": sum(each.is_open(at_ms) for each in peer.approvals.actions.values()),
        "handover": handovers(peer),
    }


def handovers(peer: Peer) -> list[dict[str, Any]]:
    """The namespaces that still have to leave this node."""
    found = []
    for namespace, transfer in peer.handover.transfers.items():
        stored = sum(head.sequence for head in peer.core.reader.heads(namespace))
        confirmed = sum(transfer.confirmed.values())
        state = "handing over" if confirmed < stored else "erasing"
        if stored:
            found.append(
                {
                    "namespace": namespace,
                    "state": state if transfer.holder else "waiting for a node that may hold it",
                    "to": transfer.holder.name if transfer.holder else None,
                    "deltas_here": stored,
                    "deltas_confirmed": confirmed,
                }
            )
    return found
