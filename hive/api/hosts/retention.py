"""Checks that a project keeps its retention when it changes to another namespace.

Retention is set for a prefix, and sharing gives a project a new one. A rule for `home/shop` does
not cover `home/shop.41872`, so the memories there would be kept for ever.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator
from typing import NamedTuple

from hive.errors import StateError
from hive.node.node import Node
from hive.trust.capability import covers_namespace
from hive.trust.records import DAY_MS


class Gap(NamedTuple):
    """`target` takes the place of `source`, but keeps memories for longer than its `days`."""

    source: str
    target: str
    days: int
    needs_policy: bool


def retention_gaps(node: Node, sources: Iterable[str], target: str) -> list[Gap]:
    """The periods at and below `sources` that the same places below `target` lack.

    A policy binds every holder, so only another policy can stand in for it.
    """
    policies = node.access.policies
    gaps = []
    for source, place, period_ms in _periods(node, sources, target):
        policy_ms = policies.of(place).active.retention_ms
        needs_policy = bool(policy_ms or policies.of(source).active.retention_ms)
        kept_ms = policy_ms if needs_policy else node.access.rules.retention_ms(place)
        if not 0 < kept_ms <= period_ms:
            gaps.append(Gap(source, place, period_ms // DAY_MS, needs_policy))
    return gaps


def gaps_after_move(node: Node, sources: Iterable[str], target: str) -> list[Gap]:
    """Like `retention_gaps`, for a `target` in a federation that this home is about to join.

    A move renames the other rules, so only the settings at and below `target` count.
    """
    rules = {x: ms for x, ms in node.settings.lives_ms.items() if covers_namespace(target, x)}
    return [
        Gap(source, place, period_ms // DAY_MS, needs_policy=False)
        for source, place, period_ms in _periods(node, sources, target)
        if not any(covers_namespace(x, place) and ms <= period_ms for x, ms in rules.items())
    ]


def _periods(node: Node, sources: Iterable[str], target: str) -> Iterator[tuple[str, str, int]]:
    """Each prefix with a retention, its counterpart below `target`, and the period."""
    prefixes = (*node.settings.lives_ms, *node.access.policies.prefixes)
    for root in sources:
        for source in sorted({root, *(x for x in prefixes if covers_namespace(root, x))}):
            if period_ms := node.access.rules.retention_ms(source):
                yield source, target + source.removeprefix(root), period_ms


def _remedy(gaps: Iterable[Gap]) -> str:
    """One step for each target, with the shortest period that it needs."""
    longest_first = sorted(gaps, key=lambda gap: -gap.days)
    days = {gap.target: gap.days for gap in longest_first}
    by_policy = {gap.target for gap in longest_first if gap.needs_policy}
    steps = [
        f'propose a policy with `namespace = "{name}"` and `retention_days = {days[name]}` '
        "(`hive policy propose FILE`)"
        for name in sorted(by_policy)
    ]
    if rules := [json.dumps(f"{name}={days[name]}") for name in sorted(days.keys() - by_policy)]:
        steps.append(f"add {', '.join(rules)} to `retention` in config.toml and restart the node")
    return "; ".join(steps)


def require_no_gaps(gaps: list[Gap]) -> None:
    if gaps:
        raise StateError(
            f"the retention of {gaps[0].source} does not cover {gaps[0].target}, "
            "so nothing was shared",
            hint=f"{_remedy(gaps)}, then repeat this command",
        )
