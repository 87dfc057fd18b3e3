"""Helpers that several test files of this package use."""

from __future__ import annotations

from simulations.fleet.roster import FleetConfig

SMALL = FleetConfig(peer_count=48, cell_size=16, contact_count=6, author_every=12)
TALKING = FleetConfig(peer_count=72, cell_size=12, author_every=24, for_all_every=2)
"""Six cells in three clusters: rings of both kinds."""
