"""How much of each of this node's logs another store has confirmed.

The newest confirmations are saved, so that a restart does not put durable writes at risk again
while their holders are down. A saved one names a delta, so it is ignored once its log was truncated
or the home belongs to another identity. Like a mark, it also ends with the store's generation.
Older ones are covered by the mark of `own_logs`.
"""

from __future__ import annotations

from collections.abc import Container
from typing import Annotated, Final

from hive.errors import MalformedFrame
from hive.memory.deltas.log import Head, Held
from hive.policy.regions import admits
from hive.protocol.core import Core
from hive.protocol.fields import Id, Identity, Name, Number
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.ports import PutMeta
from hive.protocol.state.marks import GENERATION_META
from hive.trust.identity.departures import departures
from hive.wire.clock import SECOND_US
from hive.wire.codec import Octets
from hive.wire.ids import DIGEST_BYTES, DeltaId, Digest, Inception
from hive.wire.schema import Many, Part, Record, part, record

META: Final = "marks/confirmed"
LOG_COUNT_MAX: Final = 131_072
SAVED_COUNT_MAX: Final = 1_024
SAVE_INTERVAL_US: Final = 5 * SECOND_US
"""The shortest time between two saves. A kill loses the confirmations since the last one."""

type _Key = tuple[Digest, bool]
"""A log, and whether only copies in other regions count."""


@part
class Confirmation(Part):
    """A node has stored a log up to this delta."""

    delta: Id
    sequence: Number
    node: Identity
    org: Identity
    region: Name


@record("confirmed-logs", 1, bytes_max=2**18)
class _Saved(Record):
    generation: Annotated[bytes, Octets(0, DIGEST_BYTES)] = b""
    confirmations: Annotated[tuple[Confirmation, ...], Many(SAVED_COUNT_MAX)] = ()


class Confirmations:
    """The longest confirmation of each log. The saved ones are loaded on first use."""

    def __init__(self, core: Core) -> None:
        self._core = core
        self._longest: BoundedMap[_Key, Confirmation] = BoundedMap(LOG_COUNT_MAX)
        self._newest: BoundedMap[_Key, Confirmation] = BoundedMap(SAVED_COUNT_MAX)
        self._is_loaded = False
        self._next_save_us = 0
        self.save_at_us: int | None = None
        """None while everything is saved."""

    def add(self, held: Held, node: Inception, org: Inception, region: str) -> bool:
        """Notes that a node stores a delta. True if that confirms more of an own log."""
        self._load()
        if not self._put(held, node, org, region):
            return False
        if node != self._core.own.inception:  # this node's other backends are asked after a start
            self.save_at_us = self._next_save_us
        return True

    def _put(self, held: Held, node: Inception, org: Inception, region: str) -> bool:
        own = self._core.own
        header = held.delta.header
        if header.writer != own.inception:
            return False
        has_advanced = False
        chain = header.chain
        for key in ((chain, False), (chain, region != own.region)):
            known = self._longest.get(key)
            if known is None or header.sequence > known.sequence:
                confirmation = Confirmation(held.delta.id, header.sequence, node, org, region)
                self._longest.put(key, confirmation)
                if node != own.inception:
                    self._newest.pop(key)
                    self._newest.put(key, confirmation)
                has_advanced = True
        return has_advanced

    def length(self, head: Head, holders: Container[bytes], *, is_remote: bool) -> int:
        """Discards the confirmation of a former holder, so that a shorter one can replace it."""
        self._load()
        key = head.chain, is_remote
        found = self._longest.get(key)
        if found and (found.node in holders or self._is_unknown_holder(found, head.namespace)):
            return found.sequence
        self._longest.pop(key)
        self._newest.pop(key)
        return 0

    def _is_unknown_holder(self, confirmation: Confirmation, namespace: str) -> bool:
        """Without a governance log, a restart forgets the nodes that have written nothing here."""
        core = self._core
        org = confirmation.org
        return (
            not core.policies.has_log()
            and core.trust.node_chain(confirmation.node) is None
            and not core.trust.is_ever_revoked(org, confirmation.node)
            and org not in departures(core.trust)
            and org in core.access.holders.of(namespace)
            and admits(core.access.rules.regions(namespace), confirmation.region)
        )

    def _load(self) -> None:
        if self._is_loaded:
            return
        self._is_loaded = True
        try:
            saved = _Saved.from_body_untrusted(self._core.reader.meta(META) or b"")
        except MalformedFrame:  # absent or damaged: the holders are asked again
            return
        for each in saved.confirmations if saved.generation == self._generation() else ():
            if held := self._core.pending.held(DeltaId(each.delta)):
                self._put(held, each.node, each.org, each.region)

    def save(self, now_us: int) -> tuple[PutMeta, ...]:
        """The write that saves the newest confirmations, if they have changed."""
        if self.save_at_us is None:
            return ()
        self.save_at_us = None
        self._next_save_us = now_us + SAVE_INTERVAL_US
        newest = dict.fromkeys(confirmation for _, confirmation in self._newest.items())
        return (PutMeta(META, _Saved(self._generation(), tuple(newest)).to_body()),)

    def _generation(self) -> bytes:
        return self._core.reader.meta(GENERATION_META) or b""
