"""The deltas that reads treat as forgotten, although the store still has their bodies.

`hive.protocol.ingress.early_forgets` decides which they are. Hiding writes nothing, so it works on
a full disk and can be undone. Whatever reports on the disk, such as a receipt, must ignore it.

*Withheld* deltas only may be forgotten, because the node has dropped forgets of their organisation
(`hive.protocol.ingress.overflows`). Readers do not get their text. For everything else, such as
replication, backups and the life cycle, they are ordinary deltas.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Set
from dataclasses import replace
from typing import Final

from hive.memory.deltas.authority import OrgOf
from hive.memory.deltas.delta import PERMANENT_KINDS, Header
from hive.memory.deltas.log import Held, State
from hive.memory.queries.filters import Withheld
from hive.protocol.ports import Forget
from hive.wire.clock import MILLISECOND_US, Now, hlc_wall_ms
from hive.wire.ids import DeltaId, RecordId

ALL_TIME_MS: Final = 1 << 47
"""Later than any timestamp."""


class HiddenDeltas:
    """Only the event loop changes it. Any thread may use `in`, `as_shown` and `as_read`."""

    def __init__(self) -> None:
        self.version = 0
        """Increases whenever `targets` or `withheld` changes."""
        self.edits: frozenset[bytes] = frozenset()
        """The versions that repeat the text of a target. The node's graph index finds them."""
        self.earlier_versions_ms: Mapping[bytes, int] = {}
        """When a later version's expiry ended each of these. The graph index finds them too.

        They have expired, and are not forgotten, so only `has_expired` tests them.
        """
        self.forgets: dict[DeltaId, dict[DeltaId, Forget]] = {}
        """The early forgets by target and by their own id, also where the target is not stored."""
        self.withheld: Mapping[tuple[str, bytes], int] = {}
        """The time in ms up to which deltas are withheld, by namespace and organisation.

        The empty namespace stands for all. A change replaces the mapping.
        """
        self._forget_counts: dict[bytes, int] = {}
        self._targets: frozenset[bytes] | None = frozenset()

    def __bool__(self) -> bool:
        return bool(self._forget_counts)

    def __contains__(self, id: object) -> bool:
        return id in self._forget_counts or id in self.edits

    @property
    def may_hide_any(self) -> bool:
        """False if `as_read` changes no delta, and `has_expired` is true of none."""
        return bool(self._forget_counts or self.withheld or self.earlier_versions_ms)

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

    def withhold(self, namespace: str, org: bytes, up_to_ms: int) -> None:
        if self.withheld.get((namespace, org), 0) < up_to_ms:
            self.withheld = {**self.withheld, (namespace, org): up_to_ms}
            self.version += 1

    def withhold_only(self, scopes: Set[tuple[str, bytes]]) -> None:
        """Ends the withholding of all other pairs of namespace and organisation."""
        if not scopes >= self.withheld.keys():
            self.withheld = {key: at_ms for key, at_ms in self.withheld.items() if key in scopes}
            self.version += 1

    def withheld_in(self, namespaces: Iterable[str]) -> tuple[Withheld, ...]:
        """`withheld` for a search of these namespaces."""
        if not self.withheld:
            return ()
        searched = dict.fromkeys(namespaces)
        return tuple(
            Withheld(name, org, up_to_ms)
            for (namespace, org), up_to_ms in self.withheld.items()
            for name in ((namespace,) if namespace else searched)
            if name in searched
        )

    def is_withheld(self, header: Header, org_of: OrgOf) -> bool:
        if not (withheld := self.withheld) or header.kind in PERMANENT_KINDS:
            return False
        org = org_of(RecordId(header.leaf)) or b""
        up_to_ms = max(withheld.get((header.namespace, org), 0), withheld.get(("", org), 0))
        return hlc_wall_ms(header.hlc) <= up_to_ms

    def as_read(self, held: Held, org_of: OrgOf) -> Held:
        """`as_shown` for a reader, to whom a withheld body seems not to have arrived."""
        held = self.as_shown(held)
        if self.withheld and self.is_withheld(held.delta.header, org_of):
            return Held(held.row, replace(held.delta, body=b""), held.state)
        return held
