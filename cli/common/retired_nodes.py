"""How commands describe what an erasure certificate does not cover."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from .output import quoted, unbroken
from .times import moment


def coverage_gaps(result: Mapping[str, Any]) -> list[str]:
    """A line for each thing that a certificate waits for, and for each retired node."""
    waiting = [f"Outstanding: {unbroken(each)}" for each in result.get("outstanding", ())]
    return [*waiting, *map(_not_covered, result.get("retired_nodes", ()))]


def how_it_left(node: Mapping[str, Any]) -> str:
    """For example `retired on 2027-01-01T09:30:00Z`."""
    reason = node["reason"]
    how = reason if reason in ("retired", "expired") else f"revoked as {quoted(reason)}"
    return f"{how} on {moment(node['retired_at_ms'])}"


def _not_covered(node: Mapping[str, Any]) -> str:
    who = f"node {quoted(node['name'])} of {quoted(node['org_name'])}, {how_it_left(node)}"
    if count := node["entry_count"] - node["confirmed_count"]:
        return f"Not covered: {who}. Its disk may still have {count:,} of the entries."
    return f"Not covered: {who}. It had confirmed, but its key no longer verifies."
