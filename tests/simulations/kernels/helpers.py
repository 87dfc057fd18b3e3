"""Helpers that several test files of this package use."""

from __future__ import annotations

from simulations.peers.components.membership_trace import SettledConfig

STORM = SettledConfig(
    peer_count=100, cell_size=50, org_count=3, loss_ppm=200_000, crash_every=10, slow_every=8
)
