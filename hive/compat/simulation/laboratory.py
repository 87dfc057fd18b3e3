"""Constants of earlier releases that the benchmarks and the simulator no longer use."""

from __future__ import annotations

from typing import Final

OVERHEAD_GOAL_MS: Final = 10
SEALED_GOAL: Final = 0.3
SINGLE: Final = 0.75
REFUSAL: Final = 1 / 10e-6 / 17_500

PARTS: Final = {
    "membership": "neighbours.hierarchy",
    "discovery": "neighbours.directory.discovery",
    "introductions": "neighbours.introductions",
    "providers": "neighbours.directory.providers",
    "dissemination": "replication.disseminator",
    "reconciliation": "replication.reconciler",
    "replication": "replication",
    "statements": "statements",
}
"""The paths of the machines with timers in a peer of release 0.2."""
