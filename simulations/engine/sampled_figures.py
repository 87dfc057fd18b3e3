"""The figures that a run leaves out if only some of its nodes ran.

A maximum over those nodes is no estimate of the maximum over all. That also rules out the time
until the last holder has a write, and until the last node agrees. Private trees and
super-peers have too few neighbours in a partial cell, and too few nodes catch up at once.
docs/simulate/large.md has the comparison with whole runs.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, Final

_LEFT_OUT: Final = re.compile(
    r"""
    \.(max_\w+ | peak_\w+ | busiest\w* | p99_\w+ | converged_s | false_deaths | dropped_\w+)$
    | \.delivery(\.first | \.later)?\.p\d+_\w+$
    | \.private\.delivery_to_most$
    | \.delivery_to_most\.p90_\w+$
    | \.catch_up\.p\d+_\w+$ | \.timeline\.catch_ups$
    | \.(member | \w+_super_peer)\.sent\.(.*\.)?mean_per_s$
    | by_kind(_per_s)?\.other$
    """,
    re.VERBOSE,
)
"""Matches the path of a figure in JSON, such as `.links.all.sent.peak_per_s`."""
_LEFT_OUT_ON_LIMITED_LINKS: Final = "delivery_to_most"


def without_unreliable(figures: Mapping[str, Any]) -> dict[str, Any]:
    """A copy of `Measurements.to_plain` without those figures."""
    is_limited = "congestion" in figures

    def kept(part: Mapping[str, Any], path: str) -> dict[str, Any]:
        return {
            key: filtered(value, f"{path}.{key}")
            for key, value in part.items()
            if not _LEFT_OUT.search(f"{path}.{key}")
            if not (is_limited and key == _LEFT_OUT_ON_LIMITED_LINKS)
        }

    def filtered(value: object, path: str) -> object:
        if isinstance(value, list):
            return [filtered(item, path) for item in value]
        return kept(value, path) if isinstance(value, dict) else value

    return kept(figures, "")
