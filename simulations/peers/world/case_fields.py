"""Builds type-checked dataclasses from the JSON of a case file."""

from __future__ import annotations

from collections.abc import Mapping
from types import UnionType
from typing import Any, Final, get_type_hints

from hive.errors import ConfigError

_SIGNED: Final = ("jump_us", "drift_ppm")
"""Only these numbers may be negative."""


def build_checked[Part](cls: type[Part], given: Mapping[str, Any], *, kind: str = "") -> Part:
    """Builds `cls` from its fields. Raises `ConfigError` if one is unknown, missing or invalid.

    Errors call the class `kind`, which by default is its name.
    """
    expected, kind = get_type_hints(cls), kind or cls.__name__
    for name, value in given.items():
        if name not in expected:
            raise ConfigError(f"{kind} has no {name}", hint=f"it has {', '.join(expected)}")
        if not _fits(value, expected[name]):
            raise ConfigError(f"{name} of {kind} cannot be {value!r}")
        if type(value) is int and value < 0 and name not in _SIGNED:
            raise ConfigError(f"{name} of {kind} must not be negative")
    try:
        return cls(**given)
    except TypeError as error:
        raise ConfigError(f"{kind} is incomplete: {error}") from None


def _fits(value: Any, expected: Any) -> bool:
    if isinstance(expected, UnionType):
        return any(_fits(value, each) for each in expected.__args__)
    if expected == tuple[int, ...]:
        return isinstance(value, tuple) and all(_fits(each, int) for each in value)
    return type(value) is int if expected is int else isinstance(value, expected)


def nodes_of(part: object) -> tuple[int, ...]:
    """The numbers of all nodes that a fault or user action refers to."""
    disturbance = getattr(part, "disturbance", None)
    found = [getattr(part, name, None) for name in ("node", "of")]
    ends = (getattr(disturbance, "sources", ()), getattr(disturbance, "destinations", ()))
    return tuple(number for number in (*found, *ends[0], *ends[1]) if number is not None)
