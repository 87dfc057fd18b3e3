"""Helpers that several test files of this package use."""

from __future__ import annotations

from hive.wire.version import Versions

OLD, BOTH, NEW = Versions(1, 1), Versions(1, 2), Versions(2, 2)
