"""Gives an organisation's keys to a running node's standbys, and fetches those that it lacks.

A company's standby gets the issuer key without its successor, so a rotation locks out its thief.
A person's own machine must outlive the first, and gets every key with its successor.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Final

import trio

from hive.custody.file import FileKeyring
from hive.custody.keyfile import KeySeries
from hive.custody.signer import key_of
from hive.errors import HiveError, MalformedFrame, NotPermitted, TransportError
from hive.federation.file import current_issuers, current_orgs
from hive.federation.rotation import follow_rotations
from hive.node import clocks
from hive.node.config import NodeConfig
from hive.node.home import AGENT_PREFIX, ISSUER, NODE, ORG, ROOT
from hive.node.issuer.handover import CommonSettings, Handover, HandoverRequest, seal_handover
from hive.node.issuer.messages import EnrolmentReply, RenewalLetter
from hive.node.issuer.service import IssuerService, require_own_signature
from hive.node.issuer.standby_role import KeyRecipient
from hive.node.relay.router import Router
from hive.node.relay.routes import Route
from hive.node.reporting.logs import Log
from hive.node.trust import signing
from hive.node.trust.signers import Signers
from hive.protocol.core import OwnNode
from hive.trust.crypto.keys import SEED_BYTES, PublicKey
from hive.trust.links import commitment_of, keys_of
from hive.trust.records import NodeRecord
from hive.trust.roots import Proposable
from hive.wire.ids import Inception, peer_id

FETCH_WAIT_S: Final = 5


class StandbyKeys:
    def __init__(
        self,
        *,
        service: IssuerService,
        own: OwnNode,
        keyring: FileKeyring,
        signers: Signers,
        settings: NodeConfig,
        router: Router,
        org_addresses: Callable[[], list[str]],
        log: Log,
    ) -> None:
        self._service = service
        self._trust = service.trust
        self._own = own
        self._keyring = keyring
        self._signers = signers
        self._settings = settings
        self._router = router
        self._org_addresses = org_addresses
        self._log = log
        self.has_unstored_key = False
        """Whether the last fetch received a key that could not be written, as on a full disk."""

    # Giving.

    async def answer(self, letter: RenewalLetter) -> bytes:
        """The reply to anybody's request. A refusal gives no reason, and is only logged here."""
        try:
            recipient = self._require_recipient(letter)
            if follow_rotations(self._keyring, self._trust):
                self._signers.refresh()
            _, issuer_key = self._service.require_issuer()
            handover = self._handover(recipient, issuer_key.public)
            sealed = await signing.in_thread(seal_handover, handover, letter, issuer_key)
        except HiveError as error:
            self._log.write("info", "keys_refused", reason=str(error))
            return EnrolmentReply(b"", b"").to_body()
        self._log.write("info", "keys_handed_over", recipient=recipient.node.hex())
        return EnrolmentReply(sealed, b"").to_body()

    def _require_recipient(self, letter: RenewalLetter) -> KeyRecipient:
        require_own_signature(letter)
        for recipient in self._recipients():
            chain = self._trust.node_chain(Inception(recipient.node))
            if chain and chain.key == letter.key and not self._trust.is_locally_revoked(chain):
                self._service.require_confirmed(chain.leaf)
                return recipient
        raise NotPermitted("no chain of invites leads to the requester, or it was revoked")

    def _recipients(self) -> list[KeyRecipient]:
        return [chain.recipient for chain in self._service.standby_role.chains(self._own.org)]

    def _handover(self, recipient: KeyRecipient, issuer_key: PublicKey) -> Handover:
        if recipient.is_own_machine:
            held = self._keyring.names()
            keys = [self._keyring.series(name) for name in (ROOT, ORG, ISSUER) if name in held]
        else:
            series = self._keyring.series(ISSUER)
            current = series.keys[publics_of(series).index(issuer_key)]
            unused = clocks.entropy(SEED_BYTES)  # a key file has at least two slots
            keys = [KeySeries.of(ISSUER, series.algorithm, (current, unused))]
        agent_key, agent_records = self._default_agent()
        return Handover(
            sender=self._own.inception,
            keys=tuple(keys),
            agent_key=agent_key,
            agent_records=agent_records,
            settings=CommonSettings.of(self._settings),
        )

    def _default_agent(self) -> tuple[tuple[KeySeries, ...], tuple[bytes, ...]]:
        """Its key file and records, if it has such a file and any issuer node may renew it."""
        name = AGENT_PREFIX + self._settings.agent
        if name not in self._keyring.names():
            return (), ()
        record = self._service.newest_of(self._keyring.signer(name).public, self._own.org)
        chain = self._trust.chain_of(record) if record else None
        if chain is None or self._trust.is_locally_revoked(chain):
            return (), ()
        if chain.subjects[-2].kind == NodeRecord.LABEL:
            return (), ()
        return (self._keyring.series(name),), self._service.path_to(chain.leaf)

    # Fetching.

    def outdated(self) -> list[str]:
        """The names of the keys that were rotated elsewhere, and that this node should fetch.

        An absent root or organisation key is not among them: its owner may keep it offline.
        """
        if not self._service.standby_role.stored.recipients:
            return []
        held = self._keyring.names()
        return [
            name
            for name, record in self._records().items()
            if (
                not self._fits(self._keyring.series(name), record)
                if name in held
                else name == ISSUER
            )
        ]

    async def fetch_outdated(self) -> None:
        """Asks all routes at once. The next renewal pass repeats a request that failed."""
        self.has_unstored_key = False
        if not self.outdated():
            return
        request = self.request()

        async def ask(route: str) -> None:
            try:
                untrusted = await self._router.exchange(route, request.letter.to_body())
                handover = request.open(EnrolmentReply.from_body_untrusted(untrusted).sealed)
            except (TransportError, MalformedFrame) as error:
                self._log.write("debug", "keys_not_fetched", route=route, reason=str(error))
                return
            answers.append(handover)
            if self._updates(handover.keys):
                nursery.cancel_scope.cancel()

        answers: list[Handover] = []
        with trio.move_on_after(FETCH_WAIT_S):
            async with trio.open_nursery() as nursery:
                for route in self._routes():
                    nursery.start_soon(ask, route)
        try:
            for handover in answers:
                self._store(self._updates(handover.keys))
        except HiveError, OSError:
            self.has_unstored_key = True
            raise

    def request(self) -> HandoverRequest:
        return HandoverRequest(self._keyring.signer(NODE), keys_of(self._records()[ISSUER])[0])

    def take(self, handover: Handover) -> None:
        """Stores the keys that are absent or outdated here."""
        held = self._keyring.names()
        self._store([series for series in handover.keys if series.name not in held])
        self._store(self._updates(handover.keys))

    def _updates(self, offered: Sequence[KeySeries]) -> list[KeySeries]:
        outdated = self.outdated()
        records = self._records()
        wanted = (series for series in offered if series.name in outdated)
        return [series for series in wanted if self._fits(series, records[series.name])]

    def _store(self, keys: Sequence[KeySeries]) -> None:
        for series in keys:
            self._keyring.put(series)
            self._log.write("info", "key_received", key=series.name)
        self._signers.refresh()

    def _routes(self) -> Iterator[str]:
        yield from self._org_addresses()
        for recipient in self._recipients():
            peer = peer_id(Inception(recipient.node), self._own.org)
            for relay in ("", *self._router.relays.best()):
                yield str(Route.to_node(relay, peer))

    def _records(self) -> dict[str, Proposable]:
        """The newest record for each key that this node should have."""
        trust = self._trust
        own = trust.chain_of(self._own.record)
        if own is None:
            return {}
        issuers = (signed.record for signed in current_issuers(trust))
        records: dict[str, Proposable] = {
            ISSUER: next(issuer for issuer in issuers if issuer.inception == own.issuer)
        }
        if self._service.standby_role.stored.personal:
            orgs = (signed.record for signed in current_orgs(trust))
            records[ORG] = next(org for org in orgs if org.inception == own.org)
            if trust.root and any(key.holder == own.org_name for key in trust.root.record.keys):
                records[ROOT] = trust.root.record
        return records

    def _fits(self, series: KeySeries, record: Proposable) -> bool:
        """Whether it has the record's key and, on a person's machine, that key's successor."""
        publics = publics_of(series)
        has_current = any(key in keys_of(record) for key in publics)
        has_successor = any(key.digest in commitment_of(record)[0] for key in publics)
        return has_current and (has_successor or not self._service.standby_role.stored.personal)


def publics_of(series: KeySeries) -> list[PublicKey]:
    return [
        key_of(series.algorithm, key).public if isinstance(key, bytes) else key.public
        for key in series.keys
    ]
