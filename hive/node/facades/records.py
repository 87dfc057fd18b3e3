"""Whether trust records are valid now. `node.trust` has the records themselves."""

from __future__ import annotations

from collections.abc import Sequence

from hive.custody.keyfile import Material
from hive.memory.log import Head
from hive.node import clocks
from hive.node.issuer.schedule import verified_schedule
from hive.node.issuer.standby import require_own_issuer_key
from hive.protocol.core import Core
from hive.protocol.ports import PutMeta
from hive.protocol.recall import reading_chain
from hive.protocol.recovery.head_collection import rests_on
from hive.protocol.refusals import Refusal
from hive.trust.chain import Chain
from hive.trust.keys import PublicKey
from hive.wire.clock import Now
from hive.wire.ids import Inception, RecordId


class Records:
    def __init__(self, core: Core) -> None:
        self._core = core

    def live_chain(self, record: RecordId, now: Now | None = None) -> Chain | None:
        """The trust chain of a record that is valid and not revoked."""
        return self._core.live_chain(record, now or clocks.read())

    def is_revoked(self, record: RecordId) -> bool:
        """True if this node knows both the record and a revocation of it."""
        return self._core.is_known_revoked(record)

    def agent_chain(self, record: RecordId | None, now: Now, *, reads: bool) -> Chain | Refusal:
        """A local agent's trust chain, or a refusal. Reads get a grace period after it expires."""
        core = self._core
        if record is None:
            return core.lack_of_leaf([])
        chain = reading_chain(core, record, now) if reads else core.live_chain(record, now)
        return chain or core.lack_of_leaf([record])

    def rests_on(self, head: Head, authority: Inception) -> bool:
        """True if this log's author or writer is, or may be, under that issuer or organisation."""
        return rests_on(self._core, head, authority)

    def check_issuer_key(self, material: Material) -> PublicKey:
        """Raises `NotPermitted` unless this is the current key of this node's issuer."""
        return require_own_issuer_key(self._core, material)

    def check_issuer_schedule(self, envelopes: Sequence[bytes]) -> PutMeta:
        """Verifies post-dated issuer records, and returns the write that stores them."""
        return verified_schedule(self._core, envelopes)
