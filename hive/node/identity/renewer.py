"""Keeps the trust records of a node and its agents valid.

`RecordRenewal` says what is due. A request goes to the issuer service of this node if it has the
key, and otherwise to the other nodes of the organisation.

A node asks for renewal at every address that `hive peers` lists for its organisation, then at
remembered and bootstrap addresses, once a minute, and more often at first if its record has
expired. An expired node learns a new address when the issuer greets it, and tries the UDP port and
earlier TLS ports there. If the issuer does not greet it, or uses another TLS port, add the address
to `bootstrap`. It also asks through relays, in case the issuer accepts no connections.

There is no election among standby issuers: a node asks its organisation's nodes in turn, and sends
its records to an issuer that lacks them.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Final, Protocol

from hive.custody.file import FileKeyring
from hive.errors import HiveError, NotPermitted
from hive.node import clocks
from hive.node.facades.network import Network
from hive.node.identity.agent_directory import AgentDirectory
from hive.node.identity.records import (
    datagram_renewed,
)
from hive.node.identity.rotation import Rotating, end_former_generations, take_over_rotations
from hive.node.issuer.client import IssuerDeclined, ask_for_renewal
from hive.node.issuer.messages import (
    FIND_AGENT,
    RENEW_AGENT,
    RENEW_NODE,
    RenewalLetter,
    RenewalReply,
)
from hive.node.issuer.own_machines import gains_by_renewal
from hive.node.peer_cache import PeerCache
from hive.node.trust import signing
from hive.protocol.core import OwnNode
from hive.trust.envelope import parse_untrusted
from hive.trust.records import NodeRecord
from hive.trust.verification.state import TrustState
from hive.wire.clock import SECOND_US
from hive.wire.ids import RecordId

UNANSWERED_US: Final = 45 * SECOND_US
NEW_KEY_COUNT: Final = 2
"""The first new datagram key was already on the disk, so the peers may know that one too."""


class _Networking(Protocol):
    @property
    def peer_cache(self) -> PeerCache: ...


class Renewing(Rotating, Protocol):
    """The parts of a node that renewal needs."""

    own: OwnNode
    trust: TrustState
    keyring: FileKeyring
    network: Network
    is_copy: bool

    @property
    def networking(self) -> _Networking: ...

    @property
    def address(self) -> tuple[str, int] | None:
        """The advertised UDP address; None while the node is offline."""


class Renewer:
    """Requests renewals and adopts their results."""

    def __init__(self, node: Renewing, present_identity: Callable[[], None]) -> None:
        """`present_identity` makes the listener use a new record or certificate."""
        self._node, self._present_identity = node, present_identity
        self._started_us, self._new_keys_left = clocks.read().monotonic_us, NEW_KEY_COUNT
        self.has_lapsed = False
        """Whether a pass has found this node's record expired."""
        self._declined: tuple[bytes, str] = (b"", "")
        """The record of this node that an issuer last declined to renew, and its reason."""
        self._silence: tuple[int, RecordId] | None = None
        """When the issuer was first found silent, and this node's record at that time."""

    @property
    def declined_reason(self) -> str:
        """Why an issuer declined the latest request to renew this node's record; "" if none did."""
        record, reason = self._declined
        return reason if record == self._node.own.record else ""

    def note_answers(self, letter: RenewalLetter, errors: Sequence[HiveError]) -> None:
        """Takes the errors of a request for this node's own record that nobody has granted."""
        reasons = (error.reason for error in errors if isinstance(error, IssuerDeclined))
        self._declined = letter.record_id, next(reasons, "")

    async def renew_what_is_due(self) -> None:
        """One pass over every record for which this node is responsible."""
        node = self._node
        self.has_lapsed |= node.records.live_chain(node.own.record) is None
        try:
            node.identity.renewal.follow_rotations()
            if node.address is not None:
                await node.identity.standby_keys.fetch_outdated()
            await node.admit(await signing.run(node.identity.renewal.renew_parent_records))
        except HiveError as error:
            node.log.write("error", "household_not_renewed", reason=str(error), hint=error.hint)
        if node.is_copy:
            return
        if not node.signers.is_current:
            node.signers.refresh()
        await node.admit(self._unused_records())
        is_online = node.address is not None
        if await node.identity.certificate.reissue_in_device() and is_online:
            self._present_identity()
        for letter in await node.identity.renewal.searches() if is_online else ():
            await self.renew(letter)
        lacks_certificate = is_online and not node.identity.certificate.kept_or_made()
        former, service = node.own.record, node.identity.issuer_service
        lacks_tag = bool(service.vouching.is_own_tag_outdated() and service.is_open)
        is_due = lacks_certificate or lacks_tag or (is_online and self._tries_new_key())
        is_due = is_due or (is_online and gains_by_renewal(node.trust, former))
        is_due = is_due or service.is_own_mark_due()
        is_due = is_due or (is_online and self._asks_silent_issuer())
        letters = await node.identity.renewal.due_letters(is_leaf_missing=is_due)
        if not any(letter.kind == RENEW_NODE for letter in letters):
            self._declined = (b"", "")
        for letter in letters:
            await self.renew(letter)
        if node.own.record != former:  # the agents that this node issued may now last longer
            for letter in await node.identity.renewal.due_letters():
                if letter.kind == RENEW_AGENT:
                    await self.renew(letter)
        await node.sessions.renew(node.identity.renewal.agents())
        await node.agents.maintain()
        if is_online or node.identity.issuer_service.is_open:
            await end_former_generations(node)

    async def take_over_rotations(self, directory: AgentDirectory) -> None:
        await take_over_rotations(self._node, directory)

    def _tries_new_key(self) -> bool:
        """Whether to renew early, because no known peer has completed a handshake since the start.

        Peers refuse a boot number below the last one until the datagram key changes. The number
        falls when a node that once started with its clock ahead is reverted to an older snapshot.
        """
        node = self._node
        if not node.network.is_alone:
            self._new_keys_left = 0
        is_late = clocks.read().monotonic_us - self._started_us >= UNANSWERED_US
        tries = bool(is_late and self._new_keys_left and node.networking.peer_cache.greeted)
        self._new_keys_left -= tries
        return tries

    def _asks_silent_issuer(self) -> bool:
        """Whether to renew early, because the linked nodes of this organisation send no statements.

        A restored issuer withholds them, and gives its reason only when it declines a renewal.
        """
        node = self._node
        network = node.network
        is_silent = not network.is_fresh_within_org() and any(
            network.is_connected(contact.peer) for contact in network.org_contacts()
        )
        if not is_silent or node.identity.issuer_service.is_open:
            self._silence = None
            return False
        now_us = clocks.read().monotonic_us
        since_us, record = self._silence = self._silence or (now_us, node.own.record)
        return now_us - since_us >= UNANSWERED_US and record == node.own.record

    async def renew_for_reading(self) -> None:
        """Renews agent records in memory, so that they can recall from a read-only home.

        It works only if the home has the keys to sign them.
        """
        node = self._node
        try:
            await node.admit(await signing.run(node.identity.renewal.renew_parent_records))
            for letter in await node.identity.renewal.due_letters(is_leaf_missing=False):
                if letter.kind == RENEW_AGENT and (
                    reply := (await self.request(letter, is_online=False))[0]
                ):
                    await node.admit(reply.records)
        except HiveError as error:
            node.log.write("warning", "not_renewed", reason=str(error), hint=error.hint)

    async def renew(self, letter: RenewalLetter) -> None:
        """Requests one renewal and accepts it. A refusal is logged."""
        reply, errors = await self.request(letter, is_online=self._asks_other_nodes(letter))
        if reply is not None:
            await self.accept(reply)
            return
        if letter.kind == RENEW_NODE:
            self.note_answers(letter, errors)
        if errors:
            reasons = [*map(str, errors)]
            self._node.log.write("warning", "renewal_unanswered", kind=letter.kind, reason=reasons)

    def _asks_other_nodes(self, letter: RenewalLetter) -> bool:
        """False while offline, and for the agents of a revoked node.

        An agent's request does not name its node, so the issuer would grant it, and the agent could
        read on the revoked node indefinitely.
        """
        node = self._node
        if letter.kind in (RENEW_AGENT, FIND_AGENT) and node.records.is_revoked(node.own.record):
            return False
        return node.address is not None

    async def request(
        self, letter: RenewalLetter, *, is_online: bool = True
    ) -> tuple[RenewalReply | None, list[HiveError]]:
        """The first reply that grants the request, if any, and the errors of the other issuers."""
        node, service = self._node, self._node.identity.issuer_service
        refusals: list[HiveError] = []
        if service.may_renew(letter.kind):
            reply, _ = await signing.run(service.renew, letter)
            if not reply.refusal:
                return reply, []
            refusals.append(NotPermitted(reply.refusal))
        elif service.closed:
            refusals.append(service.closed)
        if not is_online:
            return None, refusals
        is_granted = partial(self.admits_successor, letter)
        chain = service.path_to(RecordId(letter.record_id)) if any(letter.record_id) else ()
        granted, errors = await ask_for_renewal(
            node.org_peer_addresses(),
            letter,
            is_granted,
            chain=chain,
            on_evidence=node.admit,
            send=node.identity.router.exchange,
        )
        return granted, refusals + errors

    async def admits_successor(self, letter: RenewalLetter, envelopes: Sequence[bytes]) -> bool:
        """Admits a trust chain. True if its last record is newer than the one being renewed."""
        if not await self._node.admits(envelopes):
            return False
        trust, now_ms = self._node.trust, clocks.read().wall_us // 1_000
        old = trust.recalled(RecordId(letter.record_id))
        new = trust.signed(parse_untrusted(envelopes[-1]).id)
        if old is None or new is None:  # a search for an agent's record names no old one
            return old is None
        return trust.precedence(new, now_ms) > trust.precedence(old, now_ms)

    async def accept(self, reply: RenewalReply) -> None:
        """Admits the reply's records, and switches to the last one if it is this node's."""
        await self._node.admit(reply.records)
        if reply.records and parse_untrusted(reply.records[-1]).id == self._node.own.record:
            self.adopt(reply.leaf)

    def adopt(self, leaf: bytes) -> None:
        """Switches to this node's newest record, its datagram key and the certificate `leaf`."""
        node = self._node
        signed = node.trust.signed(node.own.record)
        assert signed is not None
        assert isinstance(signed.record, NodeRecord)
        datagram_renewed(node.keyring, signed.record)
        node.signers.refresh()
        node.identity.certificate.take(leaf)
        self._present_identity()

    def _unused_records(self) -> list[bytes]:
        """Current records of this node and its agents that the peer does not use yet.

        This happens when a clock that ran ahead made the peer prefer future-dated records.
        """
        node, own = self._node, self._node.own
        used = {own.record, *node.records.local_agents.values()}
        newest = node.identity.issuer_service.newest_of(own.key, own.org) or own.record
        current = (newest, *(each.id for each in node.identity.renewal.agents().values()))
        found = (node.trust.signed(each) for each in current if each not in used)
        return [signed.to_bytes() for signed in found if signed is not None]
