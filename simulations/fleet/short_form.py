"""The scenario that the options of `hive simulate fleet` stand for."""

from __future__ import annotations

import json
import math
from typing import Final

from ..engine.topology import REGIONS

SCENARIO: Final = "worldwide"
ORGS: Final = ("acme", "bell", "corp")
WHOLE_NODE_COUNT_MAX: Final = 250
"""A larger fleet runs only one of its cells whole."""
WRITE_COUNT_MIN: Final = 20
NODES_PER_WRITE: Final = 500


def settings_of(
    node_count: int, cell_size: int, inject_s: int, loss: float, for_all_every: int
) -> dict[str, str]:
    """The values for `--set`. There are about as many clusters as each has cells."""
    cell_count = math.ceil(node_count / cell_size)
    cluster_count = min(cell_count, max(len(REGIONS), round(math.sqrt(cell_count))))
    settings = {
        "nodes": node_count,
        "orgs": ORGS[:node_count],
        "regions": REGIONS[:cluster_count],
        "clusters": cluster_count,
        "cells": math.ceil(cell_count / cluster_count),
        "whole_cells": int(node_count > WHOLE_NODE_COUNT_MAX),
        "loss": loss,
        "inject_s": inject_s,
        "write_rate": round(max(WRITE_COUNT_MIN, node_count / NODES_PER_WRITE) / inject_s, 4),
        "authors": 0,
        "shared_percent": max(1, round(100 / for_all_every)),
    }
    return {key: json.dumps(value, separators=(",", ":")) for key, value in settings.items()}
