"""Walks a state machine's objects to find collections that grow without bound."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from typing import Any, Final

ENTRY_COUNT_MAX: Final = 1_024
"""The most entries in one table, beyond one for each stored delta.

The largest table in the built-in scenarios has about 200, while Byzantine peers send thousands of
forged deltas.
"""

_INSIDE: Final = (
    "hive.protocol",
    "hive.trust",
    "hive.memory",
    "hive.policy",
    "hive.transport",
    "kademlia",
)
_PLAIN: Final = (int, bytes, str, float, type(None))


def largest_table(machine: object) -> tuple[int, str]:
    """The size of the largest collection in a machine, and its attribute path."""
    return max(_tables(machine), default=(0, ""))


def _tables(machine: object) -> Iterator[tuple[int, str]]:
    seen: dict[int, None] = {}
    waiting = deque(_parts(machine))
    while waiting:
        path, held = waiting.popleft()
        if isinstance(held, _PLAIN) or id(held) in seen:
            continue
        seen[id(held)] = None
        if isinstance(held, dict | list | set | deque | tuple):
            yield len(held), path
            entries = held.values() if isinstance(held, dict) else held
            waiting += [(path, entry) for entry in entries]
        elif type(held).__module__.startswith(_INSIDE):
            waiting += [(f"{path}.{name}", value) for name, value in _parts(held)]


def _parts(owner: object) -> Iterator[tuple[str, Any]]:
    """An object's attributes, from both `__dict__` and `__slots__`."""
    yield from getattr(owner, "__dict__", {}).items()
    for cls in type(owner).__mro__:
        slots = cls.__dict__.get("__slots__", ())
        for name in (slots,) if isinstance(slots, str) else slots:
            if hasattr(owner, name):
                yield name, getattr(owner, name)
