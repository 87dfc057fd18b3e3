"""The operations that the `life-cycle` scenario does not call, each with the reason.

`tests/simulations/nodes/life_cycle/test_operations.py` runs fixed scripts, and fails for any
other operation of the registry that they did not call. So a new operation needs a step, or
an entry here.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

TOPICS_WITHOUT_MEMORIES: Final[Mapping[str, str]] = {
    "admin.confirmation": "revocations after a restore, which the scenario `revocations` covers",
    "admin.governance": "the governance log holds no memory",
    "admin.invites": "open invites",
    "admin.keys": "keys and their custody",
    "admin.monitoring": "counters and health",
    "admin.dashboard_health": "counters and health",
    "admin.nodes": "it lists nodes and their rights",
    "admin.orgs": "membership",
    "admin.tokens": "tokens",
    "admin.trust": "identities",
    "admin.voter_requests": "the governance log holds no memory",
    "credentials.workloads": "sign-in rules",
    "policy.upgrade": "only reports the formats",
}
"""Modules below `hive.api`. An entry does not cover an operation that needs a right to memories."""

_ENTITIES: Final = "an entity is a name without versions, a key or an expiry, and is never queued"
_POLICIES: Final = "it shows or checks policies, not memories"
_CLIENT_KEYS: Final = "the agents of the scenario have their keys on their nodes"
_POSTGRES: Final = "a database server cannot run in virtual time"

LEFT_OUT: Final[Mapping[str, str]] = {
    "aggregate": "its counts are noisy by design, and it returns no memory",
    "aggregate_budget": "it shows budgets, not memories",
    "audit_access": "it lists rights, not memories",
    "audit_export": "it exports the entries that `audit_log` lists, which have no text",
    "capabilities": "it shows rights, not memories",
    "confirm": "it writes the same kind of link as `dispute`, through the same handler",
    "confirm_clock": "a `skew` step corrects the clock, so there is no jump to confirm",
    "resume_writes": "no client writes during a `skew` step",
    "dashboard_open": "it opens a real socket",
    "dashboard_close": "it closes a real socket",
    "dashboard_entries": "it traces and renders entries through the code of `lineage`",
    "dashboard_graph": "it only adds states to the answers of `kg_query` and `kg_links`",
    "dashboard_match": "it only adds states to the answer of `kg_match`",
    "dashboard_poll": "it returns no text",
    "dashboard_namespaces": "it has only counts",
    "dashboard_summary": "it has only counts",
    "namesakes": "it lists members, not memories",
    "org_forget": "in the scenario, the partners keep what a former member has shared",
    "project_reconnect": "it only contacts a member, and no address changes in the scenario",
    "import_share": "it only approves copies, which the relocator writes as after `project_bind`",
    "project_status": "it shows where a project is shared, and no memory",
    "repair": "the scenario damages no disk; `operations` does",
    "retire": "the step `hand-over` makes this call through the world, which does not record it",
    "revoke": "the step `revoke` makes this call through the world, which does not record it",
    "subject_decline": "it writes only an answer to a request",
    "policy_withdraw": "it ends a pending action as `policy_reject` does",
    "wait_durable": "it returns receipts, not memories",
    **dict.fromkeys(("entity_register", "entity_register_many", "entity_merge"), _ENTITIES),
    **dict.fromkeys(("entity_split", "entity_get_by_alias"), _ENTITIES),
    **dict.fromkeys(("policy_diff", "policy_explain", "policy_from_settings"), _POLICIES),
    **dict.fromkeys(("signing_prepare", "signing_commit", "signing_renew"), _CLIENT_KEYS),
    **dict.fromkeys(("postgres_detach", "postgres_restore", "postgres_sync"), _POSTGRES),
}
