"""The events with which other components prompt reconciliation."""

from __future__ import annotations

from hive.lazy_dataclass import dataclass
from hive.wire.clock import Hlc
from hive.wire.ids import PeerId


@dataclass(frozen=True, slots=True)
class Changed:
    """A delta at `hlc` was stored, forgotten or removed. None means anywhere in the namespace."""

    namespace: str
    hlc: Hlc | None


@dataclass(frozen=True, slots=True)
class Replied:
    """A `Deltas` frame has arrived from a peer. Ingress has not checked it yet."""

    peer: PeerId
    size: int
    """The bytes of its deltas."""


@dataclass(frozen=True, slots=True)
class ReconcileRequested:
    """Starts a session with one peer now, or with None with a few, as after a partition."""

    peer: PeerId | None
