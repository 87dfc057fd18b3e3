"""Exchanges a list of revocations that is too long for one `RevocationList`.

The receiver requests the records that it lacks from each page, and then the next page. At the end
it checks the whole list against the issuers' statements, as it does with a short one.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Sequence
from typing import Annotated, Final

from hive.lazy_dataclass import dataclass
from hive.protocol.component import Component, Cost
from hive.protocol.core import Core, Effects
from hive.protocol.events import SendFrame
from hive.protocol.messages import ID_COUNT_MAX, IDS_PER_CHECK, REVOCATION_COUNT_MAX, WantRecords
from hive.wire.clock import SECOND_US, Now
from hive.wire.codec import Array, Flag, Octets
from hive.wire.framing import FRAME_BYTES_MAX
from hive.wire.ids import DIGEST_BYTES, PeerId, RecordId
from hive.wire.schema import Record, record

SILENCE_US: Final = 10 * SECOND_US
"""A peer that sends no page for this long may be replaced by another."""
LIST_COUNT_MAX: Final = 8
"""Lists being received at once, each from another organisation."""

_After = Annotated[bytes, Octets(0, DIGEST_BYTES)]


@record("want-revocation-page", 1, bytes_max=128)
class WantRevocationPage(Record):
    """Asks for the ids that follow one."""

    after: _After


@record("revocation-page", 1, bytes_max=FRAME_BYTES_MAX)
class RevocationPage(Record):
    """Sorted ids of revocations. `after` is empty in the first page."""

    after: _After
    ids: Annotated[tuple[RecordId, ...], Array(Octets(DIGEST_BYTES, DIGEST_BYTES), ID_COUNT_MAX)]
    has_more: Annotated[bool, Flag()]


@dataclass(slots=True)
class _List:
    sender: PeerId
    ids: list[RecordId]
    heard_us: int


class RevocationPaging(Component):
    """Sends and receives the list of revocations in pages."""

    frames = (WantRevocationPage, RevocationPage)
    unbilled_frames = (RevocationPage,)

    def __init__(
        self,
        core: Core,
        listed: Callable[[Sequence[RecordId], PeerId], None],
    ) -> None:
        """`listed` is called with each complete list and its sender."""
        super().__init__(core)
        self._listed = listed
        self._lists: dict[bytes, _List] = {}

    def cost(self, message: Record) -> Cost:
        return 1 + ID_COUNT_MAX // IDS_PER_CHECK, int(isinstance(message, WantRevocationPage))

    def page_after(self, after: bytes, peer: PeerId) -> Effects:
        """Answers with one page, also on a link whose greeting is not complete yet."""
        ids = self.core.trust.revocation_ids()
        first = bisect_right(ids, after)
        end = first + ID_COUNT_MAX
        page = RevocationPage(after, ids[first:end], end < len(ids))
        return [SendFrame(peer, page.to_body())]

    def received(self, message: Record, sender: PeerId, now: Now) -> Effects:
        if isinstance(message, WantRevocationPage):
            return self.page_after(message.after, sender)
        assert isinstance(message, RevocationPage)
        trust, org, now_us = self.core.trust, self.core.budgets.org_of(sender), now.monotonic_us
        if not message.after:
            self._lists = {o: x for o, x in self._lists.items() if now_us - x.heard_us < SILENCE_US}
            if len(self._lists) < LIST_COUNT_MAX:
                self._lists.setdefault(org, _List(sender, [], now_us))
        found = self._lists.get(org)
        if found is None or (found.sender, b"".join(found.ids[-1:])) != (sender, message.after):
            return []
        found.ids += message.ids
        found.heard_us = now_us
        wanted = tuple(id for id in message.ids if trust.signed(id) is None)
        effects: Effects = []
        if not message.has_more:
            del self._lists[org]
            self._listed(found.ids, sender)
            wanted = self.core.freshness.cover(tuple(found.ids))[:ID_COUNT_MAX]
        elif (
            len(message.ids) < ID_COUNT_MAX
            or len(found.ids) > trust.revocation_index + REVOCATION_COUNT_MAX
        ):
            del self._lists[org]  # the sender lists records that it does not deliver
        else:
            effects = self.send(sender, WantRevocationPage(found.ids[-1]))
        return [SendFrame(sender, WantRecords(wanted).to_body()), *effects] if wanted else effects
