"""Renews organisation records and a shared root without an operator, also after they expired.

Nodes refuse links with an expired or revoked organisation, so this uses anonymous streams. A node
exchanges records with others while its organisation is expired or it reaches no other one. That
brings it a renewal, or its own revocation.

A node with a root key also does so when a record is due, which shows it what others have already
signed, whether its clock agrees with theirs, and which root holders are online. It then collects
their signatures. A failed attempt leaves no request behind, and is repeated with backoff.

Except for a sole root holder's own records, a node also waits until another organisation's node
confirms its clock. A late renewal works the same way, even if every record has expired. Nodes then
ask at the addresses that they last knew (up to 32, plus their seeds and cached peers), about once a
minute.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from typing import Final

import trio

from hive.errors import HiveError, StateError
from hive.federation.file import newest, orgs_of, what_rests_under
from hive.federation.requests import RENEW, ROOT, Request, Tally, Vote
from hive.federation.unattended import due_orgs, holders_of, is_root_due, root_quorum
from hive.node import clocks
from hive.node.clocks import now_ms
from hive.node.facades.all import Facades
from hive.node.issuer.own_machines import personal_namespace
from hive.node.orgs.exchange import RequestExchange
from hive.node.orgs.messages import RENEWAL_BATCH_MAX, RenewalAnswer, RenewalQuery
from hive.node.orgs.root_signer import RootSigner
from hive.node.reporting.logs import Log
from hive.protocol.limits.backoff import Delays, Retry
from hive.protocol.limits.bounded import BoundedMap
from hive.trust.identity.standbys import marked_nodes
from hive.trust.verification.chain import Chain
from hive.wire.clock import SECOND_US

CHECK_INTERVAL_S: Final = 3
DELAYS: Final = Delays(2 * SECOND_US, 55 * SECOND_US)
ASKED_COUNT: Final = 4
ASKED_BY_HOLDER_COUNT: Final = 16
ADDRESS_COUNT_MAX: Final = 256
CLOCK_CONFIRMED_MS: Final = 300_000
"""How long another organisation's signed time confirms this node's clock."""


class MembershipRenewal:
    """Sends and answers `RenewalQuery`."""

    def __init__(
        self, facades: Facades, exchange: RequestExchange, signer: RootSigner, log: Log
    ) -> None:
        self._facades, self._trust, self._exchange = facades, facades.trust, exchange
        self._ledger, self._founded = exchange.ledger, exchange.ledger.founded
        self.signer, self._log = signer, log
        self._retry = Retry(DELAYS)
        self._org_at: BoundedMap[str, bytes] = BoundedMap(ADDRESS_COUNT_MAX)
        self._holders: dict[str, str] = {}
        """The last address at which each other root holder's key was online."""
        self._heard_ms = 0
        self.failure = ""
        """Why the last attempt renewed nothing, for `hive doctor`."""

    async def run(self) -> None:
        """Runs until the organisation departs. The jitter keeps root holders from colliding."""
        watch = clocks.Watch()
        while not self._facades.departure.own:
            await trio.sleep(CHECK_INTERVAL_S + clocks.entropy(1)[0] / 256)
            if watch.has_jumped():
                self._retry.reset()
            if not self._retry.is_due(clocks.read().monotonic_us):
                continue
            self._retry.attempted(clocks.read().monotonic_us)
            try:
                await self._check()
                self.failure = ""
            except (HiveError, OSError) as error:
                if str(error) != self.failure:
                    self._log.write("warning", "membership_not_renewed", reason=str(error))
                self.failure = str(error)

    def retry_soon(self) -> None:
        """Ends the backoff. Call it when a member has new addresses."""
        self._retry.reset()

    async def _check(self) -> None:
        addresses, own = self._exchange.addresses, self._trust.chain_of(self._facades.own.record)
        if own is None:
            return
        is_holder = own.org_name in holders_of(self._founded.root.record)
        has_partners = self._trust.org_count > 1 or not is_holder
        await addresses.save()
        if is_holder and (self._is_root_due() or self._due()) and self._signs_for_holder():
            await self._renew(own)
        elif has_partners and not (own.is_valid_at(now_ms()) and addresses.live()):
            await self._ask_all(addresses.next(ASKED_COUNT))
        else:
            self._retry.reset()

    # Collecting signatures. `SoloRenewal` renews a sole root holder's root and own record.

    @property
    def _is_shared(self) -> bool:
        return len(self._founded.root.record.keys) > 1

    def _is_root_due(self) -> bool:
        return self._is_shared and is_root_due(self._founded.root.record, now_ms())

    def _signs_for_holder(self) -> bool:
        """A person's machines all have the root key, but do not know each other's promises.

        While a shared root is due, only the first by identity with a valid record signs.
        """
        own = self._facades.own
        machines = marked_nodes(self._trust, own.org) if self._is_root_due() else ()
        return bool(self.signer.holder()) and not any(
            chain.identity < own.inception and chain.is_valid_within_org_at(now_ms())
            for chain in machines
            if personal_namespace(chain.capabilities)
        )

    def _due(self) -> dict[bytes, str]:
        """The names of the next organisations to renew, by identity."""
        due = due_orgs(self._founded, now_ms())
        due = [x for x in due if self._is_shared or x.inception != self._facades.own.org]
        return {each.inception: each.name for each in due[:RENEWAL_BATCH_MAX]}

    @property
    def _is_clock_confirmed(self) -> bool:
        return abs(now_ms() - self._heard_ms) <= CLOCK_CONFIRMED_MS

    async def _renew(self, own: Chain) -> None:
        batch, others = self._due(), self._exchange.addresses.next(ASKED_BY_HOLDER_COUNT)
        answers = await self._ask_all([*self._holders.values(), *others], tuple(batch))
        answers |= await self._ask_all(await self._hidden_holders(own, answers), tuple(batch))
        online = {name: at for name, at in self._holders.items() if at in answers}
        if not (self._is_clock_confirmed or self._has_valid_contact()):
            raise StateError("no node of another organisation has confirmed the time")
        failures: list[HiveError] = []
        if self._is_root_due():
            try:
                await self._renew_root(own, online)
            except HiveError as error:
                failures.append(error)
        for org, name in batch.items():
            try:
                if org in self._due():
                    needed = self._founded.root.record.threshold
                    await self._complete(self._ledger.draft(RENEW, name), own, online, needed, org)
            except HiveError as error:
                failures.append(error)
        if renewed := tuple(org for org in batch if org not in self._due()):
            await self._ask_all(list(answers), renewed)  # gossip misses expired organisations
        if failures:
            raise failures[0]

    async def _hidden_holders(self, own: Chain, answered: Collection[str]) -> list[str]:
        """Routes to the nodes of the root holders whose keys were not found at any address."""
        holders = holders_of(self._founded.root.record)
        missing = {name for name in holders if self._holders.get(name) not in answered}
        orgs = {org.record.inception for org in self._founded.orgs if org.record.name in missing}
        orgs.discard(own.org)
        if not orgs:
            return []
        found = [
            self._exchange.route_to(contact)
            for contact in self._facades.network.contacts()
            if contact.chain.org in orgs and contact.record and not contact.is_dead
            if not contact.is_at_signed_address
        ]
        relayed = await self._exchange.relayed_routes(orgs, with_unlinked=True)
        found += [route for routes in relayed.values() for route in routes]
        return found[:ASKED_BY_HOLDER_COUNT]

    def _has_valid_contact(self) -> bool:
        """Whether another organisation's node has a current record. It lasts only a day."""
        network = self._facades.network
        others = (each.chain for each in network.contacts() if not network.is_of_own_org(each))
        return any(each.is_valid_at(now_ms()) for each in others)

    async def _renew_root(self, own: Chain, online: Mapping[str, str]) -> None:
        root = self._founded.root.record
        needed, draft = root_quorum(root), self._ledger.draft(ROOT, ROOT)
        request = replace(draft, holders=holders_of(root), threshold=root.threshold)
        async with self.signer.collecting(own):
            votes = await self._votes(request, own, online, needed)
            consents = tuple(each for vote in votes for each in vote.consents)
            await self._complete(replace(request, consents=consents), own, online, needed)
        await self._ask_all(list(online.values()))

    async def _complete(
        self, request: Request, own: Chain, online: Mapping[str, str], needed: int, *orgs: bytes
    ) -> None:
        votes = await self._votes(request, own, online, needed, *orgs)
        signed = replace(request, signatures=tuple(x for vote in votes for x in vote.signatures))
        await self._ledger.enact(Tally(signed, self._founded, own.org_name, now_ms()))
        self._log.write("info", "membership_renewed", kind=request.kind, name=request.name)
        self._retry.reset()

    async def _votes(
        self, request: Request, own: Chain, online: Mapping[str, str], needed: int, *orgs: bytes
    ) -> list[Vote]:
        """Valid votes of at least `needed` root holders. This node's is made last."""
        asked = online if 1 < needed <= len(online) + 1 else {}
        answers = await self._ask_all(list(asked.values()), orgs, request)
        votes, problems = [], []
        for name in holders_of(self._founded.root.record):
            if answer := answers.get(online.get(name, "")):
                try:
                    votes.append(self._verified(answer, request, name))
                except HiveError as error:
                    problems.append(f"{name}: {error}")
            elif name != own.org_name and (asked or name not in online):
                problems.append(f"no node with the root key of {name} answers")
        if len(votes) + 1 < needed:
            raise StateError(f"{needed} root holders must sign, but {'; '.join(problems)}")
        return [*votes, await self.signer.vote(request, own)]

    def _verified(self, answer: RenewalAnswer, request: Request, holder: str) -> Vote:
        if not answer.vote:
            raise StateError(answer.refusal if answer.refusal.isprintable() else "it refused")
        vote = Vote.from_body_untrusted(answer.vote)
        Tally(request, self._founded, holder, now_ms()).require_from(holder, vote)
        return vote

    # Exchanging records.

    def _records(self, *orgs: bytes) -> tuple[bytes, ...]:
        """Every root, and the newest records of these organisations."""
        trust, at_ms = self._trust, now_ms()
        wanted = [x.id for x in newest(orgs_of(trust), at_ms) if x.record.inception in orgs]
        return what_rests_under(trust, wanted)

    async def _ask_all(
        self, addresses: Sequence[str], orgs: tuple[bytes, ...] = (), request: Request | None = None
    ) -> dict[str, RenewalAnswer]:
        answers: dict[str, RenewalAnswer] = {}

        async def ask(address: str) -> None:
            try:
                answers[address] = await self._ask(address, orgs, request)
            except HiveError as error:
                self._log.write("debug", "membership_unanswered", reason=str(error))

        async with trio.open_nursery() as nursery:
            for address in dict.fromkeys(addresses):
                nursery.start_soon(ask, address)
        return answers

    async def _ask(
        self, address: str, orgs: tuple[bytes, ...], request: Request | None
    ) -> RenewalAnswer:
        records = self._records(self._org_at.get(address) or b"", *orgs)
        query = RenewalQuery(records, orgs, request.to_body() if request else b"")
        promise_count = self.signer.promise_count
        sender, answer = await self._exchange.ask_renewal(address, query)
        self._org_at.put(address, sender.org)
        await self._heard(sender, answer.records)
        if not answer.is_collecting:
            await self.signer.release(sender, promise_count)
        is_holder = sender.org_name in holders_of(self._founded.root.record)
        if answer.has_root_key and is_holder and sender.org != self._facades.own.org:
            self._holders[sender.org_name] = address
        return answer

    async def _heard(self, sender: Chain, untrusted: Sequence[bytes]) -> None:
        await self._exchange.admit(untrusted)
        if sender.org != self._facades.own.org:
            if not self._is_clock_confirmed:
                self._retry.reset()
            self._heard_ms = now_ms()

    async def answer(self, query: RenewalQuery, sender: Chain) -> RenewalAnswer:
        """Answers a node that is not revoked. Its records may have expired."""
        await self._heard(sender, query.records)
        vote, refusal = b"", ""
        if query.request:
            try:
                request = Request.from_body_untrusted(query.request)
                if self.signer.holder() and not self._signs_for_holder():
                    raise StateError("another machine signs for this root holder")
                vote = (await self.signer.vote(request, sender)).to_body()
            except HiveError as error:
                refusal = str(error)[:128]
        records, signer = self._records(sender.org, *query.orgs), self.signer
        return RenewalAnswer(
            records, self._signs_for_holder(), bool(signer.collector), vote, refusal
        )
