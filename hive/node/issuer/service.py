"""Enrols nodes and agents and renews their records, on a node with an issuer key.

Requests are authenticated by the invite's secret or by the key being renewed. Each use of an
invite is durable before the reply. New records pass the normal admission checks.

The issuer enforces its organisation's node quota when it invites or enrols a node. It does not
refuse a renewal or a restored home for it, because that node may hold the only copy of a write.

The key may be in a device: on the event loop, call the methods that sign through `signing.run`.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import lru_cache, partial
from typing import Any, Final

from hive.custody.device import DeviceSigner
from hive.custody.file import StoredKey
from hive.errors import CustodyUnavailable, HiveError, MalformedFrame, NotPermitted, StateError
from hive.federation.file import current_orgs, what_rests_under
from hive.node import clocks
from hive.node.home import ORG, ROOT, require_record_name
from hive.node.issuer.agent_signer import ended_issuer, require_same_parent
from hive.node.issuer.co_owners import with_co_owners
from hive.node.issuer.messages import (
    FIND_AGENT,
    FIND_NODE,
    FOREIGN_RECORD,
    NO_ISSUER_KEY,
    PROMOTION,
    REBIRTH,
    RENEW_AGENT,
    RENEW_NODE,
    UNKNOWN_RECORD,
    EnrolmentLetter,
    EnrolmentReply,
    RenewalLetter,
    RenewalReply,
)
from hive.node.issuer.own_machines import personal_namespace, renewed_rights
from hive.node.issuer.rate_limit import IssuanceLimit, IssuanceLimitConfig
from hive.node.issuer.standby_role import StandbyRole
from hive.node.issuer.use_tags import is_exposed, last_use, with_use
from hive.node.placement import ZONE, cell_for, require_place
from hive.node.trust import signing
from hive.node.trust.signers import Signers
from hive.protocol.core import OwnNode
from hive.protocol.policy.vouching import Vouching
from hive.protocol.ports import PutMeta, StoreReader, noted
from hive.protocol.roster.nodes import NodeRoster
from hive.protocol.state.confirmation import CONFIRM_HINT, Confirmation
from hive.truncation import truncate_utf8
from hive.trust.capability import Capability
from hive.trust.crypto.boxes import NONCE_BYTES
from hive.trust.crypto.keys import PublicKey, is_sound, verify
from hive.trust.envelope import Signed
from hive.trust.identity.clones import backends_of_clone, source_revocation, without_sources
from hive.trust.identity.held_keys import (
    ISSUER_KEY,
    NEXT_ISSUER_KEY,
    ORG_KEY,
    ROOT_KEY,
    keys_of_node,
    tagged_keys,
    with_keys,
)
from hive.trust.identity.invite import (
    EnrolmentAnswer,
    EnrolmentRequest,
    Invite,
    named_invite,
    seal_answer,
    write_invite,
)
from hive.trust.identity.invite_ledger import ENTRY_COUNT_MAX, Honoured, InviteFacts, InviteLedger
from hive.trust.identity.issuing import (
    NodePlace,
    issue_agent,
    issue_node,
    narrowed,
    renew_agent,
    renew_node,
)
from hive.trust.identity.standbys import (
    has_standby_mark,
    is_under_current_issuer_key,
    without_standby_mark,
)
from hive.trust.links import issuable_of, org_of, signer_id_of
from hive.trust.records import AgentRecord, IssuerRecord, NodeRecord
from hive.trust.verification.checks import Rank
from hive.trust.verification.state import TrustState
from hive.wire.codec import Array, Octets, decode_untrusted, encode
from hive.wire.ids import DIGEST_BYTES, Digest, Inception, RecordId

LEDGER_META: Final = "invites"
LEDGER_BYTES_MAX: Final = 16 * 1024 * 1024
INVITE_HOURS_MAX: Final = 24
HOUR_MS: Final = 3_600_000
REVIVAL_HINT: Final = (
    "run `hive keys rotate` if this node also holds the issuer key; otherwise ask for an invite "
    "under another name"
)
DEVICE_UNAVAILABLE: Final = (
    "the device with the issuer's key is unavailable; see `hive doctor` on its node, then retry"
)
UNCONFIRMED: Final = "the issuer's node was restored, and may lack revocations"
REFUSAL_COUNT_MAX: Final = 64
"""The most refusals that wait to be logged. Anyone can cause them."""
_REFUSAL_BYTES_MAX: Final = 255
_LEDGER: Final = Array(Octets(1, 65_536), ENTRY_COUNT_MAX)
NO_INVITES: Final = PutMeta(LEDGER_META, encode(()))
"""Clears the invites of a cloned store, which cannot know which have been used since."""


@lru_cache(maxsize=256)
def _device_leaf(node: NodeRecord, issuer: IssuerRecord, key: DeviceSigner) -> bytes:
    """Caches certificates that a device signed, so that replayed requests cannot keep it busy."""
    from hive.trust.identity.tls import issue_leaf

    return issue_leaf(node, issuer, key)


def load_invites(reader: StoreReader, ledger: InviteLedger) -> None:
    """Fills the ledger with a store's invites. Raises `DamagedMetadata`."""

    def restore(note: bytes) -> None:
        ledger.restore(decode_untrusted(note, _LEDGER, bytes_max=LEDGER_BYTES_MAX))

    noted(reader, LEDGER_META, restore)


class IssuerService:
    """Issues the records of one organisation. `is_open` says whether this node currently can."""

    def __init__(
        self,
        trust: TrustState,
        own: OwnNode,
        signers: Signers,
        reader: StoreReader,
        counts: Counter[str],
        vouching: Vouching,
        confirmation: Confirmation,
        roster: NodeRoster,
        *,
        has_invite_ended: Callable[[bytes], bool],
        confirmed_ms: Callable[[int], int],
    ) -> None:
        """`InviteFacts` describes the last two arguments."""
        self._roster = roster
        self.confirmation = confirmation
        self.vouching = vouching
        self.trust = trust
        self.reader = reader
        self._own = own
        self._signers = signers
        self._counts = counts
        self.standby_role = StandbyRole(trust, reader)
        self.allowance = IssuanceLimit(trust, IssuanceLimitConfig())
        facts = InviteFacts(
            last_use_seen=partial(last_use, trust, own.org),
            is_name_taken=self._is_name_taken,
            is_exposed=partial(is_exposed, trust, own.org),
            has_ended=has_invite_ended,
            confirmed_ms=confirmed_ms,
        )
        self.invites = InviteLedger(facts)
        load_invites(reader, self.invites)
        self.refusals: deque[str] = deque(maxlen=REFUSAL_COUNT_MAX)

    @property
    def org(self) -> Inception:
        """The organisation whose records this service issues."""
        return self._own.org

    # Signers.

    def issuer(self, wanted: bytes = b"") -> tuple[Signed[IssuerRecord], StoredKey] | None:
        """The valid issuer record with the latest expiry among those whose key this node holds.

        With `wanted`, only the record with that id.
        """
        now_ms = signing.record_time_ms()
        found: tuple[Signed[IssuerRecord], StoredKey] | None = None
        best = (0, 0, 0)
        for signed in self.trust.records_of(IssuerRecord):
            record = signed.record
            assert isinstance(record, IssuerRecord)
            named = self._signers.find(record.key.digest)
            chain = self.trust.chain_of(signed.id)
            if named is None or chain is None or not isinstance(named.signer, StoredKey):
                continue
            if wanted and signed.id != wanted:
                continue
            rank = record.generation, chain.not_after_ms, chain.own_not_after_ms
            if rank < best or not chain.is_valid_within_org_at(now_ms):
                continue
            if not self.trust.is_locally_revoked(chain):
                typed = Signed(record, signed.body, signed.signatures, signed.id)
                found, best = (typed, named.signer), rank
        return found

    @property
    def is_open(self) -> bool:
        """Whether this node can issue now."""
        return self.issuer() is not None

    def require_issuer(self) -> tuple[Signed[IssuerRecord], StoredKey]:
        """Like `issuer`, but raises `NotPermitted` if there is none."""
        found = self.issuer()
        if found is None:
            raise self.closed or NotPermitted(
                NO_ISSUER_KEY,
                hint="run this on the node that holds your organisation's issuer key",
            )
        return found

    @property
    def closed(self) -> NotPermitted | None:
        """The error to report if this node holds the issuer key but cannot use it."""
        return None if self.is_open else ended_issuer(self.trust, self._signers)

    def node_as_issuer(self) -> tuple[Signed[NodeRecord], StoredKey] | None:
        """This node's own record and key, if the record is valid and grants `issue_agent`."""
        now_ms, record = signing.record_time_ms(), self._own.record
        signed, chain = self.trust.signed(record), self.trust.chain_of(record)
        named = self._signers.find(self._own.key.digest)
        if signed is None or chain is None or named is None:
            return None
        if not isinstance(signed.record, NodeRecord) or not issuable_of(signed.record):
            return None
        if not isinstance(named.signer, StoredKey) or not chain.is_valid_within_org_at(now_ms):
            return None
        if self.trust.is_locally_revoked(chain):
            return None
        typed = Signed(signed.record, signed.body, signed.signatures, signed.id)
        return typed, named.signer

    def agent_parent(self) -> tuple[Signed[IssuerRecord] | Signed[NodeRecord], StoredKey] | None:
        """The signer of new agents: the issuer, or else this node if it has `issue_agent`."""
        return self.issuer() or self.node_as_issuer()

    def require_agent_parent(self) -> tuple[Signed[IssuerRecord] | Signed[NodeRecord], StoredKey]:
        """Like `agent_parent`, but raises `NotPermitted` if there is none."""
        found = self.agent_parent()
        if found is None:
            raise self.closed or NotPermitted(
                "this node holds no valid issuer key and lacks the `issue_agent` capability",
                hint="run this on the node that holds your organisation's issuer key, or get an "
                "invite from it: `hive invite NODE --allow NAMESPACE=issue_agent,…`",
            )
        return found

    def signer_for(
        self, subject: AgentRecord | NodeRecord
    ) -> tuple[Signed[IssuerRecord] | Signed[NodeRecord], StoredKey] | None:
        """The signer that may revoke or rotate `subject`: the issuer, or its issuing node."""
        return self.issuer() or self._own_node_if_parent_of(subject)

    def _own_node_if_parent_of(
        self, subject: object
    ) -> tuple[Signed[NodeRecord], StoredKey] | None:
        """`node_as_issuer`, if the record is an agent's and this node's own key signed it."""
        node_as_issuer = self.node_as_issuer()
        if node_as_issuer is None or not isinstance(subject, AgentRecord):
            return None
        parent = self.trust.recalled(RecordId(subject.parent_record))
        issued_by = getattr(parent.record, "inception", b"") if parent else b""
        return node_as_issuer if issued_by == node_as_issuer[0].record.inception else None

    def may_renew(self, kind: str) -> bool:
        """Whether this node can sign a renewal of this kind itself, without asking another."""
        return self.is_open or (kind == RENEW_AGENT and self.node_as_issuer() is not None)

    def require_confirmed(self, record: RecordId) -> None:
        """Raises `NotPermitted` if this node may have lost a revocation of a node or agent."""
        chain = self.trust.chain_of(record)
        is_member = chain and chain.identity_kind in (NodeRecord.LABEL, AgentRecord.LABEL)
        if chain and is_member and self.confirmation.doubts(chain):
            self._counts["renewals_unconfirmed"] += 1
            raise NotPermitted(UNCONFIRMED, hint=CONFIRM_HINT)

    def path_to(self, record: RecordId) -> tuple[bytes, ...]:
        """The envelopes from the first root to a record, with each one's earlier generations."""
        return what_rests_under(self.trust, [record])

    def leaf_for(self, record: RecordId) -> bytes:
        """The TLS certificate for a node record that this issuer signed; empty for any other."""
        from hive.trust.identity.tls import issue_leaf

        signed, found = self.trust.signed(record), self.issuer()
        if signed is None or found is None or not isinstance(signed.record, NodeRecord):
            return b""
        issuer = self.trust.signed(RecordId(signed.record.issuer_record))
        if issuer is None or not isinstance(issuer.record, IssuerRecord):
            return b""
        held = self._signers.find(issuer.record.key.digest)
        if held is None or not isinstance(held.signer, StoredKey):
            return b""
        if isinstance(held.signer, DeviceSigner):
            return _device_leaf(signed.record, issuer.record, held.signer)
        return issue_leaf(signed.record, issuer.record, held.signer)

    def signs_in_device(self, key: PublicKey) -> bool:
        """Whether this node holds the key in a device."""
        held = self._signers.find(key.digest)
        return held is not None and isinstance(held.signer, DeviceSigner)

    # Invites.

    def invite(
        self,
        *,
        kind: str,
        name: str,
        region: str,
        zone: str,
        cell: str,
        capabilities: Sequence[Capability],
        addresses: Sequence[str],
        hours: int,
        uses: int = 1,
        secret: bytes = b"",
    ) -> tuple[str, PutMeta]:
        """Returns a new invite, and the ledger write to commit before handing it out."""
        if not 1 <= hours <= INVITE_HOURS_MAX:
            raise StateError(
                f"{hours} hours", hint=f"an invite's lifetime must be 1 to {INVITE_HOURS_MAX} hours"
            )
        signed, _ = self.require_issuer()
        now_ms = signing.record_time_ms()
        root, org = self.trust.root, self.trust.chain_of(signed.id)
        if root is None or org is None:
            raise StateError("the issuer's chain is unknown to this node", hint="run `hive repair`")
        may_promote = has_standby_mark(capabilities) and self._is_name_taken(name)
        if kind == "node" and not may_promote:
            self._require_free_place()
        invite = Invite(
            federation=self.trust.federation,
            root=root.id,
            org=org.org_name,
            issuer=signed.record.inception,
            addresses=tuple(addresses),
            kind=kind,
            name=name,
            region=region,
            zone=zone,
            cell=cell,
            capabilities=narrowed(signed.record.capabilities, capabilities),
            secret=secret or clocks.entropy(DIGEST_BYTES),
            not_before_ms=now_ms,
            not_after_ms=now_ms + hours * HOUR_MS,
        )
        self.invites.issue(invite, now_ms, uses)
        return write_invite(invite).decode("ascii"), self._kept()

    def cancel_invite(self, name: str, kind: str) -> PutMeta:
        """Cancels an open invite. Returns the ledger write to commit."""
        self.invites.cancel(name, kind, signing.record_time_ms())
        return self._kept()

    def _require_free_place(self) -> None:
        """Raises `NotPermitted` if the organisation's active nodes fill its quota."""
        org = next(x.record for x in current_orgs(self.trust) if x.record.inception == self.org)
        count = len(self._roster.active(signing.record_time_ms(), self.org))
        if count >= org.node_quota:
            raise NotPermitted(
                f"the node quota is full: {count} of {org.node_quota} nodes",
                hint="on the issuer's node, run `hive retire NODE` or "
                f"`hive org grant {org.name} --nodes {count + 1}`",
            )

    def _is_name_taken(self, name: str) -> bool:
        """Whether a known member of the organisation has this name, even a retired one."""
        if any(
            each.record.org == self.org for each in self.trust.named(name, signing.record_time_ms())
        ):
            return True
        listed = (each.member for each in self._roster.entries())
        return any((each.org, each.name) == (self.org, name) for each in listed)

    def _kept(self) -> PutMeta:
        return PutMeta(LEDGER_META, encode(self.invites.export()))

    def enrol(self, letter: EnrolmentLetter) -> tuple[EnrolmentReply, PutMeta | None, bytes]:
        """Returns the reply, the ledger write to commit first, and the new record's envelope.

        The caller admits the record before the next enrolment, so that the quota counts it.
        """
        now_ms = signing.record_time_ms()
        try:
            if self._is_foreign_standby_invite(named_invite(letter.sealed)):
                return EnrolmentReply(b"", b""), None, b""
            judged = self.invites.spend(letter.sealed, now_ms)
        except MalformedFrame as error:
            self.refusals.append(f"enrolment: {error}")
            return EnrolmentReply(b"", b""), None, b""
        if not isinstance(judged, Honoured):
            self.refusals.append(f"invite {judged.reason.value}: {judged.detail}")
            return refusal_reply(judged.invite, judged.detail), None, b""
        try:
            return self._enrol(judged)
        except HiveError as error:
            self.refusals.append(f"enrolment: {error}")
            if not judged.is_repeat:
                self.invites.refund(letter.sealed)
            return refusal_reply(judged.invite, _for_requester(error)), None, b""

    def _is_foreign_standby_invite(self, id: Digest) -> bool:
        """Only the node that made a standby's invite redeems it. A thief of another standby could
        otherwise leave one in the shared ledger, and fetch the next issuer key with it."""
        invite = self.invites.find(id)
        is_for_standby = invite is not None and has_standby_mark(invite.capabilities)
        return is_for_standby and id not in self.standby_role.stored.invites

    def _enrol(self, judged: Honoured) -> tuple[EnrolmentReply, PutMeta, bytes]:
        from hive.trust.identity.tls import issue_leaf

        issuer, held = self.require_issuer()
        request = judged.request
        made: Signed[NodeRecord] | Signed[AgentRecord]
        leaf = b""
        before = self._made_before(judged, issuer) if judged.is_repeat else None
        if request.kind == PROMOTION:
            before = self._promoted(judged)
        if before is not None:
            self._add_standby(judged.invite, self.trust.recalled(before))
            path = self.path_to(before)
            if has_standby_mark(judged.invite.capabilities):  # the issuer key may be newer
                path = what_rests_under(self.trust, [issuer.id, before])
            answer = self._granted(judged, path)
            sealed = seal_answer(judged.invite.secret, answer, clocks.entropy(NONCE_BYTES))
            return EnrolmentReply(sealed, self.leaf_for(before)), self._kept(), b""
        if judged.invite.kind == "node":
            made = self._new_node(issuer, held, judged)
            leaf = issue_leaf(made.record, issuer.record, held)
            self._signed_node(made.id)
            self._add_standby(judged.invite, made)
        else:
            made = self._new_agent(issuer, held, judged.invite, request)
        answer = self._granted(judged, (*self.path_to(issuer.id), made.to_bytes()))
        sealed = seal_answer(judged.invite.secret, answer, clocks.entropy(NONCE_BYTES))
        return EnrolmentReply(sealed, leaf), self._kept(), made.to_bytes()

    def _promoted(self, judged: Honoured) -> RecordId:
        """The record of an existing node that redeems a standby's invite."""
        found = self.newest_of(judged.request.key, self.org)
        chain = self.trust.chain_of(found) if found else None
        if not has_standby_mark(judged.invite.capabilities):
            raise NotPermitted("the invite is not for a standby")
        if chain is None or chain.kind != NodeRecord.LABEL:
            raise StateError("it has not met this node", hint="run `hive up` here, then retry")
        if self.trust.is_locally_revoked(chain):
            raise NotPermitted("this node was revoked", hint="join with an empty home")
        self.require_confirmed(chain.leaf)
        return chain.leaf

    def _add_standby(self, invite: Invite, node: Signed[Any] | None) -> None:
        """Lets a node that joined as a standby fetch the keys. The server commits the role."""
        if node is not None and has_standby_mark(invite.capabilities):
            personal = personal_namespace(invite.capabilities)
            self.standby_role.add_recipient(node.record.inception, personal)

    def _granted(self, judged: Honoured, path: tuple[bytes, ...]) -> EnrolmentAnswer:
        records = with_co_owners(self.trust, judged.invite, path, signing.record_time_ms())
        return EnrolmentAnswer(records=records, refusal="")

    def _made_before(self, judged: Honoured, issuer: Signed[IssuerRecord]) -> RecordId | None:
        """The record already issued for this request, so that a replay gets no new one."""
        found = self.newest_of(judged.request.key, issuer.record.org)
        if found is not None:
            chain = self.trust.chain_of(found)
            if chain is None or self.trust.is_locally_revoked(chain):
                raise NotPermitted("the identity issued for this invite was revoked")
        elif signing.record_time_ms() > judged.invite.not_after_ms:
            raise NotPermitted("the invite has expired")
        elif judged.is_cancelled:
            raise NotPermitted("the invite was cancelled")
        return found

    def newest_of(self, key: PublicKey, org: bytes) -> RecordId | None:
        """The newest node or agent record of a key in an organisation."""
        newest: tuple[tuple[bool, Rank], RecordId] | None = None
        now_ms = clocks.read().wall_us // 1_000
        self.trust.load_key(key, now_ms)
        for signed in self.trust.members_of(key, org):
            found = self.trust.precedence(signed, now_ms), signed.id
            newest = max(newest or found, found)
        return newest[1] if newest else None

    def _new_node(
        self,
        issuer: Signed[IssuerRecord],
        held: StoredKey,
        judged: Honoured,
    ) -> Signed[NodeRecord]:
        invite, request, use = judged.invite, judged.request, judged.use
        self._require_free_place()
        if use:
            require_record_name(use.name)
        now_ms, place = signing.record_time_ms(), self._place(invite, request)
        backends = self._tagged(with_use(with_keys(place.storage_backends, ()), use), now_ms)
        return issue_node(
            issuer,
            held,
            name=use.name if use else invite.name or request.name,
            key=request.key,
            datagram_key=request.datagram_key,
            next_key_digest=Digest(request.next_key_digest),
            place=replace(place, storage_backends=backends),
            custody_class=request.custody_class,
            capabilities=invite.capabilities,
            not_before_ms=now_ms,
        )

    def _tagged(self, backends: tuple[str, ...], now_ms: int) -> tuple[str, ...]:
        return self.vouching.tagged(backends, now_ms)

    def _signed_node(self, record: RecordId) -> None:
        self.vouching.signed(record, clocks.read())

    def _place(self, invite: Invite, request: EnrolmentRequest) -> NodePlace:
        """The place that the invite names, else the one requested, else a cell with room.

        Raises `ConfigError` if the place is invalid or no cell has room.
        """
        region = invite.region or request.region
        cell = invite.cell or request.cell
        if not cell:
            trust = self.trust
            known = trust.records_of(NodeRecord)
            live = [
                signed.record for signed in known if not trust.is_signer_locally_revoked(signed.id)
            ]
            nodes = [record for record in live if isinstance(record, NodeRecord)]
            now_ms = signing.record_time_ms()
            cell = cell_for(request.key.digest, region, self._own.cell, nodes, now_ms)
        zone = invite.zone or request.zone or ZONE
        place = NodePlace(region, zone, cell, without_sources(request.storage_backends))
        require_place(place)
        return place

    def _new_agent(
        self,
        issuer: Signed[IssuerRecord],
        held: StoredKey,
        invite: Invite,
        request: EnrolmentRequest,
    ) -> Signed[AgentRecord]:
        return issue_agent(
            issuer,
            held,
            name=invite.name or request.name,
            key=request.key,
            next_key_digest=Digest(request.next_key_digest),
            custody_class=request.custody_class,
            capabilities=invite.capabilities,
            not_before_ms=signing.record_time_ms(),
        )

    # Agents.

    def agent(
        self,
        *,
        name: str,
        key: PublicKey,
        next_key_digest: Digest,
        custody_class: str,
        capabilities: Sequence[Capability],
        hours: int = 24,
    ) -> Signed[AgentRecord]:
        """Signs a record for a new agent. The caller must admit it."""
        parent, held = self.require_agent_parent()
        return issue_agent(
            parent,
            held,
            name=name,
            key=key,
            next_key_digest=next_key_digest,
            custody_class=custody_class,
            capabilities=capabilities,
            not_before_ms=signing.record_time_ms(),
            life_ms=hours * HOUR_MS,
        )

    # Renewal.

    def renew(
        self, letter: RenewalLetter, *, is_remote: bool = False
    ) -> tuple[RenewalReply, bytes]:
        """Renews a record of this organisation for the holder of its key.

        Only an identity's newest record is renewed, so a replayed request gets the earlier result.
        `is_remote` means that the sender is another node.
        """
        reply, made = self.answer(letter.kind, lambda: self._renew(letter, is_remote))
        if reply.refusal:
            reply = RenewalReply(self._revocation_of(letter), b"", reply.refusal)
        return reply, made

    def _revocation_of(self, letter: RenewalLetter) -> tuple[bytes, ...]:
        """The records that prove that the sender was revoked, if it was.

        An expired node gets no gossip, so it would otherwise serve reads for its whole grace
        period.
        """
        chain = self.trust.chain_of(RecordId(letter.record_id))
        ended = self.trust.locally_ended_by(chain) if chain else None
        signed = self.trust.signed(ended.revocation) if ended else None
        if chain is None or signed is None:
            return ()
        signer = signer_id_of(signed.record)
        if not signer or not verify(chain.key, "renewal", letter.subject(), letter.signature):
            return ()
        return *self.path_to(signer), signed.to_bytes()

    def answer(
        self, kind: str, make: Callable[[], tuple[RenewalReply, bytes]]
    ) -> tuple[RenewalReply, bytes]:
        """Runs `make`, and turns its error into a refusal that is counted and logged."""
        try:
            answered = make()
        except HiveError as error:
            self._counts["renewals_refused"] += 1
            self.refusals.append(f"{kind}: {error}")
            return RenewalReply((), b"", _for_requester(error)), b""
        self._counts["renewals_granted"] += 1
        return answered

    def _renew(self, letter: RenewalLetter, is_remote: bool = False) -> tuple[RenewalReply, bytes]:
        from hive.trust.identity.tls import issue_leaf

        if letter.kind == FIND_AGENT:
            return self._found(letter), b""
        if letter.kind == FIND_NODE:
            return self._found_node(letter), b""
        parent, held = self._parent_for(letter)
        old = self.trust.recalled(RecordId(letter.record_id))
        chain = self.trust.chain_of(RecordId(letter.record_id))
        if old is None or chain is None:
            raise StateError(UNKNOWN_RECORD)
        if chain.org != parent.record.org:
            raise NotPermitted(FOREIGN_RECORD)
        if self.trust.is_locally_revoked(chain):
            raise NotPermitted("the record was revoked", hint=REVIVAL_HINT)
        is_other_node = isinstance(old.record, NodeRecord) and chain.identity != self._own.inception
        if is_other_node and source_revocation(self.trust, old.record):  # type: ignore[arg-type]
            raise NotPermitted("the node is a copy of a revoked node", hint="ask for a new invite")
        if not verify(chain.key, "renewal", letter.subject(), letter.signature):
            raise NotPermitted("the request is not signed by the record's key")
        if not is_sound(letter.key):
            raise NotPermitted("the new key is not a valid public key")
        if is_remote:
            self.require_confirmed(old.id)
        newest = self.newest_of(letter.key if letter.kind == REBIRTH else chain.key, chain.org)
        if newest is not None and newest != old.id:
            return RenewalReply(self.path_to(newest), self.leaf_for(newest), ""), b""
        if isinstance(old.record, NodeRecord | AgentRecord):
            now_ms = signing.record_time_ms()
            self.allowance.require(old.record, now_ms, is_rebirth=letter.kind == REBIRTH)
        made = self._renewed(letter, parent, held, old, is_remote)
        leaf = b""
        if isinstance(made.record, NodeRecord) and isinstance(parent.record, IssuerRecord):
            leaf = issue_leaf(made.record, parent.record, held)
            self._signed_node(made.id)
        records = (*self.path_to(parent.id), made.to_bytes())
        return RenewalReply(records, leaf, ""), made.to_bytes()

    def _parent_for(
        self, letter: RenewalLetter
    ) -> tuple[Signed[IssuerRecord] | Signed[NodeRecord], StoredKey]:
        """An agent stays under the node that issued it, also once that node has the issuer key."""
        if letter.kind != RENEW_AGENT:
            return self.require_issuer()
        old = self.trust.recalled(RecordId(letter.record_id))
        own_node = self._own_node_if_parent_of(old.record) if old else None
        return own_node or self.require_agent_parent()

    def _found_node(self, letter: RenewalLetter) -> RenewalReply:
        """The trust chain of a node that lost its store. Any node of any organisation answers."""
        require_own_signature(letter)
        now_ms = clocks.read().wall_us // 1_000
        self.trust.load_key(letter.key, now_ms)
        nodes = [s for s in self.trust.bearers_of(letter.key) if isinstance(s.record, NodeRecord)]
        # Any organisation can sign a record for any key, so prefer this node's organisation.
        ranked = [(org_of(s) == self.org, self.trust.precedence(s, now_ms), s.id) for s in nodes]
        if not ranked:
            raise StateError("no known node has this key")
        if not max(ranked)[0] and len({org_of(each) for each in nodes}) > 1:
            raise StateError("several organisations claim this key; ask a node of your own")
        return RenewalReply(self.path_to(max(ranked)[2]), b"", "")

    def _found(self, letter: RenewalLetter) -> RenewalReply:
        """The newest record of an agent, for a requester that proves it holds the key."""
        require_own_signature(letter)
        found = self.newest_of(letter.key, self._own.org)
        signed = self.trust.signed(found) if found else None
        if found is None or signed is None or not isinstance(signed.record, AgentRecord):
            raise StateError("no agent of this organisation has this key")
        return RenewalReply(self.path_to(found), b"", "")

    def _renewed(
        self,
        letter: RenewalLetter,
        parent: Signed[IssuerRecord] | Signed[NodeRecord],
        held: StoredKey,
        old: Signed,  # type: ignore[type-arg]
        is_remote: bool,
    ) -> Signed[NodeRecord] | Signed[AgentRecord]:
        now_ms = signing.record_time_ms()
        record = old.record
        if letter.kind == RENEW_AGENT and isinstance(record, AgentRecord):
            require_same_parent(self.trust, old, parent.record, now_ms)
            return renew_agent(parent, held, old, not_before_ms=now_ms)
        issuer, held = self.require_issuer()
        if letter.kind == RENEW_NODE and isinstance(record, NodeRecord):
            key = letter.datagram_key
            backends = self._tagged(self._key_tagged(record.storage_backends, is_remote), now_ms)
            return renew_node(
                issuer,
                held,
                old,
                datagram_key=key,
                not_before_ms=now_ms,
                backends=backends,
                capabilities=self._renewed_rights(old, issuer.record, is_remote),
            )
        if letter.kind == REBIRTH and isinstance(record, NodeRecord):
            backends = self._tagged(self._key_tagged(backends_of_clone(record), is_remote), now_ms)
            return issue_node(
                issuer,
                held,
                name=record.name,
                key=letter.key,
                datagram_key=letter.datagram_key,
                next_key_digest=Digest(letter.next_key_digest),
                place=NodePlace(record.region, record.zone, record.cell, backends),
                custody_class=record.custody_class,
                capabilities=self._renewed_rights(old, issuer.record, is_remote),
                not_before_ms=now_ms,
            )
        raise StateError(f"a {letter.kind!r} request does not apply to this record")

    def _key_tagged(self, backends: tuple[str, ...], is_remote: bool) -> tuple[str, ...]:
        """Another node asks for a record only if it lacks the current issuer key."""
        kept = tagged_keys(backends) & {ORG_KEY, ROOT_KEY}
        return with_keys(backends, kept if is_remote else self._keys_on_disk())

    def _keys_on_disk(self) -> set[str]:
        """The roles of the organisation's keys that this node has outside a device."""
        issuer = self.require_issuer()[0].record
        digests = {ISSUER_KEY: issuer.key.digest, NEXT_ISSUER_KEY: Digest(issuer.next_key_digest)}
        for role, name in ((ORG_KEY, ORG), (ROOT_KEY, ROOT)):
            if key := self._signers.public(name):
                digests[role] = key.digest
        held = {role: self._signers.find(digest) for role, digest in digests.items()}
        return {role for role, named in held.items() if named and named.is_fast}

    def _renewed_rights(
        self, old: Signed[NodeRecord], issuer: IssuerRecord, is_remote: bool
    ) -> tuple[Capability, ...]:
        node = old.record
        if not is_remote and (rights := self.standby_role.own_rights(node, issuer)):
            return rights
        if self.has_outdated_mark(old.id):
            return without_standby_mark(node.capabilities)
        is_standby = has_standby_mark(node.capabilities)
        return node.capabilities if is_standby else renewed_rights(node, issuer)

    def has_outdated_mark(self, record: RecordId) -> bool:
        """Whether an earlier issuer key marked this record as a standby's.

        The current key must not repeat that mark, which a thief may have made. A real standby
        fetches the current key and renews itself.
        """
        chain = self.trust.chain_of(record)
        if chain is None or not has_standby_mark(chain.capabilities):
            return False
        return not is_under_current_issuer_key(self.trust, chain)

    def is_own_mark_due(self) -> bool:
        """Whether this node should renew now, so that its record shows its keys and its role."""
        own = self.trust.signed(self._own.record)
        held = self.issuer()
        if held is None or own is None or not isinstance(own.record, NodeRecord):
            return False
        issuer = held[0].record
        signer = self.trust.recalled(RecordId(own.record.issuer_record))
        has_newer_key = (
            signer is not None and getattr(signer.record, "generation", 0) < issuer.generation
        )
        # A key that has gone leaves the tag at the next renewal. Renewing at once would replace
        # the datagram key, and `hive keys recover` would then refuse the latest backup.
        has_gained_keys = bool(self._keys_on_disk() - keys_of_node(own.record))
        rights = self.standby_role.own_rights(own.record, issuer)
        return has_newer_key or has_gained_keys or rights not in ((), own.record.capabilities)


def require_own_signature(letter: RenewalLetter) -> None:
    if not is_sound(letter.key):
        raise NotPermitted("the key is not a valid public key")
    if not verify(letter.key, "renewal", letter.subject(), letter.signature):
        raise NotPermitted("the request is not signed by the key")


def refusal_reply(invite: Invite | None, why: str) -> EnrolmentReply:
    """A refusal that only the invite's holders can read; empty for an unknown invite."""
    if invite is None:
        return EnrolmentReply(b"", b"")
    answer = EnrolmentAnswer(records=(), refusal=why)
    return EnrolmentReply(seal_answer(invite.secret, answer, clocks.entropy(NONCE_BYTES)), b"")


def _for_requester(error: HiveError) -> str:
    """The refusal text to send. A device's error is replaced: it names local files and hosts."""
    if isinstance(error, CustodyUnavailable):
        return DEVICE_UNAVAILABLE
    text = f"{error} ({error.hint})" if error.hint else str(error)
    return truncate_utf8(text, _REFUSAL_BYTES_MAX)
