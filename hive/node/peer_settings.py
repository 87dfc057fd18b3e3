"""Turns the settings, mainly `network`, into the limits and intervals of each state machine."""

from __future__ import annotations

from hive.node.config import MIB, NodeConfig
from hive.protocol.config import PeerConfig
from hive.protocol.erasure.expiry import ExpiryConfig
from hive.protocol.limits.quota import QuotaConfig
from hive.protocol.limits.rate_limits import BudgetConfig
from hive.protocol.settings.discovery import DiscoveryConfig
from hive.protocol.settings.dissemination import DisseminationConfig
from hive.protocol.settings.governance import GovernanceConfig
from hive.protocol.settings.membership import HierarchyConfig, SwimConfig
from hive.protocol.settings.reconciliation import ReconciliationConfig


def peer_config(settings: NodeConfig) -> PeerConfig:
    interest = settings.interest or ("",)
    expiry = ExpiryConfig(cut_off_keep_ms=settings.cut_off_keep_s * 1_000)
    # A restore from Postgres verifies the log from its first entry.
    governance = GovernanceConfig(
        is_archive=settings.governance_archive or bool(settings.postgres_url)
    )
    if settings.network == "lan":
        return PeerConfig(
            governance=governance,
            budget=BudgetConfig.for_lan(),
            quota=quota_config(settings),
            interest=interest,
            strict_interest=settings.strict_interest,
            expiry=expiry,
        )
    return PeerConfig(
        governance=governance,
        interest=interest,
        strict_interest=settings.strict_interest,
        expiry=expiry,
        quota=quota_config(settings),
        membership=SwimConfig.for_internet(),
        hierarchy=HierarchyConfig.for_internet(),
        discovery=DiscoveryConfig.for_internet(),
        dissemination=DisseminationConfig.for_internet(),
        reconciliation=ReconciliationConfig.for_internet(),
    )


def quota_config(settings: NodeConfig) -> QuotaConfig:
    return QuotaConfig(
        namespace_bytes_max=settings.quota_namespace_mib_max * MIB,
        namespace_logs_max=settings.quota_namespace_logs_max,
        namespace_entities_max=settings.quota_namespace_entities_max,
        org_namespaces_max=settings.quota_org_namespaces_max,
        reserved_permille=settings.quota_reserved_permille,
    )
