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
"""Batches of up to seven signatures per peer that are verified even if it is over budget."""
SPARED_REFILL_US: Final = SECOND_US
"""Time to earn one more such batch."""
SEEKS_BURST: Final = 512
"""Burst size for searches for unknown peers that one organisation named. A newcomer learns of a
full cell at once.
"""
SEEKS_REFILL_US: Final = SECOND_US // 16
"""Time to earn one more search."""


class Metering:
    """Charges incoming frames and datagrams to their senders' budgets."""

    def __init__(self, core: Core) -> None:
        self._core = core
        self._deposits: BoundedMap[Token, PeerId] = BoundedMap(ROUTE_COUNT_MAX)
        self._free_batches: TokenBuckets[PeerId] = TokenBuckets(
            SPARED_BURST, SPARED_REFILL_US, core.budgets.peer_count_max
        )
        self._searches: TokenBuckets[bytes] = TokenBuckets(
            SEEKS_BURST, SEEKS_REFILL_US, core.budgets.peer_count_max
        )

    def ask(self, sender: PeerId, size: int, now: Now) -> Effects:
        """Charges a reconciliation message or request for deltas. Returns a refusal or nothing."""
        return self._pay(sender, size, 1, 1, "asks", now)

    def message(self, message: Record, sender: PeerId, size: int, now: Now) -> Effects:
        """Charges any other message by the work that it causes. Returns a refusal or nothing."""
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
        """Charges a datagram other than membership's. Returns a refusal or nothing."""
        untrusted = event.untrusted_payload
        is_telling = event.kind == INTRODUCTION
        if event.kind in (DISCOVERY, SCOPED_DISCOVERY):
            is_telling = not is_request_untrusted(untrusted)
        return self._pay(event.sender, len(untrusted), 0, not is_telling, "datagrams", now)

    def linked(self, event: DatagramOpened, now: Now) -> Effects:
        """Checks a frame that arrived as a datagram. Without a link it is charged and refused.

        With a link, it is charged later like any other frame.
        """
        if event.sender in self._core.connected:
            return []
        unpaid = self.datagram(event, now)
        return unpaid or [RefusedNews(Refusal(refusals.NO_SESSION), event.sender, b"")]

    def pledge(self, sender: PeerId, wanted: Verify, now: Now, *, is_spared: bool) -> bool:
        """Takes the deposit for a datagram's signatures, and returns whether to verify them."""
        budgets = self._core.budgets
        price = len(wanted.checks) * budgets.forgery_verifications
        if budgets.charge(sender, 0, price, now.monotonic_us):
            self._deposits.put(wanted.token, sender)
            return True
        return is_spared and self._free_batches.take(sender, now.monotonic_us)

    def redeem(self, event: Verified, now: Now) -> None:
        """Refunds the deposit for the signatures that verified."""
        sender = self._deposits.pop(event.token)
        if sender is not None:
            back = event.verdicts.count(True) * (self._core.budgets.forgery_verifications - 1)
            self._core.budgets.repay(sender, back)

    def seek(self, told_by: PeerId, now: Now) -> bool:
        """Whether a search may start for a peer that `told_by` named.

        Peer ids are free to invent, but each search uses one of a few lookup slots.
        """
        return self._searches.take(self._core.budgets.org_of(told_by), now.monotonic_us)

    def answered(
        self, sender: PeerId, effects: Sequence[Effect], now: Now, *, is_told_on: bool = False
    ) -> Effects:
        """Charges a peer for the bytes sent in reply to it, and returns the effects unchanged.

        With `is_told_on`, bytes sent to other peers because of its message count too.
        """
        size = sum(
            len(effect.payload)
            for effect in effects
            if isinstance(effect, SendFrame | SendDatagram)
            and (is_told_on or effect.receiver == sender)
        )
        self._core.budgets.served(sender, size, now.monotonic_us)
        return list(effects)

    def malformed(self, sender: PeerId, what: str, now: Now) -> Effects:
        """Blames the sender of a message that does not decode."""
        self._core.budgets.blame(sender, now.monotonic_us)
        return [RefusedNews(Refusal(refusals.MALFORMED, what), sender, b"")]

    def is_shunned(self, peer: PeerId, now: Now) -> bool:
        """Whether all of the peer's messages are currently refused."""
        return self._core.budgets.is_shunned(peer, now.monotonic_us)

    def shut_out(self) -> Effects:
        """Closes the streams of the peers that were shunned since the last call."""
        effects: Effects = []
        for peer in self._core.budgets.newly_shunned():
            effects += [RefusedNews(Refusal(refusals.SHUNNED), peer, b""), CloseStream(peer)]
        return effects
