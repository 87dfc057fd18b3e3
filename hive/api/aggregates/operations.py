"""Asks for aggregates, and shows privacy budgets."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import Annotated, Final, Literal

import trio

from hive.api.aggregates.queries import bucket_name, cost_of, labels_for, make_query
from hive.api.aggregates.results import Aggregates, Budget, Budgets, Figure, PrivacyLoss
from hive.api.calls.arguments import Time, require_namespace
from hive.api.calls.call import Call
from hive.api.calls.drafts import refused
from hive.api.calls.filters import parse_filter
from hive.api.calls.operation import Cost, operation
from hive.api.calls.schema import Range
from hive.api.governance import read_index
from hive.api.policy.actions import REFRESH_S, concerns
from hive.errors import (
    BudgetSpent,
    ConfigError,
    HiveError,
    NotPermitted,
    QuorumNotMet,
    StateError,
    TransportError,
)
from hive.node.runtime.queries.aggregator import INSTALL_HINT
from hive.policy.decisions import ALLOW
from hive.policy.grants import (
    DELTA_UNITS,
    LABEL_COUNT_MAX,
    RHO_MAX,
    RHO_MIN,
    RHO_UNITS,
    Grant,
    Loss,
)
from hive.policy.table import overlaps
from hive.privacy.accounting import REPORTED_DELTA, epsilon_of
from hive.protocol.aggregates.asker import Aggregate, Aggregated
from hive.protocol.aggregates.messages import COST_RHO_MIN, REASONS, TIME, Figures
from hive.trust.capability import RECALL
from hive.wire.clock import SECOND_US

CONFIDENCE: Final = 0.95


@operation(agents=True, needs=RECALL, cost=Cost.NAMESPACE)
async def aggregate(
    call: Call,
    namespace: Annotated[str, "A namespace that another organisation granted, or one below it."],
    text: Annotated[str, "Count only what contains every word of this."] = "",
    by: Annotated[
        Literal["tag", "relation", "time"] | None, "Make a histogram. `relation` counts links."
    ] = None,
    top: Annotated[
        Annotated[int, Range(1, LABEL_COUNT_MAX)] | None, "Keep only the largest figures."
    ] = None,
    labels: Annotated[
        Sequence[str],
        Range(0, LABEL_COUNT_MAX),
        "The tags or relations to count. Default: those that the grant lists.",
    ] = (),
    discover: Annotated[bool, "Find the frequent labels in the data. Also spends delta."] = False,
    interval: Annotated[
        Literal["hour", "day", "week", "month", "year"] | None,
        "The buckets of a histogram by time. Default: day.",
    ] = None,
    tags: Annotated[Sequence[str], Range(0, 32), "Only memories with all of these tags."] = (),
    kinds: Annotated[Sequence[str], Range(0, 32), "Only memories of one of these kinds."] = (),
    since: Annotated[Time | None, "Only what was created at or after this time."] = None,
    until: Annotated[Time | None, "Only what was created at or before this time."] = None,
    rho: Annotated[
        Annotated[float, Range(RHO_MIN, RHO_MAX)] | None,
        "The budget to spend; four times as much halves the error. Default: 1/20 of the grant.",
    ] = None,
    timeout_s: Annotated[float, Range(1, 240), "Seconds to wait for a holder."] = 20,
) -> Aggregates:
    """Get noisy counts of another organisation's memories. Each call spends budget for good."""
    require_namespace(namespace)
    call.require_key_on_node("sign an aggregate query")
    if top and not by:
        raise ConfigError("`top` needs a histogram", hint="set `by` to tag, relation or time")
    filter = parse_filter(call, {"tags": tags, "kinds": kinds, "since": since, "until": until})
    node, org, budgets = call.node, call.chain.org, call.node.budgets

    def plan() -> tuple[Aggregate, Grant]:
        prefix, grant = _grant(call, namespace)
        public = labels_for(grant, by or "", labels, discover)
        query = make_query(namespace, text, filter, by or "", public, interval)
        cost = cost_of(grant, query, rho)
        _require_budget(call, prefix, grant, cost)
        return Aggregate(call.agent, query, prefix, cost, int(timeout_s * SECOND_US)), grant

    try:
        command, grant = plan()
    except NotPermitted, StateError:  # this node may not have the newest policy yet
        await _catch_up(call)
        command, grant = plan()
    answer = await call.node.driver.ask(command)
    if not isinstance(answer, Aggregated):
        raise refused(answer)
    if not budgets.is_charged(answer.voucher) and node.network.connected_count:
        await _catch_up(call)
    holder, figures = next(
        ((a.holder, a.figures) for a in answer.attempts if a.figures), (None, None)
    )
    is_charged = budgets.is_charged(answer.voucher)
    if holder is None or figures is None:
        if not is_charged:
            _require_budget(call, command.prefix, grant, command.cost)
        if not answer.attempts and call.node.budgets.is_held_here(command.prefix):
            problem = f"no other holder of {command.prefix} is reachable; nothing was charged"
            raise StateError(problem, hint="a node does not answer its own queries; ask on another")
        raise _failure(answer, is_charged=is_charged)
    spent = budgets.spent(org, command.prefix).plus(Loss() if is_charged else command.cost)
    return {
        "namespace": namespace,
        "by": by,
        "figures": _figures(figures, by, top),
        "margin": figures.margin,
        "confidence": CONFIDENCE,
        "threshold": figures.threshold or None,
        "holder": holder.name,
        "org_name": holder.org_name,
        "cost": _loss(command.cost),
        "budget": _budget(command.prefix, grant, spent),
    }


@operation(agents=True, read_only=True, cost=Cost.ANSWER)
async def aggregate_budget(
    call: Call, namespace: Annotated[str, "Only grants at, above or below this namespace."] = ""
) -> Budgets:
    """Show the grants of aggregates, given and received, and what is left of their budgets."""
    if namespace:
        require_namespace(namespace)
    is_current, budgets = await _catch_up(call), call.node.budgets
    found = [
        _budget(name, grant, budgets.spent(org, name))
        for org, name, grant in budgets.grants()
        if overlaps(name, namespace or name) and (org == call.node.own.org or concerns(call, name))
    ]
    return {"budgets": found, "current": is_current}


async def _catch_up(call: Call) -> bool:
    """Whether this node has the whole log, after a short wait."""
    with trio.move_on_after(REFRESH_S), suppress(QuorumNotMet):
        if call.node.governance.is_enabled:
            await read_index(call.node)
        return True
    return False


def _grant(call: Call, namespace: str) -> tuple[str, Grant]:
    """The holder decides again, knowing whether the query crosses regions."""
    node, agent, policy = call.node, call.chain, call.node.access.policies.of(namespace)
    asked = agent, namespace, call.now_ms, node.own.region
    decisions = [node.access.decide_aggregate(*asked, cross_region=x) for x in (False, True)]
    found = policy.active.grant(agent.org)
    if found is None or all(each.effect != ALLOW for each in decisions):
        hint = "`hive budget` lists the grants; an owner adds one to a policy as [[aggregates]]"
        raise NotPermitted(decisions[0].reason, hint=hint)
    if found != policy.in_force[-1].grant(agent.org):
        raise StateError("the grant is being changed", hint="try again in a few seconds")
    return found


def _require_budget(call: Call, prefix: str, grant: Grant, cost: Loss) -> None:
    left = grant.budget.minus(call.node.budgets.spent(call.chain.org, prefix))
    if left.covers(cost):
        return
    name, hint = f"{grant.org}'s privacy budget for {prefix}", "ask the owner to raise the grant"
    if call.node.governance.status().generation > 1:
        hint += " (a reset of the governance log counts every budget as spent)"
    if left.rho < COST_RHO_MIN:
        raise BudgetSpent(f"{name} is spent", hint=hint)
    if left.rho < cost.rho:
        sizes = f"rho {left.rho / RHO_UNITS} left, but the query costs {cost.rho / RHO_UNITS}"
        raise BudgetSpent(f"{name} has {sizes}", hint=f"give a smaller `rho`, or {hint}")
    raise BudgetSpent(f"{name} has too little delta left", hint=f"name the labels, or {hint}")


def _failure(answer: Aggregated, *, is_charged: bool) -> HiveError:
    reasons = [each.reason or "timeout" for each in answer.attempts]
    causes = [f"{a.holder.name} {REASONS[a.reason or 'timeout']}" for a in answer.attempts]
    cause = ", ".join(causes) or f"no holder of {answer.voucher.namespace} is reachable"
    if is_charged or any(
        a.is_open or a.reason in ("no_quorum", "already_charged") for a in answer.attempts
    ):
        charged = "was" if is_charged else "may still be"
        hint = "see `hive budget` and `hive governance status`, or allow more time"
        return TransportError(f"{cause}; the query {charged} charged", hint=hint)
    problem = f"{cause}; nothing was charged"
    if "not_permitted" in reasons:
        return NotPermitted(problem, hint="see `hive policy explain NAMESPACE --action aggregate`")
    if "no_opendp" in reasons:
        return StateError(problem, hint=INSTALL_HINT)
    hint = "try again" if reasons else "start this node with `hive up`, and see `hive peers`"
    return TransportError(problem, hint=hint)


def _figures(figures: Figures, by: str | None, top: int | None) -> list[Figure]:
    """Sorting and clamping use only the noisy counts, so they cost nothing."""
    counts = sorted(figures.counts, key=lambda each: -each[1])[:top] if top else figures.counts
    return [
        {
            "label": bucket_name(int(label)) if by == TIME else label if by else None,
            "count": max(0, count),
            "low": max(0, count - figures.margin),
            "high": max(0, count + figures.margin),
        }
        for label, count in counts
    ]


def _loss(loss: Loss) -> PrivacyLoss:
    converted = round(REPORTED_DELTA * DELTA_UNITS) if loss.rho else 0
    return {
        "rho": loss.rho / RHO_UNITS,
        "threshold_delta": loss.delta / DELTA_UNITS,
        "epsilon": epsilon_of(loss.rho / RHO_UNITS),
        "delta": (loss.delta + converted) / DELTA_UNITS,
    }


def _budget(namespace: str, grant: Grant, spent: Loss) -> Budget:
    return {
        "namespace": namespace,
        "org": grant.org,
        "unit": grant.unit,
        "max_count": grant.max_count,
        "max_labels": grant.max_labels,
        "total": _loss(grant.budget),
        "spent": _loss(spent),
        "remaining": _loss(grant.budget.minus(spent)),
    }
