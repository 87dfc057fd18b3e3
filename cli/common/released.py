"""Functions that releases 0.1 and 0.2 exported from `hive.cli.output`. No command may use them."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final

from .output import plain, unbroken
from .times import moment

_MOMENT_MS_MIN: Final = 100_000_000_000
"""A `_ms` value of at least this (three years) is shown as a timestamp, not a duration."""


def outline(data: Mapping[str, Any], depth: int = 0) -> str:
    """A nested mapping as indented lines of `name: value`."""
    lines: list[str] = []
    for name, value in data.items():
        if name.endswith("_ms") and isinstance(value, int) and value >= _MOMENT_MS_MIN:
            name, value = name.removesuffix("_ms"), moment(value)
        label = "  " * depth + unbroken(name).replace("_", " ")
        if isinstance(value, Mapping):
            lines += [f"{label}:", outline(value, depth + 1)] if value else [f"{label}: none"]
        elif isinstance(value, list) and value and all(isinstance(v, Mapping) for v in value):
            lines.append(f"{label}:")
            lines += [_item(item, depth + 1) for item in value]
        else:
            text = _listed(value) if isinstance(value, list) else _value(value)
            lines.append(f"{label}: {_within(text, depth)}")
    return "\n".join(lines)


def _item(item: Mapping[str, Any], depth: int) -> str:
    """One of several mappings, its first line marked by a dash."""
    text = outline(item, depth + 1)
    return "  " * depth + "- " + text[2 * depth + 2 :]


def _listed(values: Sequence[object]) -> str:
    return ", ".join(plain(str(value)) for value in values) or "none"


def _within(text: str, depth: int) -> str:
    """Prefixes a value's continuation lines, so that its text cannot forge another field."""
    return text.replace("\n", "\n" + "  " * (depth + 1) + "| ")


def _value(value: object) -> str:
    if isinstance(value, bool):
        return "yes" if value else "no"
    return plain(str(value))
