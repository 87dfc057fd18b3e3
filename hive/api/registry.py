"""The table of all operations. A new topic is one module and one line in `TOPICS`."""

from __future__ import annotations

from collections.abc import Mapping
from importlib import import_module
from typing import Final

from hive.api.calls.operation import DECLARED, Operation

TOPICS: Final = (
    "memories.writing",
    "memories.reading",
    "memories.versions",
    "erasure.forgetting",
    "memories.log",
    "memories.import_history",
    "erasure.import_check",
    "durability",
    "capabilities",
    "memories.context",
    "hosts.projects",
    "hosts.capture",
    "hosts.imports",
    "coordination.claims",
    "credentials.tasks",
    "graph.queries",
    "graph.links",
    "graph.patterns",
    "memories.import_edits",
    "graph.stances",
    "graph.entities",
    "graph.lineage",
    "credentials.signing",
    "admin.monitoring",
    "admin.data",
    "erasure.compaction",
    "erasure.subjects",
    "cut_off.operations",
    "admin.postgres",
    "admin.keys",
    "admin.trust",
    "admin.invites",
    "namesakes",
    "retirement.operations",
    "admin.orgs",
    "admin.departures",
    "admin.tokens",
    "credentials.workloads",
    "admin.governance",
    "admin.voter_requests",
    "admin.nodes",
    "policy.upgrade",
    "policy.actions",
    "policy.policies",
    "policy.retirement",
    "aggregates.operations",
    "audit.operations",
    "audit.access",
    "admin.dashboard",
    "admin.dashboard_entries",
    "admin.dashboard_graph",
    "admin.dashboard_health",
    "admin.clock",
    "admin.confirmation",
    "admin.repair",
    "admin.moving",
    "admin.outbox",
    "admin.sharing",
)
"""Modules below `hive.api`, most used first: a command imports only as many as it needs."""


def operations() -> Mapping[str, Operation]:
    """Every operation, sorted by name."""
    for topic in TOPICS:
        import_module(f"hive.api.{topic}")
    return dict(sorted(DECLARED.items()))


def find_operation(name: str) -> Operation | None:
    """The operation of this name, if there is one."""
    for topic in TOPICS:
        if name in DECLARED:
            break
        import_module(f"hive.api.{topic}")
    return DECLARED.get(name)
