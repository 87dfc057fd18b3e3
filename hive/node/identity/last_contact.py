"""Ends reads of other organisations' data when the node has been out of contact for too long.

An issuer's node renews its own records, so their expiry cannot end the offline window there. The
window for others' data therefore counts from the last contact with the federation: a link to a
member of another organisation, or a freshness statement that another organisation signed. Nobody
can expel a sole root holder, so for its nodes a link to each other counts too.
"""

from __future__ import annotations

from typing import Final

from hive.node import clocks
from hive.protocol.core import Core
from hive.protocol.ports import PutMeta, Write
from hive.trust.identity.departures import departures
from hive.trust.offline_recall import recall_days
from hive.trust.records import DAY_MS, FreshnessRecord, NodeRecord
from hive.trust.verification.checks import begins_ms
from hive.wire.clock import MILLISECOND_US, Now
from hive.wire.ids import RecordId

CONTACT_META: Final = "last-contact"
SAVE_INTERVAL_MS: Final = 3_600_000


class LastContact:
    """The time of the last contact. A node that is online calls `note` about once a minute."""

    def __init__(self, core: Core) -> None:
        self._core = core
        self._saved_ms = int.from_bytes((core.reader.meta(CONTACT_META) or b"")[:8])
        self.at_ms = self._saved_ms or self._estimate_ms()

    def _estimate_ms(self) -> int:
        """For a store without the time: the newest record that came from another organisation."""
        trust, own = self._core.trust, self._core.own
        now_ms = clocks.read().wall_us // MILLISECOND_US
        nodes = (each.record for each in trust.records_of(NodeRecord))
        starts_ms = [
            x.not_before_ms for x in nodes if isinstance(x, NodeRecord) and x.org != own.org
        ]
        if not starts_ms and (chain := trust.chain_of(own.record)):
            org = trust.recalled(chain.record_ids[1])
            starts_ms = [begins_ms(org.record)] if org else []
        return max((each for each in starts_ms if each <= now_ms), default=now_ms)

    def note(self) -> list[Write]:
        """Looks for contact now. Returns the write that saves its time, if that is due."""
        self._update(clocks.read())
        if self._core.trust.org_count < 2 or abs(self.at_ms - self._saved_ms) < SAVE_INTERVAL_MS:
            return []
        self._saved_ms = self.at_ms
        return [PutMeta(CONTACT_META, self.at_ms.to_bytes(8))]

    def _update(self, now: Now) -> None:
        if self._has_link(now) or self._core.trust.org_count < 2:
            self.at_ms = now.wall_us // MILLISECOND_US
            return
        trust = self._core.trust
        for signed in trust.records_of(FreshnessRecord):
            statement = signed.record
            assert isinstance(statement, FreshnessRecord)
            if trust.org_of(RecordId(statement.issuer_record)) not in (None, self._core.own.org):
                self.at_ms = max(self.at_ms, statement.at_ms)

    def _has_link(self, now: Now) -> bool:
        """A link outlives a suspend, so the peer's record must be valid too."""
        core, root = self._core, self._core.trust.root
        holders = {each.holder for each in root.record.keys} if root else set()
        contacts = filter(None, map(core.contacts.get, core.connected))
        return any(
            (each.chain.org != core.own.org or holders == {each.chain.org_name})
            and core.member_chain(each.chain.leaf, now)
            for each in contacts
        )

    @property
    def ends_ms(self) -> int:
        """When the window ends without further contact. The extra day is a record's lifetime."""
        own = self._core.trust.recalled(self._core.own.record)
        return self.at_ms + (1 + (recall_days(own.record) if own else 0)) * DAY_MS

    def has_window_ended(self, at_ms: int) -> bool:
        """An exit ends it at once. It never ends for the last member of a federation."""
        if self._core.trust.own_exits():
            return True
        if at_ms <= self.at_ms + DAY_MS or at_ms <= self.ends_ms:
            return False
        self._update(clocks.read())
        trust = self._core.trust
        return at_ms > self.ends_ms and trust.org_count - len(departures(trust)) > 1

    def hides(self, namespace: str, at_ms: int) -> bool:
        """Whether the window has ended, and the namespace has entries of other organisations."""
        core = self._core
        if not self.has_window_ended(at_ms):
            return False
        if core.access.holders.is_sole_owner(core.own.org, namespace):
            return False
        last = (core.reader.delta(head.delta) for head in core.reader.heads(namespace))
        authors = (held and core.trust.org_of(RecordId(held.delta.header.leaf)) for held in last)
        return any(org != core.own.org for org in authors)
