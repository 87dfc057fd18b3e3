"""The figures that a run prints if only some of its nodes ran.

Each was within 25% of a whole run in the comparison of docs/simulate/large.md. A figure that is not
listed here is left out, so a new one is printed only after it has been compared too.

No maximum is listed, because a maximum over some nodes is no estimate of the maximum over all. That
also rules out the time until the last holder has a write, and until the last node agrees.

No catch-up time is listed either. The nodes of a cell catch up together, whenever a few retry
timers let them, so two whole cells are too small a sample.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, Final

from .scopes import PRIVATE

_KEPT: Final = r"""
    \.duration_s$
    | \.writes\. | _refused_s$ | ^\.undelivered\.
    | \.delivery\.never_delivered
    | \.catch_up\.(timed | unfinished)$
    | ^\.recoveries\.(fault | ended_s)$
    | ^\.congestion\.is_too_slow$
    | ^\.bytes_per_node\.mean_per_s$
    | ^\.links\.\w+\.nodes$
    | ^\.links\.all\.\w+\.mean_per_s$
    | ^\.links\.cluster_super_peer\.sent\.mean_per_s$
    | ^\.timeline\.(step_s$ | faults\. | intervals\.at_s$)
"""
"""Matches the path of a figure in JSON, such as `.links.all.sent.mean_per_s`."""
_SHARED_DELIVERY: Final = r"^\.shared\.delivery_to_most\.(timed | p50_\w+)$"
"""Not on limited links, where the first hops that an absent writer skips are slow."""
_ALL_DELIVERY: Final = r"^(\.shared)?\.delivery_to_most\.(timed | p50_\w+)$"
"""Only if all writes are shared, because a private tree has too few nodes."""


def only_validated(figures: Mapping[str, Any]) -> dict[str, Any]:
    """A copy of `Measurements.to_plain` with only those figures."""
    patterns = [_KEPT]
    if "congestion" not in figures:
        patterns.append(_SHARED_DELIVERY if PRIVATE in figures else _ALL_DELIVERY)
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
