"""Says why this node may lack links that a query should see."""

from __future__ import annotations

from collections.abc import Iterable

from hive.api.calls.call import Call
from hive.api.calls.strict_interest import readable_prefixes
from hive.api.read_gate import currency_warnings
from hive.graph.model import Origin
from hive.trust.capability import covers_namespace


def missing_link_causes(call: Call, prefixes: Iterable[str]) -> list[str]:
    """For a query of these prefixes, where "" is everything that the caller may read."""
    causes = currency_warnings(call)
    for prefix in dict.fromkeys(prefixes):
        if _exceeds_interest(call, prefix):
            causes.append(
                f"This node's interest does not cover all of {prefix or 'the readable namespaces'}."
                " Give a prefix within it, or ask a node that replicates them."
            )
    return causes


def _exceeds_interest(call: Call, prefix: str) -> bool:
    if not call.node.settings.interest:
        return False
    is_limited = not (prefix or call.sees_everything)
    wanted = readable_prefixes(call) if is_limited else [prefix]
    interest = call.node.network.interest
    return not all(any(covers_namespace(held, name) for held in interest) for name in wanted)


def unknown_link_warnings(origins: Iterable[Origin]) -> list[str]:
    """For the authors of links whose body has a version that this release cannot decode."""
    return [
        f"{name} has written links in a newer format, which this answer leaves out. "
        "Upgrade this node."
        for name in sorted({origin.org_name for origin in origins})
    ]
