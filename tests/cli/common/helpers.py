"""Helpers that several test files of this package use."""

from __future__ import annotations

FORGED = "x\n704d54024a4f  acme  ceo of acme\x1b[2J"
