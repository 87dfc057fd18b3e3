"""The trust state: every admitted record, and what follows from them.

Pure, deterministic and bounded. Roots and revocations stay for ever, and organisations and issuers
until they are collected. Nodes, agents and sessions are limited per organisation, so that a hostile
one crowds out only itself. The oldest expired go first, and can be fetched again by their id.

A peer's state is backed by its store (`Backing`). It then pins only nodes and the agents whose
keys it holds. Other agents pass through a cache, so their number is not limited by memory.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from itertools import takewhile
from typing import ClassVar, NamedTuple, cast

from hive.errors import ConfigError, MalformedFrame
from hive.lazy_dataclass import dataclass
from hive.trust import links
from hive.trust.crypto.keys import PublicKey, is_sound, verify
from hive.trust.envelope import Signed, parse_untrusted
from hive.trust.ownership import OrgHistory
from hive.trust.records import (
    DAY_MS,
    NODE_LIFE_MS,
    TRUST_RECORDS,
    AgentRecord,
    FreshnessRecord,
    IssuerRecord,
    NodeRecord,
    OrgRecord,
    RevocationRecord,
    RootRecord,
    SealEntry,
    SessionRecord,
    kind_of,
)
from hive.trust.revocation import ROTATED, RevocationIndex, Subject
from hive.trust.roles import FRESHNESS_SIGNER, issuer_assertions
from hive.trust.roots import RootHistory
from hive.trust.seals.paged_seals import SealPage, SealPages
from hive.trust.verdicts import (
    GOOD,
    Admitted,
    Reason,
    Sealed,
    Standing,
    TrustRefusal,
    Unknown,
    Verdict,
)
from hive.trust.verification.archive import RecordArchive, parse_stored
from hive.trust.verification.chain import STEPS, Chain, Step, judge, walk
from hive.trust.verification.checks import Rank, begins_ms, precedence
from hive.trust.verification.org_records import Allowance, Shelf
from hive.trust.verification.void_records import VoidRecords
from hive.wire import merkle
from hive.wire.clock import HLC_AHEAD_MS_MAX
from hive.wire.codec import encode
from hive.wire.ids import Digest, FederationId, Inception, RecordId, digest
from hive.wire.schema import Record

_LEAVES = (NodeRecord, AgentRecord, SessionRecord)

PERIOD_MS = 30 * DAY_MS
"""An organisation's quota of permanent records grows once in each period."""

_ONLINE = (IssuerRecord, NodeRecord)
"""Signers with online keys. They may use half of the org's revocation quota, in case of theft."""


@dataclass(frozen=True, slots=True, kw_only=True)
class TrustConfig:
    """Bounds of a `TrustState`; every one is a count."""

    root_count_max: int = 64
    """Root versions. It bounds the memory that the root's holders can consume. 8 to 1,000."""

    org_count_max: int = 65_536
    """Org records, renewals included; an org needs about five a year, so a thousand of them fill it
    in 13 years. Each bears m signatures of the root. 16 to 10^6."""

    issuer_count_max: int = 256
    """Initial limit on an org's issuer records. It grows by a 16th each `PERIOD_MS`, in which an
    issuer uses 2. 16 to 10^4."""

    leaf_count_max: int = 20_000
    """Node, agent and session records of one org held at once, about 1 kB each. 100 to 10^6."""

    leaf_cache_count: int = 4_096
    """How many of those leaves may be evictable: remote agents and old records. 1,024 to 16,384."""

    revocation_count_max: int = 10_000
    """Revocations of one org per period, about 1 kB each without seal. 100 to 10^6."""

    seal_entry_count_max: int = 200_000
    """Entries of one org's version 1 seals, about 250 B of memory each. Further seals are paged.
    4,096 to 10^7."""

    paged_entry_count_max: int = 4_000_000
    """Entries of one org's paged seals at first, 72 B of disk each; a quarter more each period."""

    chain_cache_count: int = 20_000
    """Cached chains; a miss costs about 10 µs. 100 to 10^6."""

    key_cache_count: int = 65_536
    """Cached checks of public keys, and as many of signatures, about 150 B each. A miss costs
    60 µs. It exceeds the agents of a large node, whose records are evicted. 100 to 10^6."""

    def __post_init__(self) -> None:
        for name in self.__slots__:
            if getattr(self, name) < 1:
                raise ConfigError(f"{name} must be at least 1", hint=f"raise {name}")

    @classmethod
    def for_internet(cls) -> TrustConfig:
        """The defaults for a production node."""
        return cls()

    @classmethod
    def for_simulation(cls) -> TrustConfig:
        """Many states in one process: small caches."""
        return cls(chain_cache_count=2_048, key_cache_count=2_048)


class Backing(NamedTuple):
    """Lets a `TrustState` evict leaves, and reload them from a store."""

    records: RecordArchive
    holds: Callable[[Digest], bool] = lambda key: False
    """Whether this node has a key. The records of such keys stay in memory."""
    on_drop: Callable[[bytes, Signed[Record]], None] = lambda org, signed: None
    """Called with each leaf that leaves memory."""


class TrustState:
    """What one peer knows about who may do what; see the module."""

    STEPS: ClassVar[Sequence[Step]] = STEPS

    def __init__(
        self,
        federation: FederationId,
        config: TrustConfig,
        archive: Callable[[RecordId], bytes | None] = lambda _: None,
        *,
        own_org: bytes | None = None,
        backing: Backing | None = None,
    ) -> None:
        """`archive` reads a stored record by id, including one evicted from memory."""
        self._federation = federation
        self._archive = archive
        self._config = config
        self._records: dict[bytes, Signed[Record]] = {}
        self._of_kind: dict[type[Record], dict[bytes, Signed[Record]]] = {}
        self._roots = RootHistory()
        self._void = VoidRecords(self._roots.reign_ends_ms)
        self._unstored_pages: dict[RecordId, Signed[Record]] = {}
        """Admitted pages of seals that `archive` did not have when it was last asked."""
        self.seal_pages = SealPages(
            lambda revocation: self.stored.seal_pages(revocation) if self.stored else (),
            self._read_page,
        )
        self._revocations = RevocationIndex(self.seal_pages)
        self._revocation_root: tuple[int, Digest] = (0, merkle.EMPTY_ROOT)
        self._shelves: dict[bytes, Shelf] = {}
        self._org_of_node: dict[bytes, bytes] = {}
        self._freshness: dict[bytes, Signed[FreshnessRecord]] = {}
        self._chains: OrderedDict[bytes, Chain] = OrderedDict()
        self._sound_keys: dict[PublicKey, bool] = {}
        self._valid_signatures: set[Digest] = set()
        self._org_record_count = 0
        self._orgs: dict[bytes, None] = {}
        self.org_history = OrgHistory()
        self.own_org = own_org
        """This node's organisation. Its issuers state freshness without being named by the root,
        and its chains outlive its organisation record (P19)."""
        self._appointed: tuple[bytes, ...] = ()
        self._version = 0
        self._now_ms = 0
        """The clock at the last admission, which freshness statements keep recent."""
        self._named: dict[str, dict[RecordId, None]] = {}
        self.stored: RecordArchive | None = backing.records if backing else None
        self._backing = backing

    @property
    def federation(self) -> FederationId:
        """The id of R(0)."""
        return self._federation

    @property
    def version(self) -> int:
        """A cache version, which increases with every root, org, issuer or revocation."""
        return self._version

    @property
    def revocation_index(self) -> int:
        """How many revocations are known; only grows."""
        return self._revocations.count

    @property
    def root(self) -> Signed[RootRecord] | None:
        """The root in force; None before R(0) was admitted."""
        return self._roots.newest

    def appoint_issuers(self, issuers: tuple[bytes, ...]) -> None:
        """Replaces the root's freshness issuers with those of a verified charter, if any."""
        if issuers != self._appointed:
            self._appointed = issuers
            self._version += 1

    @property
    def freshness_issuers(self) -> tuple[bytes, ...]:
        """The issuers whose freshness statements count."""
        root = self._roots.newest
        return self._appointed or (root.record.freshness_issuers if root else ())

    @property
    def freshness_threshold(self) -> int:
        """How many freshness issuers must have a recent statement."""
        root = self._roots.newest
        needed = root.record.freshness_threshold if root else 1
        return min(needed, len(self._appointed) or needed)

    @property
    def allows_member_signers(self) -> bool:
        """False once a charter names the signers, and where several signers must agree: a member
        could meet that threshold alone, by making more issuers."""
        return not self._appointed and self.freshness_threshold == 1

    def is_by_member_signer(self, statement: FreshnessRecord) -> bool:
        """Whether a statement counts through its organisation's role, and not through the root."""
        if statement.issuer in self.freshness_issuers or not self.allows_member_signers:
            return False
        return FRESHNESS_SIGNER in self.signer_assertions(statement)

    def signer_assertions(self, statement: FreshnessRecord) -> list[str]:
        """The assertions of a statement's issuer."""
        signer = self._records.get(statement.issuer_record)
        issuer = signer.record if signer else None
        return issuer_assertions(issuer) if isinstance(issuer, IssuerRecord) else []

    def reign_ends_ms(self, root: RecordId) -> int:
        """The start time of the root's successor; 0 if the root was never in force."""
        return self._roots.reign_ends_ms(root)

    def cover_of(self, void: OrgRecord) -> tuple[int, RecordId] | None:
        """Until when a valid record covers a void one, and that record's id."""
        return self._void.cover_of(void)

    def uncovered_records(self, org: bytes) -> list[OrgRecord]:
        """An organisation's void records that no valid one covers."""
        return self._void.uncovered(org)

    def dependencies_of(self, record: Record) -> tuple[RecordId, ...]:
        """What a verifier needs for a record: its signer, its predecessor and any cover."""
        is_void = isinstance(record, OrgRecord) and self._void.is_void(record)
        cover = self.cover_of(cast("OrgRecord", record)) if is_void else None
        return links.named_by(record) + (cover[1:] if cover else ())

    def signed(self, record_id: RecordId) -> Signed[Record] | None:
        """An admitted record by its id."""
        return self._records.get(record_id)

    def recalled(self, record_id: RecordId) -> Signed[Record] | None:
        """An admitted record, read from the store if it was evicted from memory.

        The id is empty for a local write whose receipt is still being signed. That skips the store.
        """
        kept = self._records.get(record_id) or self._unstored_pages.get(record_id)
        envelope = self._archive(record_id) if kept is None and record_id else None
        if envelope is None:
            return kept
        found = parse_stored(envelope)
        return found if found and found.id == record_id else None

    def is_sound(self, key: PublicKey) -> bool:
        """The cached result of `keys.is_sound`."""
        known = self._sound_keys.get(key)
        if known is None:
            if len(self._sound_keys) >= self._config.key_cache_count:
                self._sound_keys.clear()  # an `OrderedDict` for eviction would double the size
            known = self._sound_keys[key] = is_sound(key)
        return known

    def verifies(self, key: PublicKey, label: str, subject: Digest, signature: bytes) -> bool:
        """`keys.verify`. A state that is large enough to evict records remembers the valid
        signatures, because it checks a record again each time that it reloads it."""
        if len(self._records) < self._config.leaf_cache_count:
            return verify(key, label, subject, signature)
        checked = digest("signature", encode((*key.to_plain(), label, subject, signature)))
        if checked not in self._valid_signatures:
            if not verify(key, label, subject, signature):
                return False
            if len(self._valid_signatures) >= self._config.key_cache_count:
                self._valid_signatures.clear()
            self._valid_signatures.add(checked)
        return True

    @property
    def org_count(self) -> int:
        """How many organisations were ever admitted."""
        return len(self._orgs)

    @property
    def known_node_count(self) -> int:
        """How many nodes have a record in memory."""
        return len(self._org_of_node)

    def knows_org(self, org: bytes) -> bool:
        """Whether a record of the organisation was admitted."""
        return org in self._orgs

    def highest_node_quota(self, org: Inception) -> int:
        """The highest quota in the known records of an organisation."""
        records = (cast("OrgRecord", each.record) for each in self.records_of(OrgRecord))
        return max((each.node_quota for each in records if each.inception == org), default=0)

    def node_count(self, org: Inception, apart_from: NodeRecord, enough: int) -> int:
        """How many other nodes of the org are valid during the record's validity period."""
        shelf = self._shelves.get(org)
        return shelf.node_count(apart_from, enough) if shelf else 0

    @property
    def now_ms(self) -> int:
        """The time of the last admission. Records that begin later were dated by a wrong clock."""
        return self._now_ms

    def is_signer_revoked(self, record_id: RecordId) -> bool:
        """Whether the chain of a signing record is unknown or revoked."""
        chain = self.chain_of(record_id)
        return chain is None or self.is_revoked(chain)

    # Admission.

    def admit(self, untrusted: bytes, now_ms: int) -> Verdict:
        """Verifies one record of any label against what is known, and keeps it."""
        try:
            signed = parse_untrusted(untrusted)
        except MalformedFrame as error:
            return TrustRefusal(Reason.MALFORMED, str(error))
        return self.judge(signed, now_ms)

    def judge(self, signed: Signed[Record], now_ms: int) -> Verdict:
        """Like `admit`, for a record that is already parsed."""
        self._now_ms, verdict = now_ms, self._judge(signed, now_ms)
        if isinstance(verdict, Unknown) and [m for m in verdict.missing if self.load(m, now_ms)]:
            return self._judge(signed, now_ms)
        return verdict

    def load(self, record_id: RecordId, now_ms: int) -> Signed[Record] | None:
        """A record from memory, or else from the store, verified again with all it depends on."""
        self._now_ms = max(self._now_ms, now_ms)
        path, tried = [record_id], {record_id: None}
        while path and (signed := self.recalled(path[-1])):
            verdict = self._judge(signed, max(now_ms, begins_ms(signed.record)))
            if isinstance(verdict, Admitted):
                path.pop()
            elif isinstance(verdict, Unknown) and verdict.missing[0] not in tried:
                path.append(verdict.missing[0])
                tried[path[-1]] = None
            else:
                break
        return self._records.get(record_id)

    def _judge(self, signed: Signed[Record], now_ms: int) -> Verdict:
        if isinstance(signed.record, SealPage):
            return self._judge_page(signed, signed.record)
        replayed = self._replayed(signed)
        if replayed is not None:
            return replayed
        case = links.case_of(signed, now_ms, self)
        refusal = judge(case, self.STEPS)
        if refusal is not None and refusal.reason is Reason.SIGNER_UNKNOWN:
            return Unknown(links.missing_of(case))
        refusal = refusal or self._keep(case)
        return refusal or Admitted(signed)

    def _judge_page(self, signed: Signed[Record], record: SealPage) -> Verdict:
        revocation = RecordId(record.revocation)
        if revocation not in self._records:
            return Unknown((revocation,))
        is_expected = record.page.root == self.seal_pages.roots.get(revocation)
        if signed.signatures or not is_expected or not record.page.is_valid():
            return TrustRefusal(Reason.WRONG_SEAL, "the page is not under its revocation's root")
        if not self.is_known(signed):
            for id in list(takewhile(self._is_stored, self._unstored_pages)):
                del self._unstored_pages[id]
            self._unstored_pages[signed.id] = signed
            self.seal_pages.add(signed.id, record)
        return Admitted(signed)

    def _is_stored(self, page: RecordId) -> bool:
        return self._archive(page) == self._unstored_pages[page].to_bytes()

    def _read_page(self, id: RecordId) -> SealPage | None:
        signed = self.recalled(id)
        return signed.record if signed and isinstance(signed.record, SealPage) else None

    def is_known(self, signed: Signed[Record]) -> bool:
        """Whether admitting the record would add nothing."""
        if isinstance(signed.record, SealPage):
            return self.seal_pages.has(signed.record) and self.recalled(signed.id) is not None
        return signed.id in self._records

    def readmit(self, untrusted: bytes, now_ms: int) -> Verdict:
        """Verifies a record from this peer's own store again.

        It is accepted even if the clock has since moved back before its start time. Without it, the
        peer could not tell which deltas a revocation invalidates (P9).
        """
        try:
            signed = parse_untrusted(untrusted)
        except MalformedFrame as error:
            return TrustRefusal(Reason.MALFORMED, str(error))
        verdict = self.judge(signed, max(now_ms, begins_ms(signed.record)))
        self._now_ms = now_ms
        return verdict

    def _keep(self, case: links.Case) -> TrustRefusal | None:
        signed, record = case.signed, case.record
        match record:
            case RootRecord():
                refusal = self._keep_root(cast("Signed[RootRecord]", signed))
            case FreshnessRecord():
                self._freshness[record.issuer] = cast("Signed[FreshnessRecord]", signed)
                return None
            case OrgRecord():
                refusal = self._keep_org(record, signed.id)
            case _:
                refusal = self._keep_on_shelf(case)
        if refusal is not None:
            return refusal
        self._records[signed.id] = signed
        self._of_kind.setdefault(kind_of(record), {})[signed.id] = signed
        for name in _names_of(record):
            self._named.setdefault(name, {})[signed.id] = None
        if not isinstance(record, _LEAVES):
            self._version += 1
        return None

    def _keep_root(self, signed: Signed[RootRecord]) -> TrustRefusal | None:
        if self._roots.count >= self._config.root_count_max:
            return TrustRefusal(Reason.FULL, "root_count_max is reached")
        self._roots.add(signed)
        self._chains.clear()
        if self._void.root_added():
            self.org_history = OrgHistory()
            for org in self.records_of(OrgRecord):
                self.org_history.add(cast("OrgRecord", org.record), org.id)
        return None

    def _keep_org(self, record: OrgRecord, id: RecordId) -> TrustRefusal | None:
        if self._org_record_count >= self._config.org_count_max:
            return TrustRefusal(Reason.FULL, "org_count_max is reached")
        self._org_record_count += 1
        self._orgs[record.inception] = None
        self._void.add(record, id)
        if id not in self._void.ids:
            self.org_history.add(record, id)
        if record.generation or self._void.ids:
            self._chains.clear()
        return None

    def _replayed(self, signed: Signed[Record]) -> Verdict | None:
        """The verdict on a duplicate record or an outdated freshness statement, without verifying.

        Statements are ordered by index, because their dates can go back when a clock is corrected.
        """
        kept = self._records.get(signed.id)
        if kept is not None:
            return Admitted(kept)
        record = signed.record
        newest = self._freshness.get(record.issuer) if isinstance(record, FreshnessRecord) else None
        if newest is None or not isinstance(record, FreshnessRecord):
            return None
        if newest.id == signed.id:
            return Admitted(cast("Signed[Record]", newest))
        if record.index <= newest.record.index:
            return TrustRefusal(Reason.STALE, f"index {newest.record.index} is known")
        return None

    def _keep_on_shelf(self, case: links.Case) -> TrustRefusal | None:
        org = links.org_of(case.signed) or (links.org_of(case.signer) if case.signer else None)
        shelf = self._shelf(org or b"")
        if isinstance(case.record, _LEAVES):
            dropped = shelf.put_leaf(case.signed, case.now_ms, self._config.leaf_count_max)
            if dropped is None:
                return TrustRefusal(Reason.FULL, "leaf_count_max is reached for its org")
            if isinstance(case.record, NodeRecord):
                self._org_of_node[case.record.inception] = case.record.org
            if self.stored is not None:
                dropped += shelf.evict(self._config.leaf_cache_count, case.now_ms, self._is_pinned)
                shelf.cache(case.signed, case.now_ms, is_pinned=self._is_pinned(case.record))
            for record_id in dropped:
                self._report_drop(org or b"", self._records[record_id])
                self._forget(record_id, shelf)
            return None
        signer = case.signer.record if case.signer else None
        now_ms = max(case.now_ms, getattr(signer, "not_before_ms", 0))
        if refusal := shelf.take_bounded(case.record, *self._allowance(signer, now_ms)):
            return TrustRefusal(Reason.FULL, f"{refusal} is reached for its org")
        if isinstance(case.record, RevocationRecord) and case.signer is not None:
            revocation = cast("Signed[RevocationRecord]", case.signed)
            self._revocations.add(revocation, case.signer.record)
        return None

    def _allowance(self, signer: Record | None, now_ms: int) -> Allowance:
        """What an organisation may have added by now. Unused allowance carries over.

        It follows the federation's age, which no member can influence and all nodes agree on.
        """
        first = self._records.get(self._federation)
        periods = max(0, now_ms - begins_ms(first.record)) // PERIOD_MS if first else 0
        config, share = self._config, 2 if isinstance(signer, _ONLINE) else 1
        return Allowance(
            config.issuer_count_max + config.issuer_count_max // 16 * periods,
            config.revocation_count_max * (1 + periods) // share,
            config.seal_entry_count_max // share,
            config.paged_entry_count_max * (4 + periods) // 4 // share,
        )

    def inline_seal_room(self, revocation: RevocationRecord) -> int:
        """How many more seal entries an org should store inline: up to a quarter of its limit."""
        shelf = self._shelves.get(revocation.org)
        return self._config.seal_entry_count_max // 4 - (shelf.seal_entry_count if shelf else 0)

    def unpin(self, key: PublicKey) -> None:
        """Lets the records of a key that this node no longer holds leave memory."""
        for shelf in self._shelves.values():
            shelf.unpin(key)

    def invalidate(self, ids: Iterable[RecordId]) -> None:
        """Discards cached chains and verdicts, because these records have left the store."""
        for id in ids:
            self._chains.pop(id, None)
        self._version += 1

    def unload(self, is_unused: Callable[[Signed[Record]], bool]) -> None:
        """Removes the records that pass a test from memory, unless another one depends on them."""
        needed: dict[RecordId, None] = {}
        for signed in list(reversed(self._records.values())):  # dependants come first
            if signed.id in needed or not is_unused(signed):
                needed |= dict.fromkeys(links.named_by(signed.record))
                continue
            org = links.org_of(signed) or next(
                org for org, shelf in self._shelves.items() if signed.id in shelf
            )
            self._report_drop(org, signed)
            self._shelf(org).remove(signed)
            self._forget(signed.id, self._shelf(org))
            if isinstance(signed.record, OrgRecord):
                self._org_record_count -= 1
                self._void.remove(signed.record, signed.id)
        self._version += 1

    def _is_pinned(self, record: Record) -> bool:
        if isinstance(record, NodeRecord):
            return True
        return self._backing is not None and self._backing.holds(links.keys_of(record)[0].digest)

    def _report_drop(self, org: bytes, signed: Signed[Record]) -> None:
        if self._backing:
            self._backing.on_drop(org, signed)

    def _shelf(self, org: bytes) -> Shelf:
        return self._shelves.setdefault(org, Shelf())

    def _forget(self, record_id: RecordId, shelf: Shelf) -> None:
        record = self._records.pop(record_id).record
        del self._of_kind[type(record)][record_id]
        self._chains.pop(record_id, None)
        for name in _names_of(record):
            del self._named[name][record_id]
            if not self._named[name]:
                del self._named[name]
        if (
            isinstance(record, NodeRecord)
            and shelf.newest_node(Inception(record.inception)) is None
        ):
            self._org_of_node.pop(record.inception, None)

    # Queries.

    def chain_of(self, leaf: RecordId) -> Chain | None:
        """The verified chain of an admitted org, issuer, node, agent or session; cached."""
        chain = self._chains.get(leaf)
        if chain is None:
            chain = walk(leaf, self)
            if chain is None:
                return None
            self._chains[leaf] = chain = self._limited_by_rotation(chain)
            if len(self._chains) > self._config.chain_cache_count:
                self._chains.popitem(last=False)
        return chain

    def accepted_until_ms(self, chain: Chain) -> int:
        """Until when this node accepts the chain's holder, unless it is revoked earlier."""
        return max(chain.not_after_ms, chain.own_not_after_ms if chain.org == self.own_org else 0)

    def accepts(self, chain: Chain, at_ms: int) -> bool:
        """Whether a time lies between the chain's start and `accepted_until_ms`."""
        return chain.not_before_ms <= at_ms <= self.accepted_until_ms(chain)

    def _limited_by_rotation(self, chain: Chain) -> Chain:
        """Limits an org's pre-rotation keys to one more node-record lifetime, so nodes can
        renew."""
        rotated_ms = self.org_history.rotated_at_ms(chain.org, chain.subjects[0].generation)
        if rotated_ms is None or chain.own_not_after_ms <= rotated_ms + NODE_LIFE_MS:
            return chain
        return replace(chain, own_not_after_ms=rotated_ms + NODE_LIFE_MS)

    def precedence(self, signed: Signed[Record], now_ms: int) -> tuple[bool, Rank]:
        """Ranks an identity's records. Those without a valid chain rank last."""
        record = cast("OrgRecord | IssuerRecord | NodeRecord | AgentRecord", signed.record)
        return self.chain_of(signed.id) is not None, precedence(record, now_ms)

    def org_of(self, leaf: RecordId) -> Inception | None:
        """The organisation of an admitted record.

        An agent keeps it when its root is replaced, as after a wrong clock. Otherwise nobody could
        forget what it wrote.
        """
        if (chain := self.chain_of(leaf)) is not None:
            return chain.org
        record = signed.record if (signed := self.recalled(leaf)) else None
        return Inception(record.org) if isinstance(record, AgentRecord) else None

    def standing(
        self, chain: Chain, chain_digest: Digest, sequence: int, delta_id: bytes
    ) -> Standing:
        """Whether the delta that the leaf signed at this position is valid under all revocations.

        `chain_digest` names the author log (`records.chain_digest`); sequences start at 1.
        """
        if not self._revocations.count:
            return GOOD
        return self._revocations.standing(
            chain.org, chain.subjects, chain_digest, sequence, delta_id
        )

    def seal_entry(self, revocation: RecordId, chain: bytes) -> SealEntry | None:
        """An admitted revocation's entry for a log, with sequence 0 if its seal omits the log.

        None if the page that would list the log is missing.
        """
        return self._revocations.seal_entry(revocation, chain)

    def is_revoked(self, chain: Chain) -> bool:
        """Whether any identity in the chain is revoked, as the federation sees it."""
        return self.ended_by(chain) is not None

    def ended_by(self, chain: Chain) -> Sealed | None:
        """A revocation of any identity in the chain."""
        return self._revocations.first_reaching(chain.org, chain.subjects)

    def own_exits(self) -> list[RecordId]:
        """The revocations that ended the membership of this node's organisation.

        They do not apply between that organisation's own nodes and agents, or the root's holders
        could take its private memory away (P19). The `local` methods below leave them out. For
        another organisation's chain, those methods give the same answers as the plain ones.
        """
        org = self.own_org
        if org is None or not self._revocations.count:
            return []
        return self._revocations.exits_of(
            org, lambda generation: self.org_history.rotated_at_ms(org, generation) is not None
        )

    def locally_ended_by(self, chain: Chain) -> Sealed | None:
        """Like `ended_by`, apart from `own_exits`."""
        return self._revocations.first_reaching(chain.org, chain.subjects, self.own_exits())

    def is_locally_revoked(self, chain: Chain) -> bool:
        """Like `is_revoked`, apart from `own_exits`."""
        return self.is_revoked(chain) and self.locally_ended_by(chain) is not None

    def is_signer_locally_revoked(self, record_id: RecordId) -> bool:
        """Like `is_signer_revoked`, apart from `own_exits`."""
        chain = self.chain_of(record_id)
        return chain is None or self.is_locally_revoked(chain)

    def local_standing(
        self, chain: Chain, chain_digest: Digest, sequence: int, delta_id: bytes
    ) -> Standing:
        """Like `standing`, apart from `own_exits`."""
        if chain.org != self.own_org or not (exits := self.own_exits()):
            return self.standing(chain, chain_digest, sequence, delta_id)
        return self._revocations.standing(
            chain.org, chain.subjects, chain_digest, sequence, delta_id, exits
        )

    def is_ever_revoked(self, org: bytes, identity: bytes) -> bool:
        """True if its organisation revoked any generation of it, other than by a rotation."""
        return any(each != ROTATED for each in self._revocations.reasons_for(org, identity))

    def revocations_of(self, chain: Chain) -> list[RecordId]:
        """Every revocation of an identity in the chain."""
        return self._revocations.all_reaching(chain.org, chain.subjects)

    def revocations_of_node(self, org: bytes, node: bytes, generation: int) -> list[RecordId]:
        """The revocations that name a node itself. They can be found without its record."""
        return self._revocations.all_reaching(org, (Subject(NodeRecord.LABEL, node, generation),))

    def revocation_ids(self) -> tuple[RecordId, ...]:
        """The ids of all revocations, sorted."""
        return self._revocations.ids()

    def revocation_root(self) -> Digest:
        """The Merkle root over the sorted ids of all revocations."""
        count, root = self._revocation_root
        if count != self._revocations.count:
            root = merkle.root(self.revocation_ids())
            self._revocation_root = (self._revocations.count, root)
        return root

    def revocation_root_at(self, count: int) -> Digest:
        """What `revocation_root` was with `count` revocations; the current one if it has fewer."""
        if count >= self._revocations.count:
            return self.revocation_root()
        return merkle.root(self._revocations.first_ids(count))

    def records_of(self, kind: type[Record]) -> tuple[Signed[Record], ...]:
        """The records of one kind in memory, in order of admission. For agents, see `named`.

        An organisation's void records are left out, unless it has no other.
        """
        if kind is OrgRecord and (void := self._void.ids):
            return tuple(each for each in self._of_kind[kind].values() if each.id not in void)
        if kind is FreshnessRecord:
            return tuple(cast("Signed[Record]", signed) for signed in self._freshness.values())
        return tuple(self._of_kind.get(kind, {}).values())

    def in_order(self, records: Mapping[RecordId, Signed[Record]]) -> list[Signed[Record]]:
        """The given records by kind, each after those that it depends on."""

        def depth(signed: Signed[Record] | None) -> int:
            count = 0
            while signed and (previous := links.previous_id_of(signed.record)):
                signed, count = records.get(previous), count + 1
            return count

        ordered: list[Signed[Record]] = []
        for kind in TRUST_RECORDS:
            found = {id: each for id, each in records.items() if kind_of(each.record) is kind}
            if found and kind not in _LEAVES:
                ordered += [found.pop(s.id) for s in self.records_of(kind) if s.id in found]
            ordered += sorted(found.values(), key=lambda s: (depth(s), begins_ms(s.record), s.id))
        return ordered

    def load_series(self, series: Iterable[bytes], now_ms: int) -> list[Signed[Record]]:
        """Loads the current records of some series of the store's index."""
        stored = self.stored

        def counts(id: RecordId) -> object:
            return self.load(id, now_ms) and self.chain_of(id)

        found = [s for each in series if stored for s in stored.current(each, now_ms, counts)]
        return [signed for signed in found if self.load(signed.id, now_ms)]

    def load_key(self, key: PublicKey, now_ms: int) -> None:
        """Loads the current records of a key, for `members_of` and `bearers_of`."""
        self.load_series(self.stored.series_of(key.digest) if self.stored else (), now_ms)

    def named(self, name: str, now_ms: int) -> list[Signed[NodeRecord | AgentRecord]]:
        """At least the current records of all members with a name, or an inception in hex."""
        found = {id: self._records[id] for id in self._named.get(name, ())}
        series = self.stored.series_named(name) if self.stored else ()
        found |= {signed.id: signed for signed in self.load_series(series, now_ms)}
        ordered = sorted(found.values(), key=lambda signed: begins_ms(signed.record))
        return cast("list[Signed[NodeRecord | AgentRecord]]", ordered)

    def nodes_named(self, name: str) -> list[NodeRecord]:
        """The node records in memory with this name, of any organisation. Reads no store."""
        found = (self._records[id].record for id in self._named.get(name, ()))
        return [each for each in found if isinstance(each, NodeRecord) and each.name == name]

    def members_of(self, key: PublicKey, org: bytes) -> tuple[Signed[Record], ...]:
        """The kept node and agent records of a key in an organisation."""
        shelf = self._shelves.get(org)
        return tuple(self._records[each] for each in shelf.members_of(key)) if shelf else ()

    def bearers_of(self, key: PublicKey) -> tuple[Signed[Record], ...]:
        """Like `members_of`, across all organisations: several may have enrolled the same key."""
        found = (shelf.members_of(key) for shelf in self._shelves.values())
        return tuple(self._records[each] for ids in found for each in ids)

    def newest_above(self, chain: Chain, now_ms: int) -> tuple[Signed[Record], ...]:
        """The root in force, and the current records of a chain's organisation and issuer."""
        found = [cast("Signed[Record]", self.root)] if self.root else []
        for kind, inception in ((OrgRecord, chain.org), (IssuerRecord, chain.issuer)):
            own = [each for each in self.records_of(kind) if _inception_of(each) == inception]
            found += sorted(own, key=lambda signed: self.precedence(signed, now_ms))[-1:]
        return tuple(found)

    def node_chain(self, node: Inception) -> Chain | None:
        """The chain of a node's newest record, passing over those that a wrong clock post-dated."""
        shelf = self._shelves.get(self._org_of_node.get(node, b""))
        newest = shelf.newest_node(node, self._now_ms + HLC_AHEAD_MS_MAX) if shelf else None
        return self.chain_of(newest) if newest else None

    def export(self) -> tuple[bytes, ...]:
        """The bytes of every kept record, in an order in which `admit` takes them again."""
        kept = [signed.to_bytes() for signed in self._records.values()]
        return (*kept, *(signed.to_bytes() for signed in self._freshness.values()))


def _names_of(record: Record) -> Iterable[str]:
    if isinstance(record, NodeRecord | AgentRecord):
        return dict.fromkeys((record.name, record.inception.hex()))
    return ()


def _inception_of(signed: Signed[Record]) -> bytes:
    return signed.record.inception if isinstance(signed.record, OrgRecord | IssuerRecord) else b""
