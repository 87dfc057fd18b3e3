"""Helpers that several test files of this package use."""

from __future__ import annotations

from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
ONE_RUN = ("--seeds", "0:1", "--workers", 1, "--twice-every", 0)
