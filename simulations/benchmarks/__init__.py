"""Benchmarks for `hive bench`. Each measures hive and a baseline in the same run."""

from collections.abc import Callable
from importlib import import_module
from pathlib import Path
from typing import Any


def find(name: str) -> Callable[..., Any]:
    """The function `measure` of `<group>/<name>.py`. All its arguments have defaults."""
    paths = Path(__file__).parent.glob(f"*/{name}.py")
    (group,) = (path.parent.name for path in paths if path.parent.name != "fixtures")
    measure: Callable[..., Any] = import_module(f".{group}.{name}", __package__).measure
    return measure
