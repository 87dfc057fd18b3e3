"""Builds the status, peer and metrics reports."""

from __future__ import annotations

from typing import Any, Final

from hive.addresses import format_address
from hive.node.assembly.parts import NodeParts
from hive.node.monitoring import backlog, pool, progress, writes
from hive.node.monitoring.federation import (
    membership,
)
from hive.node.monitoring.resources import connections, custody, erasure, postgres, shares
from hive.node.monitoring.resources.embedder import embedder_status
from hive.node.monitoring.topology import state_of
from hive.node.presentation.labels import NodeLabels
from hive.node.presentation.views import View
from hive.protocol.erasure.receipts import Progress
from hive.trust.records import (
    NodeRecord,
)
from hive.wire.ids import Digest

DAY_MS: Final = 86_400_000


def held(node: NodeParts) -> Digest:
    """One digest over all stored namespaces."""
    return node.store.replica_digest(node.store.namespaces())


def shared(node: NodeParts, held: Digest) -> Digest:
    """The digest of the namespaces that every node may hold: comparable across organisations."""
    stored = node.store.namespaces()
    names = tuple(
        name
        for name in stored
        if node.access.holders.is_shared(name) and node.access.is_unrestricted(name)
    )
    return held if names == stored else node.store.replica_digest(names)


def status(node: NodeParts, held: Digest) -> View:
    """The report of `hive status`."""
    providers = node.facades.statistics.providers()
    usage, root = node.store.usage(), node.trust.root
    own = node.trust.signed(node.own.record)
    record = own.record if own is not None else None
    return {
        "node": {
            "name": node.own.name,
            "label": NodeLabels(node.trust).label(node.own.org, node.own.name, node.own.inception),
            "peer": node.own.peer.hex(),
            "region": node.own.region,
            "zone": record.zone if isinstance(record, NodeRecord) else "",
            "cell": node.own.cell,
            "org": _org_name(node),
            "custody_class": node.keyring.custody_class,
            "record_ends_ms": record.not_after_ms if isinstance(record, NodeRecord) else 0,
            "address": format_address(node.address) if node.address else "",
            "is_copy": node.is_copy,
            "is_revoked": node.records.is_revoked(node.own.record),
            "issues": node.identity.issuer_service.is_open,
        },
        **membership.status(node),
        "federation": {
            "id": node.federation.hex(),
            "root": root.record.number if root else None,
            "revocations": node.trust.revocation_index,
            "needs_upgrade": node.governance.is_switching,
        },
        "freshness": {
            "age_ms": node.network.freshness_age_ms(),
            "is_fresh": node.network.is_fresh(),
            "is_clock_ahead": node.network.is_clock_ahead(),
        },
        **pool.status(node),
        "writes": writes.writes_status(node),
        "implementations": node.facades.diagnostics.implementations(),
        "store": {
            "bytes_used": usage.bytes_used,
            "bytes_max": usage.bytes_max,
            "is_warning": usage.is_warning,
            "last_row": node.store.last_row(),
            "namespaces": list(node.store.namespaces()),
            "interest": node.network.interest,
            "residency": {
                prefix: list(regions)
                for prefix, regions in sorted(node.settings.residencies.items())
            },
            "retention_days": {
                prefix: ms // DAY_MS for prefix, ms in sorted(node.settings.lives_ms.items())
            },
            "damaged_entries": node.store.damaged_count,
            "bodies_ended": node.facades.storage.status().expired_body_count,
            **shares.status(node),
        },
        **({"custody": devices} if (devices := custody.status(node)) else {}),
        "erasure": erasure.status(node),
        **({"postgres": postgres.status(node)} if node.storage.postgres else {}),
        "policy": _policy_status(node),
        "recall": {"row": node.indexer.followed_row, **embedder_status(node)},
        "peers": {"connected": node.network.connected_count, "known": len(node.network.contacts())},
        "connections": connections.status(node),
        "catch_up": progress.catch_up(node),
        "backlog": backlog.status(node),
        "stalled": progress.stalled(node),
        "providers": {"provided": providers.stored_by, "sought": providers.sought},
        "forks": len(node.history.forks()),
        "healed_forks": len(node.history.healed_forks()),
        "replica_digest": held.hex(),
    }


def _org_name(node: NodeParts) -> str:
    chain = node.trust.chain_of(node.own.record)
    return chain.org_name if chain else ""


def peers(node: NodeParts) -> list[View]:
    """Every contact with its state."""
    listed, labels = [], NodeLabels(node.trust)
    for known in node.network.contacts():
        peer, budget = known.peer, node.facades.statistics.budget_of(known.peer)
        listed.append(
            {
                "peer": peer.hex(),
                "name": known.chain.name,
                "label": labels.of(known.chain),
                "inception": known.chain.identity.hex(),
                "org_name": known.chain.org_name,
                "region": known.chain.region,
                "state": state_of(node, peer),
                "address": format_address((known.endpoint.host, known.endpoint.port)),
                "path": node.networking.listener.path_of(peer),
                "version": known.version,
                "stream": node.network.is_connected(peer),
                "health_permille": budget.health_permille,
                "provides": node.network.provided_by(peer),
                "is_shunned": budget.is_blocked,
            }
        )
    return listed


def metrics(node: NodeParts) -> View:
    """The counters of all components."""
    found: dict[str, Any] = node.metrics.snapshot()
    statistics = node.facades.statistics
    discovery = statistics.discovery()
    found["reconciliation"] = statistics.replication().reconciliation_events
    found["waiting"] = statistics.queues().delta_count
    found["inbox"] = {"events": len(node.driver.inbox), "drops": node.driver.inbox.dropped_count}
    found["discovery"] = {"errands_finished": discovery.finished_count, **discovery.events}
    if node.driver.links is not None:
        found["stream_drops"] = dict(node.driver.links.drops)
    if node.driver.datagrams is not None:
        drops = node.driver.datagrams.machine.drops
        found["datagram_drops"] = {reason.value: count for reason, count in drops.items()}
    if (datagrams := node.networking.listener.datagrams) is not None:
        found["tunnel_drops"] = dict(datagrams.tunnels.drops)
    found["stream_ends"] = {
        end.value: count for end, count in node.networking.listener.streams.ends.items()
    }
    return found


def _policy_status(node: NodeParts) -> View:
    """A handover is listed until its text has left the node's files."""
    found = node.facades.diagnostics.policy_status()
    transferring = {handover["namespace"] for handover in found["handover"]}
    found["handover"] += [
        {
            "namespace": namespace,
            "state": "kept in a previous store; see `hive doctor`"
            if progress is Progress.OLD_STORE
            else "erasing",
            "to": None,
            "deltas_here": 0,
            "deltas_confirmed": 0,
        }
        for namespace, progress in node.storage.handovers.unfinished().items()
        if namespace not in transferring
    ]
    return found
