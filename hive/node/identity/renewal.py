"""Renews a node's records at half their lifetime, or late if they have expired.

A node with the issuer key renews locally; others ask their organisation's nodes.

If one keyring holds the only root, organisation and issuer keys, as on a laptop, those records are
renewed too. Each new root reveals the key that the previous one committed to. Two keys alternate,
so a key backup stays usable, and the switch is completed later if a crash interrupts it.

A renewed root depends only on the previous root, not on the time of signing. A node that was
reverted to before a renewal therefore signs the same root again. A different one could displace
the first, and void everything that was written under it.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from typing import Any, Final, TypeVar, cast

from hive.custody.file import FileKeyring
from hive.custody.keyfile import Material
from hive.custody.signer import MissingKey, Signer
from hive.errors import CustodyUnavailable
from hive.federation.file import current_issuers, issuers_of, newest, orgs_of
from hive.federation.renewal import ending
from hive.federation.rights import lacks_gains, with_gains
from hive.federation.rotation import follow_rotations
from hive.node import clocks
from hive.node.concurrency.waiting import delays_s
from hive.node.home import AGENT_PREFIX, ISSUER, ORG, ROOT
from hive.node.identity.records import (
    agent_renewal,
    agent_search,
    has_stale_datagram_key,
    is_due,
    node_renewal,
)
from hive.node.issuer.messages import RenewalLetter
from hive.node.issuer.schedule import due_renewal, verified_schedule
from hive.node.issuer.standby import require_own_issuer_key
from hive.node.trust import signing
from hive.node.trust.signers import Signers
from hive.protocol.core import Core
from hive.protocol.ports import PutMeta
from hive.trust.crypto.keys import SEED_BYTES, PublicKey
from hive.trust.envelope import Signed, sign_record
from hive.trust.identity.issuing import renew_issuer
from hive.trust.identity.rotation import renew_org
from hive.trust.records import (
    DAY_MS,
    ISSUER_LIFE_MS,
    ORG_LIFE_MS,
    ROOT_LIFE_MS,
    AgentRecord,
    IssuerRecord,
    NodeRecord,
    OrgRecord,
    RootKey,
    RootRecord,
)
from hive.trust.roots import next_root
from hive.trust.verification.chain import Chain
from hive.trust.verification.checks import has_begun
from hive.wire.ids import Inception, RecordId
from hive.wire.schema import Record

RIVAL_COUNT_MAX: Final = 4_096
"""How many start times `_rival_of` tries. Each earlier replacement of the same root doubles the
expected number of tries."""
START_COUNT: Final = 1_024
"""How many start times `_scheduled` compares."""
MISSED_COUNT_MAX: Final = 8
"""The most missed renewals that are made up. A clock that is decades ahead would otherwise use up
the federation's limit on roots."""

T = TypeVar("T", OrgRecord, IssuerRecord)


class SoloRenewal:
    """Renews the root, organisation and issuer records if one keyring holds all their keys."""

    def __init__(self, core: Core, keyring: FileKeyring) -> None:
        self._core = core
        self._keyring = keyring

    def renewed(self, now_ms: int) -> list[bytes]:
        """Signs the records that are due, parents first. The caller must admit them."""
        root = self._core.trust.root
        if root is None:
            return []
        orgs = [
            org
            for org in newest(orgs_of(self._core.trust), now_ms)
            if org.record.inception == self._core.own.org
        ]
        is_ahead = not has_begun(root.record, now_ms)
        went_back_ms = -self._core.clock.jump_us(clocks.read()) // 1_000
        affects_others = self._core.trust.org_count > 1 and is_ahead and self._is_ours(root.record)
        if affects_others and has_begun(root.record, now_ms + went_back_ms):
            return []  # the clock is behind; replacing the root would void the partners' records
        is_ahead = is_ahead and any(has_begun(org.record, now_ms) for org in orgs)
        roots = self._root(root, now_ms, is_ahead=is_ahead)
        made: list[Signed[OrgRecord]] = []
        for org in orgs:
            made += self._org(roots[-1] if roots else root, org, now_ms)
        issuers: list[Signed[IssuerRecord]] = []
        for org in (made or orgs)[-1:]:
            issuers += self._issuer(org, now_ms)
        return [
            *(signed.to_bytes() for signed in roots),
            *(signed.to_bytes() for signed in made),
            *(signed.to_bytes() for signed in issuers),
        ]

    # Root.

    def _root(
        self, root: Signed[RootRecord], now_ms: int, *, is_ahead: bool
    ) -> list[Signed[RootRecord]]:
        """The next roots, if this keyring alone can sign them and the current one is due.

        A root is due at half its life, or at once if a clock error dated it in the future.
        """
        if not self._is_ours(root.record):
            return []
        own, revealed = root.record.keys[0], self._keyring.next_signer(ROOT)
        if own.key == revealed.public:
            self._stage_present()
            self._keyring.promote(ROOT)
            revealed = self._keyring.next_signer(ROOT)
        if revealed.public.digest not in root.record.next_digests:
            return []  # the next key is lost; records below the root are renewed until it expires
        if not is_ahead and not _is_due(root.record, root.record.not_after_ms, now_ms):
            return []
        rival = self._rival_of(root, now_ms) if is_ahead else None
        if rival is not None:
            return [rival]
        following, held = self._stage_present(), (self._keyring.signer(ROOT), revealed)
        if is_ahead or following != own.key or not self._may_schedule(root, now_ms):
            return [sign_record(_successor(root, revealed.public, following, now_ms), *held)]
        roots, key = [], revealed.public
        while _is_due(root.record, root.record.not_after_ms, now_ms):
            root = sign_record(_scheduled(root, key, following), *held)
            roots.append(root)
            key, following = following, key
        return roots

    def _may_schedule(self, root: Signed[RootRecord], now_ms: int) -> bool:
        """Whether the successor can start when `root` became due.

        That would void the organisation records that `root` has signed since then.
        """
        due_ms = _half_life_ms(root.record, root.record.not_after_ms)
        return now_ms - due_ms < MISSED_COUNT_MAX * ROOT_LIFE_MS // 2 and not any(
            org.record.root_record == root.id and org.record.not_before_ms > due_ms - START_COUNT
            for org in orgs_of(self._core.trust)
        )

    def _rival_of(self, root: Signed[RootRecord], now_ms: int) -> Signed[RootRecord] | None:
        """Replaces a root record that a wrong clock dated in the future with one dated now.

        Of two roots with the same number, peers keep the one with the smaller id. So this varies
        the date by milliseconds until the id is smaller. Returns None if that fails.
        """
        before = self._core.trust.signed(RecordId(root.record.previous))
        while before is not None and not has_begun(before.record, now_ms):
            root = cast("Signed[RootRecord]", before)
            before = self._core.trust.signed(RecordId(root.record.previous))
        held = (self._keyring.signer(ROOT), self._keyring.next_signer(ROOT))
        wanted = [root.record.keys[0].key, *(each.key for each in _keys_of(before))]
        if before is None or not all(key in [each.public for each in held] for key in wanted):
            return None
        for earlier_ms in range(RIVAL_COUNT_MAX):
            at_ms = now_ms - earlier_ms
            end_ms = at_ms + ROOT_LIFE_MS
            record = replace(root.record, not_before_ms=at_ms, not_after_ms=end_ms)
            if record.id_of(record.to_body()) < root.id:
                return sign_record(record, *held)
        return None

    def _stage_present(self) -> PublicKey:
        """Stages the current root key as the next key's successor, so that the two alternate."""
        return self._keyring.stage(ROOT, self._keyring.material(ROOT)[0])

    def _is_ours(self, root: RootRecord) -> bool:
        """Whether the root has one key and this keyring holds it."""
        if ROOT not in self._keyring.names() or len(root.keys) > 1 or root.next_threshold > 1:
            return False
        held = (self._keyring.signer(ROOT), self._keyring.next_signer(ROOT))
        return any(root.keys[0].key == each.public for each in held)

    # Organisation and issuer records.

    def _org(
        self, root: Signed[RootRecord], org: Signed[OrgRecord], now_ms: int
    ) -> list[Signed[OrgRecord]]:
        end_ms = min(now_ms + ORG_LIFE_MS, root.record.not_after_ms)
        if not self._is_ours(root.record) or not self._is_worthwhile(org, end_ms, now_ms):
            return []
        held = (self._keyring.signer(ROOT), self._keyring.next_signer(ROOT))
        signer = next(each for each in held if each.public == root.record.keys[0].key)
        return [sign_record(renew_org(root, org, not_before_ms=now_ms), signer)]

    def _issuer(self, org: Signed[OrgRecord], now_ms: int) -> list[Signed[IssuerRecord]]:
        names = self._keyring.names()
        if ISSUER not in names or ORG not in names or org.record.threshold > 1:
            return []
        own, signer = self._keyring.signer(ISSUER).public, self._keyring.signer(ORG)
        end_ms = min(now_ms + ISSUER_LIFE_MS, org.record.not_after_ms)
        known = orgs_of(self._core.trust)
        return [
            renew_issuer(org, (signer,), with_gains(each, org.record, known), not_before_ms=now_ms)
            for each in newest(issuers_of(self._core.trust), now_ms)
            if each.record.key == own
            and signer.public in org.record.keys
            and (self._is_worthwhile(each, end_ms, now_ms) or lacks_gains(each, org.record, known))
        ]

    def _is_worthwhile(self, signed: Signed[T], end_ms: int, now_ms: int) -> bool:
        """Whether the record's chain is due, and renewing it would extend its life."""
        record = signed.record
        if isinstance(record, IssuerRecord) and _is_due(record, record.not_after_ms, now_ms):
            return True  # private namespaces need it even after the organisation's record expires
        chain = self._core.trust.chain_of(signed.id)
        if chain and chain.is_under_void_record:
            return True
        ends_ms = chain.not_after_ms if chain else now_ms
        return end_ms > ends_ms and _is_due(signed.record, ends_ms, now_ms)


def _keys_of(root: Signed[Record] | None) -> tuple[RootKey, ...]:
    return root.record.keys if root is not None and isinstance(root.record, RootRecord) else ()


def _successor(
    root: Signed[RootRecord], key: PublicKey, following: PublicKey, start_ms: int
) -> RootRecord:
    """The next root, which reveals `key` and commits to `following`."""
    return next_root(
        root,
        keys=(RootKey(root.record.keys[0].holder, key),),
        threshold=1,
        next_digests=(following.digest,),
        next_threshold=1,
        not_before_ms=start_ms,
    )


def _scheduled(root: Signed[RootRecord], key: PublicKey, following: PublicKey) -> RootRecord:
    """The successor that starts when `root` becomes due.

    Of the start times in the second before, this takes the one that gives the largest id. So it
    loses to a rival that the node has forgotten, such as a rotation by the operator.
    """
    due_ms = _half_life_ms(root.record, root.record.not_after_ms)
    candidates = (_successor(root, key, following, due_ms - ms) for ms in range(START_COUNT))
    return max(candidates, key=lambda each: each.id_of(each.to_body()))


def _half_life_ms(record: RootRecord | OrgRecord | IssuerRecord, ends_ms: int) -> int:
    return (record.not_before_ms + ends_ms) // 2


def _is_due(record: RootRecord | OrgRecord | IssuerRecord, ends_ms: int, now_ms: int) -> bool:
    return now_ms >= _half_life_ms(record, ends_ms)


CHECK_INTERVAL_S: Final = 60
RENEWAL_RETRIES: Final = delays_s(2, CHECK_INTERVAL_S)
"""Between the attempts of a node whose own record has expired."""


class RecordRenewal:
    """Finds this node's records that are due and requests their renewal."""

    def __init__(self, core: Core, signers: Signers, keyring: FileKeyring) -> None:
        self._core = core
        self._signers = signers
        self._keyring = keyring
        self._solo_renewal = SoloRenewal(core, keyring)
        self._warned_on = 0

    def check_issuer_key(self, material: Material) -> PublicKey:
        """Raises `NotPermitted` unless this is the current key of this node's issuer."""
        return require_own_issuer_key(self._core, material)

    def check_issuer_schedule(self, envelopes: Sequence[bytes]) -> PutMeta:
        """Verifies post-dated issuer records, and returns the write that stores them."""
        return verified_schedule(self._core, envelopes)

    async def due_letters(self, *, is_leaf_missing: bool = False) -> list[RenewalLetter]:
        """Renewal requests for the records that are due, this node's first.

        The node's record is also due if its TLS certificate is missing.
        """
        now_ms = clocks.read().wall_us // 1_000
        letters = []
        own = self._core.trust.signed(self._core.own.record)
        if (
            own is not None
            and isinstance(own.record, NodeRecord)
            and (
                is_leaf_missing
                or is_due(own.record, now_ms)
                or has_stale_datagram_key(self._keyring, own.record)
                or self.has_renewed_parent(own)
            )
        ):
            letters.append(node_renewal(self._keyring, own.id))
        for name, signed in self.agents().items():
            if is_due(signed.record, now_ms) or self.has_renewed_parent(signed):
                letters += await self._signed(name, partial(agent_renewal, record=signed.id))
        return letters

    async def searches(self) -> list[RenewalLetter]:
        """Requests for the records of agents whose keys were copied here without them."""
        known = self.agents()
        absent = [name for name in self._signers.publics(AGENT_PREFIX) if name not in known]
        return [letter for name in absent for letter in await self._signed(name, agent_search)]

    async def _signed(
        self, name: str, make: Callable[[Signer], RenewalLetter]
    ) -> list[RenewalLetter]:
        """An agent's request, or none if its key is unavailable; the next pass retries."""
        try:
            return [await signing.in_thread(make, self._signers.named(AGENT_PREFIX + name))]
        except CustodyUnavailable, MissingKey:
            return []

    def has_renewed_parent(self, signed: Signed[Any]) -> bool:
        """True if a parent record expires before this one, and that parent has been renewed.

        The same holds if it is under a void record, and its parent no longer is.
        """
        chain = self._core.trust.chain_of(signed.id)
        if chain and chain.is_under_void_record and self._has_parent_left_void_record(chain):
            return True
        if chain is None or chain.not_after_ms >= signed.record.not_after_ms:
            return False
        issuers = self._core.trust.records_of(IssuerRecord)
        chains = [self._core.trust.chain_of(issuer.id) for issuer in issuers]
        ends_ms = [each.not_after_ms for each in chains if each and each.issuer == chain.issuer]
        parent = self._core.trust.signed(chain.record_ids[-2])
        if parent is not None and isinstance(parent.record, NodeRecord):
            newest = self._core.trust.node_chain(Inception(parent.record.inception))
            ends_ms = [newest.not_after_ms] if newest else []
        return max(ends_ms, default=0) > chain.not_after_ms

    def _has_parent_left_void_record(self, chain: Chain) -> bool:
        trust, parent = self._core.trust, chain.subjects[-2]
        if parent.kind == NodeRecord.LABEL:
            current = trust.node_chain(Inception(parent.inception))
        else:
            issuers = (x for x in current_issuers(trust) if x.record.inception == chain.issuer)
            current = next((trust.chain_of(each.id) for each in issuers), None)
        return current is not None and not current.is_under_void_record

    def agents(self) -> dict[str, Signed[AgentRecord]]:
        """The newest record of every agent with a key file. `Agents` knows the others."""
        found = ((name, self.agent(name)) for name in self._signers.publics(AGENT_PREFIX))
        return {name: signed for name, signed in found if signed}

    def agent(self, name: str) -> Signed[AgentRecord] | None:
        """The newest record of the agent with this name, if it has a key file."""
        key = self._signers.public(AGENT_PREFIX + name)
        return self._newest_agent(key) if key else None

    def _newest_agent(self, key: PublicKey) -> Signed[AgentRecord] | None:
        now_ms = clocks.read().wall_us // 1_000
        self._core.trust.load_key(key, now_ms)
        found = [
            (self._core.trust.precedence(signed, now_ms), order, signed)
            for order, signed in enumerate(self._core.trust.bearers_of(key))
            if isinstance(signed.record, AgentRecord)
        ]
        return cast("Signed[AgentRecord]", max(found)[2]) if found else None

    def finish_rotations(self) -> None:
        """Completes agent rotations that were granted just before the node stopped.

        A rotation with an external key is completed by repeating the command.
        """
        held = self._keyring.names()
        for name in self._signers.publics(AGENT_PREFIX):
            key_name = AGENT_PREFIX + name
            if key_name not in held:
                continue
            upcoming = self._newest_agent(self._keyring.next_signer(key_name).public)
            if upcoming is None or not (record := upcoming.record).generation:
                continue
            if not self._keyring.advance(key_name, [record.key], [record.next_key_digest]):
                self._keyring.stage(key_name, clocks.entropy(SEED_BYTES))
                self._keyring.promote(key_name)
        self._signers.refresh()

    def follow_rotations(self) -> None:
        """Switches to the root, organisation and issuer keys that admitted records name."""
        if follow_rotations(self._keyring, self._core.trust):
            self._signers.refresh()

    def has_unissued_rights(self) -> bool:
        """Whether the organisation was granted rights that this node's issuer does not have yet."""
        trust, now_ms = self._core.trust, signing.record_time_ms()
        own, known = trust.chain_of(self._core.own.record), orgs_of(trust)
        return own is not None and any(
            lacks_gains(issuer, org.record, known)
            for org in newest(known, now_ms)
            if org.record.inception == own.org
            for issuer in newest(issuers_of(trust), now_ms)
            if issuer.record.inception == own.issuer
        )

    def renew_parent_records(self) -> list[bytes]:
        """New root, org and issuer records that are due: signed by this keyring, or in advance."""
        now_ms = signing.record_time_ms()
        return self._solo_renewal.renewed(now_ms) or due_renewal(self._core, now_ms)

    def warnings(self) -> list[tuple[str, int]]:
        """Once a day, the kind and remaining days of each record that needs manual renewal."""
        now_ms = clocks.read().wall_us // 1_000
        if now_ms // DAY_MS == self._warned_on:
            return []
        self._warned_on = now_ms // DAY_MS
        found = ending(self._core.trust, self._core.own.record, now_ms)
        return [(record.LABEL, (end_ms - now_ms) // DAY_MS) for record, end_ms in found]
