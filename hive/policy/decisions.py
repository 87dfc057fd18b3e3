"""Decides requests: the table first, then the Cedar rules of every inherited policy."""

from __future__ import annotations

from functools import lru_cache
from typing import Final, NamedTuple

from hive.policy import cedar
from hive.policy.model import ACTION_NAMES, AGGREGATE, HOLD, EffectivePolicy, Request
from hive.policy.regions import admits

ALLOW: Final = "allow"
APPROVAL: Final = "approval"
DENY: Final = "deny"
EFFECTS: Final = (ALLOW, APPROVAL, DENY)
"""From the weakest to the strictest."""


class Decision(NamedTuple):
    """One of `EFFECTS`, and the policy and setting that caused it."""

    effect: str
    reason: str = ""


ALLOWED: Final = Decision(ALLOW)


@lru_cache(maxsize=8_192)
def decide(effective: EffectivePolicy, request: Request) -> Decision:
    """What the policies say. The caller checks the agent's capabilities."""
    if request.action == AGGREGATE:
        if not any(g.org == request.org for each in effective.policies for g in each.aggregates):
            return Decision(DENY, f"{request.org} has no aggregate grant for {request.namespace}")
    elif not request.owner:
        grant = {"recall": "readers", HOLD: "holders"}.get(request.action)
        if grant is None:
            return Decision(DENY, f"only the owners of {request.namespace} may change it")
        if not any(request.org in names for names in effective.values(grant)):
            return Decision(DENY, f"{request.org} is not among the {grant} of {request.namespace}")
    decision = ALLOWED
    for policy in effective.policies:
        name = f"policy {policy.namespace}"
        if request.action != AGGREGATE and not admits(policy.regions, request.region):
            allowed = ", ".join(policy.regions)
            return Decision(DENY, f"{name}: region {request.region!r} is outside {allowed}")
        is_change = request.action in ACTION_NAMES.values()
        if is_change and policy.custody and request.custody not in policy.custody:
            allowed = " or ".join(policy.custody)
            return Decision(DENY, f"{name}: key custody must be {allowed}, not {request.custody!r}")
        has_rules = policy.rules and request.action != HOLD and not policy.unreadable
        if has_rules and (reason := cedar.denial(policy.rules, request)):
            return Decision(DENY, f"{name}: {reason}")
        if (approval := policy.approval) and request.action in approval.actions:
            needed = f"{approval.threshold} of {', '.join(approval.approvers)}"
            decision = Decision(APPROVAL, f"{name}: {request.action} needs approval by {needed}")
    return decision
