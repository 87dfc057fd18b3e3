"""Countersigns key rotations for the organisation's other nodes.

The requester must hold the pre-committed next key and stay within the renewal rate limit. Revoked
identities cannot rotate, because a stolen keyring contains that key too. The signature is checked
before the seal is decoded.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial
from typing import Final, cast

from hive.custody.file import StoredKey
from hive.errors import NotPermitted, StateError
from hive.node import clocks
from hive.node.issuer.messages import RenewalReply, RotationLetter
from hive.node.issuer.service import REVIVAL_HINT, IssuerService
from hive.node.trust.seals import NOT_COLLECTED, heads_to_seal, seal_of
from hive.protocol.seals.head_collection import CollectedHeads
from hive.trust.crypto.keys import is_sound, verify
from hive.trust.envelope import Signature, Signed, countersign, parse_body_untrusted, sign_record
from hive.trust.identity.rotation import end_of_former, next_generation
from hive.trust.links import signer_id_of
from hive.trust.records import (
    AgentRecord,
    IssuerRecord,
    NodeRecord,
    RevocationRecord,
    SealEntry,
)
from hive.trust.verification.checks import has_begun
from hive.trust.verification.state import TrustState
from hive.wire.ids import Digest, RecordId
from hive.wire.schema import Record, label_of_untrusted

LATE_MS_MAX: Final = 600_000
"""How far a new generation may be backdated. The daily limit counts records by start time."""


def countersigned(
    service: IssuerService,
    letter: RotationLetter,
    collected: CollectedHeads = NOT_COLLECTED,
    extended: RevocationRecord | None = None,
    *,
    is_remote: bool = False,
) -> tuple[RenewalReply, bytes]:
    """Returns the reply, and the envelope of the new record if one was signed.

    `extended` is the letter's revocation with its seal already extended, which takes long if it is
    large.
    """
    is_end = label_of_untrusted(letter.body) == RevocationRecord.LABEL
    make = (
        partial(_end_of_former, collected=collected, extended=extended)
        if is_end
        else partial(_next_generation, is_remote=is_remote)
    )
    return service.answer(letter.kind, lambda: make(service, letter))


def member_to_seal(
    service: IssuerService, letter: RotationLetter
) -> NodeRecord | AgentRecord | None:
    """The node or agent that asks to revoke its former key; None if forged or already done."""
    if label_of_untrusted(letter.body) != RevocationRecord.LABEL or not service.is_open:
        return None
    found = service.newest_of(letter.key, service.org)
    new = service.trust.recalled(found) if found else None
    if new is None or not isinstance(new.record, NodeRecord | AgentRecord):
        return None
    subject = RevocationRecord.id_of(letter.body)
    is_authentic = verify(letter.key, RevocationRecord.LABEL, subject, letter.signature)
    is_open = new.record.generation > 0 and end_of(service.trust, new.record) is None
    return new.record if is_authentic and is_open else None


def end_of(trust: TrustState, new: NodeRecord | AgentRecord) -> RecordId | None:
    """The revocation that ended the previous generation, if any.

    Anyone can sign a revocation that names it, so this asks the trust state which one took effect.
    """
    former = trust.recalled(RecordId(new.previous)) if new.previous else None
    while former is not None and getattr(former.record, "generation", 0) == new.generation:
        former = trust.recalled(RecordId(getattr(former.record, "previous", b"")))
    chain = trust.chain_of(former.id) if former else None
    ended = trust.locally_ended_by(chain) if chain else None
    return ended.revocation if ended else None


def _next_generation(
    service: IssuerService, letter: RotationLetter, is_remote: bool = False
) -> tuple[RenewalReply, bytes]:
    from hive.trust.identity.tls import issue_leaf

    is_node = label_of_untrusted(letter.body) == NodeRecord.LABEL
    kind: type[NodeRecord] | type[AgentRecord] = NodeRecord if is_node else AgentRecord
    record = kind.from_body_untrusted(letter.body)
    subject = record.id_of(letter.body)
    _require_signed(letter, subject, kind.LABEL)
    known = service.newest_of(letter.key, service.org)
    if known is not None:
        return RenewalReply(service.path_to(known), service.leaf_for(known), ""), b""
    old = _require_unrevoked(service, RecordId(record.previous))
    if is_remote:
        service.require_confirmed(old.id)
    _require_successor(letter, record, old)
    if service.has_outdated_mark(old.id):
        raise NotPermitted("this standby lacks the current issuer key", hint="see `hive doctor`")
    now_ms = clocks.read().wall_us // 1_000
    if record.not_before_ms < now_ms - LATE_MS_MAX:
        raise NotPermitted(
            "the record's start time is in the past", hint="compare the clocks of both nodes"
        )
    if not has_begun(record, now_ms):  # peers would not store it, so it could not be revoked
        raise NotPermitted(
            "the record's start time is in the future", hint="compare the clocks of both nodes"
        )
    former = service.trust.chain_of(old.id)
    is_expired = former is None or former.not_after_ms < now_ms
    if is_node and is_expired and service.vouching.has_policy(now_ms):
        # Policies take effect without waiting for expired nodes. A renewal adds the policy
        # epoch that the node must learn before it writes. A rotation record lacks that epoch.
        raise NotPermitted("the node's record has expired", hint="run `hive up` to renew it first")
    service.allowance.require(record, now_ms, is_rebirth=False)
    issuer, held = _issuer_of(service, record)
    revealed = Signature(letter.key.digest, letter.signature)
    proposed = Signed(record, letter.body, (revealed,), RecordId(subject))
    made = countersign(proposed, held).to_bytes()
    leaf = b""
    if isinstance(record, NodeRecord):
        leaf = issue_leaf(record, issuer.record, held)
    return RenewalReply((*service.path_to(issuer.id), made), leaf, ""), made


def _require_unrevoked(service: IssuerService, record: RecordId) -> Signed[Record]:
    """Returns a record of this organisation. Raises if it is unknown, foreign or revoked."""
    signed, chain = service.trust.recalled(record), service.trust.chain_of(record)
    if signed is None or chain is None:
        raise StateError("the previous record is unknown to this node")
    if chain.org != service.org:
        raise NotPermitted("the record belongs to another organisation")
    if service.trust.is_locally_revoked(chain):
        raise NotPermitted("the record was revoked", hint=REVIVAL_HINT)
    return signed


def _require_successor(
    letter: RotationLetter, record: NodeRecord | AgentRecord, old: Signed[Record]
) -> None:
    """Raises unless the record differs from the previous one only as a rotation allows."""
    if type(record) is not type(old.record) or record != next_generation(
        RecordId(signer_id_of(record) or b""),
        cast("Signed[NodeRecord]", old),
        key=letter.key,
        next_digest=record.next_key_digest,
        now_ms=record.not_before_ms,
        datagram_key=getattr(record, "datagram_key", b""),
        custody_class=record.custody_class if isinstance(record, AgentRecord) else "",
    ):
        raise NotPermitted("a rotation may change only keys and dates")


def _end_of_former(
    service: IssuerService,
    letter: RotationLetter,
    collected: CollectedHeads,
    extended: RevocationRecord | None,
) -> tuple[RenewalReply, bytes]:
    found = service.newest_of(letter.key, service.org)
    new = service.trust.recalled(found) if found else None
    if new is None or not isinstance(new.record, NodeRecord | AgentRecord):
        raise StateError("no member of this organisation has this key")
    _require_signed(letter, RevocationRecord.id_of(letter.body), RevocationRecord.LABEL)
    known = end_of(service.trust, new.record)
    before = service.trust.recalled(known) if known else None
    if before is not None:
        return RenewalReply((before.to_bytes(),), b"", ""), b""
    record = revocation_in(letter)
    signer = RecordId(record.signer_record)
    if _terms(record) != _terms(end_of_former(signer, new.record, (), record.at_ms)):
        raise NotPermitted("a rotation may revoke only the previous generation")
    _, held = _issuer_of(service, record)
    if extended is None:
        if record != end_of_former(signer, new.record, record.seal, record.at_ms):
            raise NotPermitted("a rotation may revoke only the previous generation")
        own = seal_of(service.reader, heads_to_seal(service.reader, new.record), collected)
        extended = extend_seal(record, new.record, record.seal, own)
    made = sign_record(extended, held).to_bytes()
    return RenewalReply((made,), b"", ""), made


def revocation_in(letter: RotationLetter) -> RevocationRecord:
    """The revocation, of either version, that a letter asks for. Raises `MalformedFrame`."""
    return cast("RevocationRecord", parse_body_untrusted(letter.body))


def _terms(record: RevocationRecord) -> tuple[object, ...]:
    return record.federation, record.org, record.subject, record.generation, record.reason


def extend_seal(
    asked: RevocationRecord,
    new: NodeRecord | AgentRecord,
    seal: Iterable[SealEntry],
    own: Iterable[SealEntry],
) -> RevocationRecord:
    """The revocation with a seal that also keeps the writes that this node and other holders have.

    Otherwise whoever stole the key could cut those writes off by sending a shorter seal.
    """
    found = {entry.chain: entry for entry in seal}
    for entry in own:
        if entry.chain not in found or found[entry.chain].last_sequence < entry.last_sequence:
            found[entry.chain] = entry
    return end_of_former(RecordId(asked.signer_record), new, found.values(), asked.at_ms)


def _require_signed(letter: RotationLetter, subject: Digest, label: str) -> None:
    if not is_sound(letter.key) or not verify(letter.key, label, subject, letter.signature):
        raise NotPermitted("the request is not signed by the key that it reveals")


def _issuer_of(
    service: IssuerService, record: NodeRecord | AgentRecord | RevocationRecord
) -> tuple[Signed[IssuerRecord], StoredKey]:
    """The issuer that the record names, if it is valid and this node holds its key."""
    found = service.issuer(signer_id_of(record) or b"")
    if found is None:
        raise NotPermitted("this node does not hold the requested issuer's key")
    return found
