"""The results of the aggregate operations."""

from __future__ import annotations

from typing import TypedDict

from hive.api.calls.results import Warned


class PrivacyLoss(TypedDict):
    """`rho` (zCDP) and `threshold_delta` add up. Together they imply (`epsilon`, `delta`)-DP."""

    rho: float
    threshold_delta: float
    epsilon: float
    delta: float


class Budget(TypedDict):
    """A grant to `org`, and its account on the governance log."""

    namespace: str
    org: str
    unit: str
    max_count: int
    max_labels: int
    total: PrivacyLoss
    spent: PrivacyLoss
    remaining: PrivacyLoss


class Budgets(TypedDict):
    """Active grants. `current`: a quorum of voters confirmed that no charge is missing."""

    budgets: list[Budget]
    current: bool


class Figure(TypedDict):
    """A noisy count with its 95% interval. A plain count has no label."""

    label: str | None
    count: int
    low: int
    high: int


class Aggregates(Warned):
    """Figures from the node `holder` of `org_name`. Counts below `threshold` are left out."""

    namespace: str
    by: str | None
    figures: list[Figure]
    margin: int
    confidence: float
    threshold: int | None
    holder: str
    org_name: str
    cost: PrivacyLoss
    budget: Budget
