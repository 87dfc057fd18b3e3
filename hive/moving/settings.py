"""Decides which settings a move keeps. A test checks that it handles every setting."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from typing import Final

from hive.memory.namespaces import COMMONS
from hive.moving.plan import Plan
from hive.node.config import NodeConfig
from hive.trust.capability import any_covers_namespace, covers_namespace
from hive.trust.offline_recall import RECALL_DAYS

KEPT: Final = (
    "network",
    "no_proxy",
    "map_mib_max",
    "quota_namespace_mib_max",
    "quota_namespace_logs_max",
    "quota_namespace_entities_max",
    "quota_org_namespaces_max",
    "quota_reserved_permille",
    "strict_interest",
    "erase_within_s",
    "cut_off_keep_s",
    "embedder",
    "embedder_model",
    "embedder_url",
    "embedder_key_file",
    "embedder_query_prefix",
    "embedder_text_prefix",
    "rerank_count",
    "model_directory",
    "search_memory_mib_max",
    "governance_archive",
    "http",
    "http_cert_file",
    "http_key_file",
    "http_behind_proxy",
    "http_hosts",
    "http_requests_per_s",
    "http_idle_s",
    "connections_max",
    "http_metrics_agent",
    "log_level",
)
FROM_FLAGS: Final = ("listen", "advertise", "proxy", "udp_port", "tls_port")
DROPPED: Final = (
    "also_listen",
    "embedder_allow_foreign",
    "embedder_allow_residency",
    "http_pool",
    "postgres_url",
    "postgres_zone",
    "postgres_search",
)
"""None of them limits access. The two permissions were given for the old federation's data."""


def keeps_residency(plan: Plan) -> bool:
    """False for a personal home that joins an organisation: all its nodes need the same rules."""
    return plan.offer.is_new_org or plan.is_following


def moved_settings(
    before: NodeConfig, joined: NodeConfig, network: NodeConfig, plan: Plan
) -> NodeConfig:
    """The new home's settings. `joined` is what joining wrote, and `network` has the flags."""
    earlier = (each.partition("=") for each in before.namespace_aliases)
    aliases = plan.aliases(before.namespace) | {old: plan.namespace(x) for old, _, x in earlier}
    interest = list(map(plan.namespace, before.interest))
    if COMMONS not in aliases:  # after the move, it is the new federation's shared namespace
        interest += (each for each in before.interest if each.partition("/")[0] == COMMONS)
    screened = (plan.namespace(each) for each in before.refuse_credentials if each != "*")
    is_default_window = before.offline_recall_days == RECALL_DAYS
    stated_days = plan.survey.get("recall_days", RECALL_DAYS)
    moved = replace(
        joined,
        namespace=plan.namespace(before.namespace) if before.namespace else plan.into,
        namespace_aliases=tuple(map("=".join, aliases.items())),
        outbox=before.outbox or network.outbox,
        interest=tuple(dict.fromkeys(interest)),
        refuse_credentials=tuple(dict.fromkeys((*before.refuse_credentials, *screened))),
        retention=_last_by_prefix(
            *_renamed(before.retention, plan), *_for_offered(before.retention, plan)
        ),
        residency=_renamed(before.residency, plan) if keeps_residency(plan) else (),
        agent=plan.default_agent,
        offline_recall_days=stated_days if is_default_window else before.offline_recall_days,
        **{name: getattr(network, name) for name in FROM_FLAGS},
        **{name: getattr(before, name) for name in KEPT},
    )
    moved = _with_inviters_rules(moved, joined)
    return _with_standby_settings(moved, joined) if plan.offer.is_standby else moved


def _with_inviters_rules(moved: NodeConfig, joined: NodeConfig) -> NodeConfig:
    """The rules that the node was handed win over its own for the same prefix."""
    if joined.strict_interest:
        allowed = (name for name in moved.interest if any_covers_namespace(joined.interest, name))
        moved = replace(moved, interest=tuple(allowed) or joined.interest, strict_interest=True)
    return replace(
        moved,
        residency=_last_by_prefix(*moved.residency, *joined.residency),
        retention=_last_by_prefix(*moved.retention, *joined.retention),
    )


def _with_standby_settings(moved: NodeConfig, joined: NodeConfig) -> NodeConfig:
    screened = dict.fromkeys((*moved.refuse_credentials, *joined.refuse_credentials))
    return replace(
        moved,
        namespace_aliases=_last_by_prefix(*joined.namespace_aliases, *moved.namespace_aliases),
        refuse_credentials=tuple(screened),
        offline_recall_days=joined.offline_recall_days,
        outbox=moved.outbox or joined.outbox,
    )


def _last_by_prefix(*rules: str) -> tuple[str, ...]:
    return tuple({rule.partition("=")[0]: rule for rule in rules}.values())


def dropped_settings(before: NodeConfig, network: NodeConfig, plan: Plan) -> list[str]:
    """The settings that this home has changed and the new one will not have."""
    default = NodeConfig()
    lost = [*DROPPED, *(() if keeps_residency(plan) else ("residency",))]
    lost += (name for name in FROM_FLAGS if getattr(network, name) != getattr(before, name))
    return sorted(name for name in lost if getattr(before, name) != getattr(default, name))


def _for_offered(rules: Iterable[str], plan: Plan) -> list[str]:
    """The rules that the person wrote for a namespace that the invite shares."""
    offered = [name for name in plan.offer.shared if not covers_namespace(COMMONS, name)]
    return [rule for rule in rules if any_covers_namespace(offered, rule.partition("=")[0])]


def _renamed(rules: Iterable[str], plan: Plan) -> tuple[str, ...]:
    parts = (each.partition("=") for each in rules)
    return tuple(f"{plan.namespace(prefix)}={value}" for prefix, _, value in parts)
