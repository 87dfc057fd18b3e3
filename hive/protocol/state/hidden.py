"""The deltas that reads treat as forgotten, although the store still has their bodies.

`hive.protocol.ingress.early_forgets` decides which they are. Hiding writes nothing, so it works on
a full disk and can be undone. Whatever reports on the disk, such as a receipt, must ignore it.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from hive.memory.deltas.log import Held, State
from hive.protocol.ports import Forget
from hive.wire.clock import MILLISECOND_US, Now
from hive.wire.ids import DeltaId


class HiddenDeltas:
    """Only the event loop changes it. Any thread may use `in` and `as_shown`."""

    def __init__(self) -> None:
        self.version = 0
        """Increases whenever `targets` changes."""
        self.edits: frozenset[bytes] = frozenset()
        """The versions that repeat the text of a target. The node's graph index finds them."""
        self.earlier_versions_ms: Mapping[bytes, int] = {}
        """When a later version's expiry ended each of these. The graph index finds them too.

        They have expired, and are not forgotten, so only `has_expired` tests them.
        """
        self.forgets: dict[DeltaId, dict[DeltaId, Forget]] = {}
        """The early forgets by target and by their own id, also where the target is not stored."""
        self._forget_counts: dict[bytes, int] = {}
        self._targets: frozenset[bytes] | None = frozenset()

    def __bool__(self) -> bool:
        return bool(self._forget_counts)

    def __contains__(self, id: object) -> bool:
        return id in self._forget_counts or id in self.edits

    @property
    def targets(self) -> frozenset[bytes]:
        """The ids that early forgets name. It is the same object until they change."""
        if self._targets is None:
            self._targets = frozenset(self._forget_counts)
        return self._targets

    def has_expired(self, id: bytes, now: Now) -> bool:
        """Whether a version has ended with a later one, which its own header does not show."""
        return 0 < self.earlier_versions_ms.get(id, 0) <= now.wall_us // MILLISECOND_US

    def add(self, id: bytes) -> None:
        """Hides a delta until `remove` has been called as often as this."""
        self._forget_counts[id] = self._forget_counts.get(id, 0) + 1
        if self._forget_counts[id] == 1:
            self._changed()

    def remove(self, id: bytes) -> None:
        self._forget_counts[id] -= 1
        if not self._forget_counts[id]:
            del self._forget_counts[id]
            self._changed()

    def _changed(self) -> None:
        self.version += 1
        self._targets = None
        if not self._forget_counts:
            self.edits = frozenset()

    def as_shown(self, held: Held) -> Held:
        """`held` itself, or a forgotten copy without the body if it is hidden."""
        if not self._forget_counts or held.delta.id not in self:
            return held
        return Held(held.row, replace(held.delta, body=b""), State.FORGOTTEN)
