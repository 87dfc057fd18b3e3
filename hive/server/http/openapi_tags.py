"""The OpenAPI tag of each route. Generated clients name their classes after the tags, so the tag of
an existing operation must not change."""

from __future__ import annotations

from typing import Final

OPERATIONS_BY_TAG: Final = {
    "aggregates": ("aggregate", "aggregate_budget"),
    "capabilities": ("capabilities",),
    "context": ("context",),
    "coordination": ("claim", "claim_end", "claim_list", "claim_release", "claim_renew"),
    "credentials": ("signing_commit", "signing_prepare", "signing_renew", "task_token"),
    "durability": ("wait_durable",),
    "forgetting": ("forget", "forget_matching"),
    "graph": (
        "confirm",
        "dependents",
        "dispute",
        "entity_get_by_alias",
        "entity_merge",
        "entity_register",
        "entity_register_many",
        "entity_split",
        "find_paths",
        "kg_contradictions",
        "kg_invalidate",
        "kg_links",
        "kg_match",
        "kg_query",
        "kg_timeline",
        "lineage",
        "lineage_bundle",
        "link",
        "link_many",
    ),
    "hosts": ("project",),
    "log": ("changes", "log", "show"),
    "policy": (
        "policy_action",
        "policy_approve",
        "policy_diff",
        "policy_explain",
        "policy_history",
        "policy_pending",
        "policy_propose",
        "policy_reject",
        "policy_show",
        "policy_withdraw",
    ),
    "reading": ("key_prefixes", "list", "recall", "search", "taxonomy"),
    "versions": ("get", "get_many", "history", "update"),
    "writing": (
        "authored",
        "destination",
        "import_history",
        "import_history_add",
        "import_invalidations",
        "import_links",
        "import_states",
        "import_erased",
        "import_rows",
        "import_updates",
        "remember",
        "remember_many",
        "remembered",
    ),
}


def tag_of(operation: str) -> str:
    """An operation that is not listed has a tag of its own, which is just as stable."""
    return next((tag for tag, names in OPERATIONS_BY_TAG.items() if operation in names), operation)
