"""The figures that a run prints if only some of its nodes ran.

Each was within 25% of a whole run in the comparison of docs/simulate/large.md. A figure that is not
listed here is left out, so a new one is printed only after it has been compared too.

A maximum over some nodes is no estimate of the maximum over all. That rules out peaks, the time
until the last holder has a write, and the time until the last node agrees. It also rules out the
busiest link, although all super-peers run: absent nodes would add their handshakes and lookups. So
a sample can show that a link is too slow, but not that it is enough.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, Final

from .scopes import PRIVATE

_ALWAYS: Final = r"""
    \.duration_s$
    | \.writes\. | _refused_s$ | ^\.undelivered\.
    | \.delivery\.never_delivered
    | \.catch_up\.(timed | unfinished)$
    | ^\.recoveries\.(fault | ended_s)$
    | ^\.congestion\.is_too_slow$
    | ^\.timeline\.(step_s$ | faults\. | intervals\.at_s$)
"""
"""Matches the path of a figure in JSON, such as `.congestion.is_too_slow`."""
_MEAN_TRAFFIC: Final = r"""
    ^\.bytes_per_node\.mean_per_s$
    | ^\.links\.\w+\.nodes$
    | ^\.links\.all\.\w+\.mean_per_s$
    | ^\.links\.cluster_super_peer\.sent\.mean_per_s$
"""
"""Not on limited links, where late pushes cause duplicates that two whole cells cannot predict."""
_SHARED_DELIVERY: Final = r"^\.shared\.delivery_to_most\.(timed | p50_\w+)$"
"""Not on limited links, where the first hops that an absent writer skips are slow."""
_ALL_DELIVERY: Final = r"^(\.shared)?\.delivery_to_most\.(timed | p50_\w+)$"
"""Only if all writes are shared, because a private tree has too few nodes."""
_MEDIAN_CATCH_UP: Final = r"\.catch_up\.p50_\w+$"
"""Only for shared writes after partitions. After an outage, each cell rejoins in its own time."""


def only_validated(figures: Mapping[str, Any]) -> dict[str, Any]:
    """A copy of `Measurements.to_plain` with only those figures."""
    patterns, is_all_shared = [_ALWAYS], PRIVATE not in figures
    if "congestion" not in figures:
        patterns += [_MEAN_TRAFFIC, _ALL_DELIVERY if is_all_shared else _SHARED_DELIVERY]
    faults = {fault["name"].partition(":")[0] for fault in figures["timeline"]["faults"]}
    if is_all_shared and faults == {"partition"}:
        patterns.append(_MEDIAN_CATCH_UP)
    return _select(figures, "", re.compile("|".join(patterns), re.VERBOSE))


def _select(part: Mapping[str, Any], path: str, kept: re.Pattern[str]) -> dict[str, Any]:
    selected: dict[str, Any] = {}
    for key, value in part.items():
        at = f"{path}.{key}"
        if kept.search(at):
            selected[key] = value
        elif isinstance(value, dict) and (inner := _select(value, at, kept)):
            selected[key] = inner
        elif isinstance(value, list):
            items = [_select(item, at, kept) for item in value if isinstance(item, dict)]
            if any(items) or not value:
                selected[key] = items
    return selected
