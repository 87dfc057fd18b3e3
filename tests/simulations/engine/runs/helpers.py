"""Helpers that several test files of this package use."""

from __future__ import annotations

import importlib.util
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[4]
needs_dask = pytest.mark.skipif(
    importlib.util.find_spec("distributed") is None, reason="the extra [dask] is not installed"
)


def fail(task: int) -> int:
    if task == 2:
        raise KeyError(task)
    return task
