"""Passes requests on to this node's contacts, and answers those that contacts pass to it.

A requester may be a stranger, such as a joiner. It cannot make this node dial an address of its
choice or store anything, and its requests are limited by kind, size and rate.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Awaitable, Callable, Collection
from typing import Final

from hive.errors import HiveError
from hive.node import clocks
from hive.node.relay import messages
from hive.node.relay.messages import ForwardRefusal, ForwardRequest, Target
from hive.node.relay.polling import PollingNodes
from hive.node.relay.relays import Relays
from hive.node.runtime.driver import Driver
from hive.protocol.connections.link_requests import (
    AnswerOverLink,
    AskOverLink,
    LinkAnswer,
    LinkOutcome,
    LinkRequest,
)
from hive.protocol.limits.bounded import BoundedMap, in_turn
from hive.protocol.limits.token_bucket import TokenBuckets
from hive.wire.clock import SECOND_US
from hive.wire.ids import PeerId
from hive.wire.schema import label_of_untrusted

TOKEN_BYTES: Final = 32 * 1_024
"""A request costs one token, and one more for each of this many bytes."""
SUBNET_BURST: Final = 512
SUBNET_TOKENS_PER_S: Final = 32
TARGET_MULTIPLE: Final = 2
"""A target's limit as a multiple of a subnet's, so that one subnet cannot use it up."""
NAME_COUNT_MAX: Final = 1_024
TRIED_COUNT_MAX: Final = 8
"""The nodes of an organisation that one request for its issuer goes to, in turn."""
SERVED_COUNT_MAX: Final = 64
SERVED_PER_ORG_COUNT_MAX: Final = 16
"""Requests that this node works on at once, for the relays of one organisation."""


class Forwarder:
    """`answer` serves a request as if from an anonymous stream, and `spawn` starts a task."""

    def __init__(
        self,
        driver: Driver,
        relays: Relays,
        labels: Collection[str],
        answer: Callable[[bytes], Awaitable[bytes]],
        is_issuer: Callable[[], bool],
        spawn: Callable[..., None],
    ) -> None:
        """It passes on only the requests that have one of the `labels`."""
        self._labels = labels
        self._driver = driver
        self._facades = driver.facades
        self._relays = relays
        self._answer = answer
        self._is_issuer = is_issuer
        self._spawn = spawn
        self.polling = PollingNodes(self._facades.trust)
        refill_us = SECOND_US // SUBNET_TOKENS_PER_S
        self._by_subnet = TokenBuckets[bytes](SUBNET_BURST, refill_us, NAME_COUNT_MAX)
        self._by_target = TokenBuckets[PeerId](
            SUBNET_BURST * TARGET_MULTIPLE, refill_us // TARGET_MULTIPLE, NAME_COUNT_MAX
        )
        self._issuer_order: BoundedMap[PeerId, int] = BoundedMap(NAME_COUNT_MAX)
        """-1 for a node that answered as an issuer, or else when it was last asked as one."""
        self._served_counts: Counter[bytes] = Counter()

    # As a relay.

    def targets(self) -> list[Target]:
        """The nodes that this one can pass requests to, the least reachable first."""
        contacts = reversed(self._relays.contacts())
        found = [Target(contact.peer, contact.chain.org) for contact in contacts]
        return in_turn(dict.fromkeys((*self.polling.targets(), *found)), lambda target: target.org)

    async def forward(self, request: ForwardRequest, subnet: bytes = b"") -> bytes:
        """The target's answer, or a `ForwardRefusal`. This node's own requests have no `subnet`."""
        if label_of_untrusted(request.payload) not in self._labels:
            return ForwardRefusal(messages.NOT_RELAYED).to_body()
        now_us = clocks.read().monotonic_us
        cost = 1 + len(request.payload) // TOKEN_BYTES
        if subnet and not self._by_subnet.take(subnet, now_us, cost):
            return ForwardRefusal(messages.BUSY).to_body()
        peers = self._candidates(request)
        for peer in peers:
            if subnet and not self._by_target.take(peer, clocks.read().monotonic_us, cost):
                return ForwardRefusal(messages.BUSY).to_body()
            if request.is_to_issuer:
                self._issuer_order.put(peer, now_us)
            if untrusted := await self._ask(peer, request, subnet):
                if request.is_to_issuer:
                    self._issuer_order.put(peer, -1)
                return untrusted
        return ForwardRefusal(messages.NO_ANSWER if peers else messages.NO_CONTACT).to_body()

    def _candidates(self, request: ForwardRequest) -> list[PeerId]:
        own = self._facades.own
        targets = Target(own.peer, own.org), *self.targets()
        peers = [target.peer for target in targets if _is_for(request, target.peer, target.org)]
        return sorted(peers, key=lambda peer: self._issuer_order.get(peer) or 0)[:TRIED_COUNT_MAX]

    async def _ask(self, peer: PeerId, forwarded: ForwardRequest, subnet: bytes) -> bytes:
        # A counter would repeat after a restart, and could match a late answer.
        number = int.from_bytes(clocks.entropy(6))
        request = LinkRequest(number, forwarded.is_to_issuer, forwarded.payload)
        if peer == self._facades.own.peer:
            return (await self.answer(request)).payload
        if peer in self.polling and not self._facades.network.is_connected(peer):
            return await self.polling.ask(peer, request)
        outcome = await self._driver.ask(AskOverLink(peer, request, subnet))
        return outcome.untrusted if isinstance(outcome, LinkOutcome) else b""

    # As a target.

    def take(self, sender: PeerId, request: LinkRequest) -> bool:
        """Starts to answer a request from a link. False if too many are in progress."""
        contact = self._facades.network.contact(sender)
        if contact is None or self._served_counts.total() >= SERVED_COUNT_MAX:
            return False
        if self._served_counts[contact.chain.org] >= SERVED_PER_ORG_COUNT_MAX:
            return False
        self._served_counts[contact.chain.org] += 1
        self._spawn(self._serve, sender, contact.chain.org, request)
        return True

    async def _serve(self, sender: PeerId, org: bytes, request: LinkRequest) -> None:
        try:
            await self._driver.ask(AnswerOverLink(sender, await self.answer(request)))
        except HiveError as error:
            self._driver.log.write("info", "relayed_answer_not_sent", reason=str(error))
        finally:
            self._served_counts -= Counter([org])

    async def answer(self, request: LinkRequest) -> LinkAnswer:
        """This node's own answer to an untrusted request."""
        try:
            if not request.needs_issuer or self._is_issuer():
                return LinkAnswer(request.number, await self._answer(request.payload))
        except HiveError as error:
            self._driver.log.write("info", "relayed_request_refused", reason=str(error))
        return LinkAnswer(request.number, b"")


def _is_for(request: ForwardRequest, peer: PeerId, org: bytes) -> bool:
    return (org if request.is_to_issuer else peer).startswith(request.target)
