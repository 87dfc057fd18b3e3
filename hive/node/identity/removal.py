"""Finds out whether this node is retired or revoked, and then keeps it from serving agents.

Such a node hears of no revoked token and no erasure any more, so its answers would be wrong.

A linked node is sent its revocation. One that was off or partitioned is not, and its peers then
refuse its handshakes. It therefore asks over anonymous streams, on which a peer answers a revoked
node with the signed revocation. It asks when it starts or wakes, and keeps asking while it has no
live contact. A node with contacts asks only its organisation's other nodes that it does not reach,
because its contacts may have been retired together with it.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from typing import Final

import trio

from hive.addresses import format_address
from hive.errors import HiveError, Refused, StateError
from hive.node.concurrency.signal import Signal
from hive.node.concurrency.waiting import Failures, delays_s
from hive.node.facades.all import Facades
from hive.node.orgs.exchange import RequestExchange
from hive.node.orgs.messages import RenewalQuery
from hive.node.reporting.logs import Log
from hive.protocol.refusals import REVOKED
from hive.trust.identity.departures import removal_of
from hive.trust.records import RevocationRecord
from hive.trust.revocation import RETIRED

ASKED_COUNT: Final = 8
"""Addresses in one round. Later rounds ask the next ones."""
DELAYS: Final = delays_s(2, 30)
SETTLE_S: Final = 3
"""How long after a start or a suspend `settled` waits for a peer's answer."""
REMEDY: Final = (
    "Use another node. This node's operator can still read and export its memories. To return, "
    "run `hive join` with a new invite in a new home. Keep this home until "
    "`hive retire NAME --from HOME` has read it on the first node or a standby."
)


class RemovalWatch:
    """Available as `node.identity.removal`. `org_addresses` lists the organisation's nodes."""

    def __init__(
        self,
        facades: Facades,
        exchange: Callable[[], RequestExchange],
        org_addresses: Callable[[], Sequence[str]],
        log: Log,
    ) -> None:
        self._facades = facades
        self._exchange = exchange
        self._org_addresses = org_addresses
        self._log = log
        self._failures = Failures()
        self._round = trio.CancelScope()
        self._asked_count = 0
        self._answered: set[str] = set()
        """The addresses of no live contact that have answered without a revocation."""
        self._settling_until_s = -math.inf
        self._settled = Signal()

    @property
    def own(self) -> RevocationRecord | None:
        """The revocation that ended this node, if it knows one."""
        trust = self._facades.trust
        chain = trust.chain_of(self._facades.own.record) if trust.revocation_index else None
        removal = removal_of(trust, chain) if chain else None
        return removal.record if removal else None

    @property
    def is_retired(self) -> bool:
        removal = self.own
        return removal is not None and removal.reason == RETIRED

    def require_member(self) -> None:
        """Raises `Refused` on a retired or revoked node."""
        if (removal := self.own) is None:
            return
        state = "retired" if removal.reason == RETIRED else "revoked"
        detail = f"this node was {state}, and no longer serves agents"
        error = Refused(REVOKED.code, REVOKED.step, detail=detail, hint=REMEDY)
        error.is_retryable = True  # a client with several URLs goes on to the next
        raise error

    def require_not_retired(self) -> None:
        """For a change that other nodes must get. A revoked node may still return and send it."""
        if self.is_retired:
            raise StateError(
                "this node was retired, so no other node would hear of the change",
                hint="run the command on its successor or a standby",
            )

    async def settled(self) -> None:
        """If this node has just returned, waits briefly until a peer has answered it."""
        while trio.current_time() < self._settling_until_s:
            await self._settled.wait(self._settling_until_s)

    def resumed(self) -> None:
        """Call it after the node was stopped or suspended."""
        self._settling_until_s = trio.current_time() + SETTLE_S
        self.ask_now()

    def ask_now(self) -> None:
        """Ends the backoff."""
        self._failures.reset()
        self._answered.clear()
        self._round.cancel()

    async def run(self, *, task_status: trio.TaskStatus[None]) -> None:
        self.resumed()
        task_status.started()
        while True:  # a revoked node can return with `hive keys rotate`
            with trio.CancelScope() as self._round:
                async with trio.open_nursery() as nursery:
                    for address in () if self.own else self._next_addresses():
                        nursery.start_soon(self._ask, address)
                self._settle()
                await self._failures.pause(DELAYS)

    def _settle(self) -> None:
        self._settling_until_s = -math.inf
        self._settled.notify()

    def _next_addresses(self) -> list[str]:
        # After a suspend, contacts count as live until their probes have failed.
        if self._facades.network.is_alone or trio.current_time() < self._settling_until_s:
            known = list(dict.fromkeys((*self._org_addresses(), *self._exchange().addresses.all())))
        else:
            known = self._unreached_in_org()
        first = self._asked_count % max(1, len(known))
        self._asked_count += ASKED_COUNT
        return (known[first:] + known[:first])[:ASKED_COUNT]

    def _unreached_in_org(self) -> list[str]:
        live = {
            format_address((contact.endpoint.host, address.tls_port))
            for contact in self._facades.network.org_contacts()
            if contact.record and contact.is_reached and not contact.is_dead
            for address in contact.record.addresses
        }
        unreached = [address for address in self._org_addresses() if address not in live]
        self._answered.intersection_update(unreached)
        return [address for address in unreached if address not in self._answered]

    async def _ask(self, address: str) -> None:
        try:
            peer, _ = await self._exchange().ask_renewal(address, RenewalQuery((), (), b""))
        except HiveError as error:
            self._log.write("debug", "membership_unanswered", reason=str(error))
            if self.own:
                self._settle()
            return
        self._answered.add(address)
        if peer.identity != self._facades.own.inception:  # a seed can be this node's own address
            self._settle()
