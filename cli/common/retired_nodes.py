"""How commands describe the retired nodes that an erasure certificate names."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from .output import outline, quoted
from .times import moment


def outline_with_retired(result: Mapping[str, Any]) -> str:
    """The outline of a result, followed by a sentence for each of its `retired_nodes`."""
    rest = {name: value for name, value in result.items() if name != "retired_nodes"}
    return "\n".join([outline(rest), *map(_not_covered, result.get("retired_nodes", ()))])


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
