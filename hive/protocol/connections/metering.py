"""Charges frames, datagrams and replies to the sender's rate limits (ingress step 0).

Deltas are charged one by one in ingress; everything else is charged here before decoding. A shunned
peer loses its stream.

Membership datagrams are always read, but each signature in them takes a deposit of
`forgery_verifications` tokens, all but one refunded if it verifies. Forgeries are thus expensive
without counting as faults, which matters because an honest relay may know a different key after a
rotation. A few unpaid batches per peer are still verified, so refutations get through.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from hive.protocol import refusals
from hive.protocol.core import ROUTE_COUNT_MAX, Core, Effects
from hive.protocol.discovery.messages import is_request_untrusted
from hive.protocol.dissemination.messages import Push
from hive.protocol.events import (
    DISCOVERY,
    INTRODUCTION,
    SCOPED_DISCOVERY,
    CloseStream,
    DatagramOpened,
    Effect,
    RefusedNews,
    SendDatagram,
    SendFrame,
)
from hive.protocol.ingress.verdicts import LACKS
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.limits.token_bucket import TokenBuckets
from hive.protocol.machine import Token, Verified, Verify
from hive.protocol.messages import (
    IDS_PER_CHECK,
    Deltas,
    Forks,
    Interest,
    Records,
    RevocationList,
    StatementsWanted,
    WantRecords,
    WantRevocations,
)
from hive.protocol.refusals import Refusal
from hive.wire.clock import SECOND_US, Now
from hive.wire.ids import PeerId
from hive.wire.schema import Record

SPARED_BURST: Final = 8
"""Unpaid batches of signatures, at most seven each, that are looked at all the same."""
SPARED_REFILL_US: Final = SECOND_US
"""Time for one more of them."""
SEEKS_BURST: Final = 512
"""Unknown peers sought at once because one organisation named them: a newcomer hears of a full
cell in one go."""
SEEKS_REFILL_US: Final = SECOND_US // 16
"""Time for one more of them."""


class Metering:
    """The till at the door of streams and datagrams."""

    def __init__(self, core: Core) -> None:
        self._core = core
        self._pledges: BoundedMap[Token, PeerId] = BoundedMap(ROUTE_COUNT_MAX)
        self._spared: TokenBuckets[PeerId] = TokenBuckets(
            SPARED_BURST, SPARED_REFILL_US, core.budgets.peer_count_max
        )
        self._seeks: TokenBuckets[bytes] = TokenBuckets(
            SEEKS_BURST, SEEKS_REFILL_US, core.budgets.peer_count_max
        )

    def ask(self, sender: PeerId, size: int, now: Now) -> Effects:
        """A step of reconciliation or an ask for deltas; empty where it is paid."""
        return self._pay(sender, size, 1, 1, "asks", now)

    def message(self, message: Record, sender: PeerId, size: int, now: Now) -> Effects:
        """Any other message, by what it makes this node do; empty where it is paid."""
        checks, requests = 1, 0
        match message:
            case Deltas() | Push() if message.envelopes:
                return []
            case StatementsWanted():
                requests = message.is_wanted
            case Interest():
                requests = 1
            case Records():
                checks = len(message.envelopes)
            case Forks():
                checks = 2 * len(message.proofs)
            case WantRecords():
                checks, requests = 1 + len(message.ids) // IDS_PER_CHECK, 1
            case RevocationList():
                checks = 1 + len(message.ids) // IDS_PER_CHECK
            case WantRevocations() if message.held != self._core.trust.revocation_root():
                checks, requests = 1 + self._core.trust.revocation_index // IDS_PER_CHECK, 1
            case _:
                pass
        return self._pay(sender, size, checks, requests, message.LABEL, now)

    def frame(
        self, label: str, sender: PeerId, size: int, cost: tuple[int, int], now: Now
    ) -> Effects:
        """Charges an extension's frame; returns a refusal if the sender is over its limit."""
        return self._pay(sender, size, *cost, label, now)

    def _pay(
        self, sender: PeerId, size: int, checks: int, requests: int, what: str, now: Now
    ) -> Effects:
        lack = self._core.budgets.pay(sender, size, checks, now.monotonic_us, requests=requests)
        if lack is None:
            return []
        return [RefusedNews(Refusal(LACKS[lack], what), sender, b"")]

    def datagram(self, event: DatagramOpened, now: Now) -> Effects:
        """A datagram of any part but membership; empty where it is paid."""
        untrusted = event.untrusted_payload
        is_telling = event.kind == INTRODUCTION
        if event.kind in (DISCOVERY, SCOPED_DISCOVERY):
            is_telling = not is_request_untrusted(untrusted)
        return self._pay(event.sender, len(untrusted), 0, not is_telling, "datagrams", now)

    def linked(self, event: DatagramOpened, now: Now) -> Effects:
        """Small talk, which pays as the frame it is over a link; else it is refused, and paid."""
        if event.sender in self._core.connected:
            return []
        unpaid = self.datagram(event, now)
        return unpaid or [RefusedNews(Refusal(refusals.NO_SESSION), event.sender, b"")]

    def pledge(self, sender: PeerId, wanted: Verify, now: Now, *, is_spared: bool) -> bool:
        """Whether the signatures that a datagram brought are to be verified."""
        budgets = self._core.budgets
        price = len(wanted.checks) * budgets.forgery_verifications
        if budgets.charge(sender, 0, price, now.monotonic_us):
            self._pledges.put(wanted.token, sender)
            return True
        return is_spared and self._spared.take(sender, now.monotonic_us)

    def redeem(self, event: Verified, now: Now) -> None:
        """Gives back what was pledged for signatures that held."""
        sender = self._pledges.pop(event.token)
        if sender is not None:
            back = event.verdicts.count(True) * (self._core.budgets.forgery_verifications - 1)
            self._core.budgets.repay(sender, back)

    def seek(self, told_by: PeerId, now: Now) -> bool:
        """Whether a peer that somebody named is looked for: names are made up in no time, and each
        costs a lookup, of which there are few."""
        return self._seeks.take(self._core.budgets.org_of(told_by), now.monotonic_us)

    def answered(
        self, sender: PeerId, effects: Sequence[Effect], now: Now, *, is_told_on: bool = False
    ) -> Effects:
        """Charges a peer for the bytes of what goes to it in answer, with `is_told_on` for all that
        anybody is told because of it; gives the effects back."""
        size = sum(
            len(effect.payload)
            for effect in effects
            if isinstance(effect, SendFrame | SendDatagram)
            and (is_told_on or effect.receiver == sender)
        )
        self._core.budgets.served(sender, size, now.monotonic_us)
        return list(effects)

    def malformed(self, sender: PeerId, what: str, now: Now) -> Effects:
        """What does not decode is its sender's fault."""
        self._core.budgets.blame(sender, now.monotonic_us)
        return [RefusedNews(Refusal(refusals.MALFORMED, what), sender, b"")]

    def is_shunned(self, peer: PeerId, now: Now) -> bool:
        """Whether nothing of a peer is served now."""
        return self._core.budgets.is_shunned(peer, now.monotonic_us)

    def shut_out(self) -> Effects:
        """Closes the streams of those who sank below the floor since the last call."""
        effects: Effects = []
        for peer in self._core.budgets.newly_shunned():
            effects += [RefusedNews(Refusal(refusals.SHUNNED), peer, b""), CloseStream(peer)]
        return effects
