"""Durability classes, and which sets of copies meet them."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final, NamedTuple

from hive.errors import ConfigError

LOCAL: Final = "local"
LMDB: Final = "lmdb"
CLASS_PATTERN: Final = r"local|audit|(quorum|regions):([1-9]|1[0-6])"


class Copy(NamedTuple):
    """One store that holds, or could hold, a write."""

    node: bytes
    backend: str
    region: str
    zone: str

    @property
    def store(self) -> tuple[object, ...]:
        """Nodes can share a database server, so servers are told apart only by location."""
        return (self.node,) if self.backend == LMDB else (self.backend, self.region, self.zone)


def require_class(name: str) -> str:
    """Returns a valid class name; raises `ConfigError`."""
    if not re.fullmatch(CLASS_PATTERN, name):
        raise ConfigError(
            f"{name[:40]!r} is not a durability class",
            hint="use local, quorum:W, regions:R (with W and R from 1 to 16) or audit",
        )
    return name


def copies_needed(name: str) -> int:
    """The fewest copies that can meet a class."""
    return 2 if name == "audit" else int(name.partition(":")[2] or 1)


def shortfall(classes: Iterable[str], copies: Iterable[Copy]) -> str:
    """Describes the first class that the copies do not meet; "" if they meet all."""
    stores = {each.store: each for each in copies}.values()
    for name in classes:
        if name == "audit":
            unit, count = "zones", len({(each.region, each.zone) for each in stores})
        elif name.startswith("regions:"):
            unit, count = "regions", len({each.region for each in stores})
        else:
            unit, count = "copies", len(stores)
        if count < copies_needed(name):
            return f"{count} of {copies_needed(name)} {unit} for {name}"
    return ""
