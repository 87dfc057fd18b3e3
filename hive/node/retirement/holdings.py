"""Asks an organisation's nodes which of its namespaces and keys they hold. Nothing is stored."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from itertools import accumulate
from typing import Annotated, Final, NamedTuple, Protocol

import trio

from hive.errors import HiveError, TransportError
from hive.node.concurrency.waiting import until
from hive.node.retirement.host import Host
from hive.node.retirement.keys import held_keys
from hive.node.standbys.channel import Session
from hive.node.standbys.remote import connect
from hive.protocol.roster.members import Member
from hive.trust.capability import covers_namespace
from hive.trust.records import SEAL_BYTES_MAX
from hive.wire.codec import Array, Flag, Text
from hive.wire.ids import NAMESPACE_BYTES_MAX, Inception, peer_id
from hive.wire.schema import Record, record

NODE_COUNT_MAX: Final = 64
"""How many nodes a survey asks."""
NAME_COUNT_MAX: Final = 512
REPLY_S: Final = 20
RETRY_COUNT: Final = 2
GREETING_S: Final = 3
"""How long a node that has just joined or started may take to become known."""
POLL_S: Final = 0.1

_Names = Annotated[tuple[str, ...], Array(Text(NAMESPACE_BYTES_MAX), NAME_COUNT_MAX)]


@record("want-holdings", 1, bytes_max=SEAL_BYTES_MAX)
class WantHoldings(Record):
    interest: _Names


@record("holdings", 1, bytes_max=SEAL_BYTES_MAX)
class Holdings(Record):
    keys: _Names
    """See `held_keys`."""
    interest: _Names
    others: _Names
    """The organisation's prefixes that have data here, and that the asker does not replicate."""
    is_draining: Annotated[bool, Flag()] = False


class Holder(NamedTuple):
    member: Member
    holdings: Holdings


class Survey:
    """The answers of the organisation's unrevoked nodes."""

    def __init__(self, node: Host, answered: list[Holder], silent: list[Member]) -> None:
        self._node = node
        self.answered = answered
        """This node comes first."""
        self.silent = silent
        """The nodes that are down or out of reach."""

    def find(self, node: bytes) -> Holder | None:
        return next((holder for holder in self.answered if holder.member.node == node), None)

    def holders(self, namespace: str) -> list[Member]:
        """The answering nodes that replicate a namespace. They may lag."""
        return [
            member
            for member, holdings in self.answered
            if namespace in holdings.others
            or _replicates(self._node, member.region, holdings.interest, namespace)
        ]

    def possible_holders(self, namespace: str) -> list[Member]:
        """The silent nodes whose region may hold a namespace."""
        access = self._node.access
        return [member for member in self.silent if access.may_be_in((member.region,), namespace)]

    def key_holders(self, key: str) -> list[Member]:
        return [member for member, holdings in self.answered if key in holdings.keys]

    def elsewhere(self) -> list[str]:
        """The prefixes that this node does not replicate, and that have or may have data."""
        node = self._node
        reported = {name for holder in self.answered for name in holder.holdings.others}
        unknown = {
            prefix
            for prefix in node.access.rules.region_prefixes()
            if _is_owned(node, prefix) and not node.access.may_be_in((node.own.region,), prefix)
            if self.possible_holders(prefix)
        }
        return sorted(reported | unknown)


class HoldingsService:
    """Available as `node.holdings`."""

    def __init__(self, node: Host, is_draining: Callable[[], bool]) -> None:
        self._node = node
        self._is_draining = is_draining
        node.standbys.channel.handlers[WantHoldings.LABEL] = self._answer

    async def survey(
        self, first: Sequence[bytes] = (), among: Sequence[bytes] | None = None
    ) -> Survey:
        """Takes up to 15 seconds if a node is silent. An offline node asks nobody.

        In a large organisation, it prefers the nodes in `first`, issuers and connected nodes.
        With `among`, all others count as silent.
        """
        node = self._node
        answers: dict[bytes, Holdings] = {}

        async def ask(member: Member) -> None:
            request = WantHoldings(self._interest(member.region))
            try:
                session = await self.connect(member.node)
                reply = await node.standbys.channel.ask(session, request, REPLY_S)
                answers[member.node] = Holdings.from_body_untrusted(reply)
            except HiveError as error:
                node.log.write("debug", "holdings_unanswered", peer=member.name, reason=str(error))

        def rank(member: Member) -> tuple[bool, bool, bool, str]:
            is_connected = node.network.is_connected(peer_id(member.node, member.org))
            return member.node not in first, not member.may_issue, not is_connected, member.name

        expected = [Inception(other) for other in among or ()]
        await until(lambda: all(map(node.roster.find, expected)), POLL_S, GREETING_S)
        members = (member for member in node.roster.local_members() if member.org == node.own.org)
        others = sorted((one for one in members if one.node != node.own.inception), key=rank)
        async with trio.open_nursery() as nursery:
            asked = [member for member in others if among is None or member.node in among]
            for member in asked[:NODE_COUNT_MAX] if node.address else ():
                nursery.start_soon(ask, member)
        answered = [Holder(one, answers[one.node]) for one in others if one.node in answers]
        if own := node.roster.find(node.own.inception):
            holdings = Holdings(held_keys(node), self._interest(node.own.region), ())
            answered.insert(0, Holder(own.member, holdings))
        return Survey(node, answered, [member for member in others if member.node not in answers])

    async def connect(self, other: bytes) -> Session:
        """A session with another node of the organisation. Raises `TransportError`.

        A busy node can miss the handshake's deadline, so a connected one gets further attempts.
        """
        node = self._node
        peer = peer_id(Inception(other), node.own.org)
        await until(lambda: node.network.contact(peer), POLL_S, GREETING_S)
        routes = node.standbys.routes_to(peer)
        if (contact := node.network.contact(peer)) and contact.record:
            routes.insert(1, node.identity.router.route_to(contact))
        routes = list(dict.fromkeys(routes))
        attempt = partial(connect, node.standbys.channel, routes, lambda to: to.identity == other)
        for _ in range(RETRY_COUNT):
            try:
                return await attempt()
            except TransportError:
                if not node.network.is_connected(peer):
                    raise
        return await attempt()

    def _interest(self, region: str) -> tuple[str, ...]:
        node = self._node
        prefixes = node.network.interest if node.settings.interest else [""]
        return tuple(name_for(node, region, prefix) for prefix in prefixes[:NAME_COUNT_MAX])

    async def _answer(self, session: Session, untrusted: bytes) -> Holdings:
        node = self._node
        region = session.peer.region
        interest = WantHoldings.from_body_untrusted(untrusted).interest
        others = {
            name_for(node, region, name)
            for name in await trio.to_thread.run_sync(node.store.namespaces)
            if not _replicates(node, region, interest, name) and _is_owned(node, name)
            if node.store.heads(name, 1)
        }
        listed = sorted(others, key=lambda name: (name.count("/"), name))[:NAME_COUNT_MAX]
        return Holdings(held_keys(node), self._interest(region), tuple(listed), self._is_draining())


class SurveyingHost(Host, Protocol):
    @property
    def holdings(self) -> HoldingsService: ...


def name_for(node: Host, region: str, namespace: str) -> str:
    """What a region may learn of a name: if it may not hold it, only the prefix with that rule."""
    if not namespace or node.access.may_be_in((region,), namespace):
        return namespace
    regions = node.access.rules.regions
    prefixes = accumulate(namespace.split("/"), "{}/{}".format)
    return next(prefix for prefix in prefixes if regions(prefix) == regions(namespace))


def _replicates(node: Host, region: str, interest: Sequence[str], namespace: str) -> bool:
    is_wanted = any(not prefix or covers_namespace(prefix, namespace) for prefix in interest)
    return is_wanted and node.access.may_be_in((region,), namespace)


def _is_owned(node: Host, namespace: str) -> bool:
    is_owner = node.own.org in node.access.holders.owners(namespace)
    return is_owner and not node.access.policies.is_retired(namespace)
