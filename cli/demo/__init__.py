"""`hive demo`: runs, measures and attacks six nodes of three organisations on loopback.

`run` lists the steps, each of which has a module. `federation` and `member` manage the processes,
`intruder` is the hostile peer, and `stage` and `summary` print. Every result is read from the
nodes, and an unexpected one fails the demo.
"""

from __future__ import annotations

from .run import run

__all__ = ["run"]
