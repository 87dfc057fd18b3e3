"""Carries an organisation's revocations into its new federation, for the nodes that follow it.

A node that was off during a revocation would otherwise issue the revoked agent again. So the moving
node signs each revocation again there, with the old subject and seal. It revokes no identity of the
new federation, but replicates like any other.

The node that moves first also signs a *marker*: a revocation of the old organisation, whose
`generation` is the number of revocations with the same date. A following node carries nothing
over until it has a marker and that many revocations, or its operator has confirmed its own.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator
from typing import Final, cast

import trio

from hive.api.admin.agents import admit_own
from hive.errors import StateError
from hive.memory.deltas.delta import Delta
from hive.memory.deltas.receipt import parse_receipt_untrusted
from hive.moving.plan import Plan
from hive.node.node import Node
from hive.node.standbys.kind import VALUE_BYTES_MAX
from hive.node.standbys.kinds.moved_agents import MissedRevocations, offer_revocation
from hive.node.trust import signing
from hive.node.workloads.enrolment import moved_workload
from hive.trust.envelope import Signed, page_envelopes, sign_record
from hive.trust.records import (
    IssuerRecord,
    NodeRecord,
    PagedRevocation,
    RevocationRecord,
    SealEntry,
    sealed_count,
)
from hive.trust.revocation import RETIRED, ROTATED, make_revocation
from hive.trust.verification.state import TrustState
from hive.wire.ids import Inception, RecordId

CARRIED_COUNT_MAX: Final = 4_096
"""Below what an issuer may sign in a new federation. With more, no marker is signed."""
MARKER_WAIT_S: Final = 20
CONFIRMED_MS: Final = 3_600_000
"""How long the operator's confirmation stands in for a marker."""
POLL_S: Final = 0.1


def _revocations(node: Node) -> list[Signed[RevocationRecord]]:
    """Those within the node's organisation. A rotation ends no identity, so it is left out."""
    found = cast("tuple[Signed[RevocationRecord], ...]", node.trust.records_of(RevocationRecord))
    own = (each for each in found if each.record.org == node.own.org != each.record.subject)
    return [each for each in own if each.record.reason != ROTATED]


def _had_effect(trust: TrustState, signed: Signed[RevocationRecord]) -> bool:
    """False if its signer had no authority over the subject, which a move must not give it."""
    record = signed.record
    signer = trust.recalled(RecordId(record.signer_record))
    if signer and isinstance(signer.record, NodeRecord):
        chains = (trust.chain_of(x.id) for x in trust.named(record.subject.hex(), trust.now_ms))
        return any(signed.id in trust.revocations_of(each) for each in chains if each)
    issuers = (getattr(each.record, "inception", b"") for each in trust.records_of(IssuerRecord))
    return not (signer and isinstance(signer.record, IssuerRecord) and record.subject in issuers)


def _seal_of(trust: TrustState, signed: Signed[RevocationRecord]) -> Iterator[SealEntry]:
    yield from signed.record.seal
    for held in list(trust.seal_pages.ranges(signed.id)):
        if page := trust.seal_pages.page(signed.id, held):
            yield from page.entries


def _terms(record: RevocationRecord) -> tuple[object, ...]:
    return record.subject, record.generation, record.reason, sealed_count(record)


def has_colleague_moved(old: Node, new: Node) -> bool:
    """Whether another node has signed the marker. An interrupted move finds its own there too."""
    markers = (signed.record for signed in _revocations(new))
    signers = (
        new.trust.recalled(RecordId(marker.signer_record))
        for marker in markers
        if marker.subject == old.own.org
    )
    return any(
        getattr(signer.record, "inception", b"") != new.own.inception
        for signer in filter(None, signers)
    )


async def offer_missed_revocations(old: Node, new: Node) -> None:
    """Lets the node that moved first verify the revocations that it lacks. Precedes their carrying.

    Of several for one subject, the one that covers the most keys is offered.
    """
    present = {_terms(each.record) for each in _revocations(new)}
    missed = [
        each
        for each in _revocations(old)
        if _terms(each.record) not in present and _had_effect(old.trust, each)
    ]
    missed.sort(key=lambda each: (each.record.reason == RETIRED, each.record.generation))
    writes = list(map(offer_revocation, missed[-CARRIED_COUNT_MAX:]))
    if writes := [write for write in writes if len(write.value) <= VALUE_BYTES_MAX]:
        await trio.to_thread.run_sync(new.store.apply, writes)
        keys = [write.name.encode() for write in writes]
        new.standbys.digests.changed(MissedRevocations.name, keys)


async def carry_revocations(old: Node, new: Node, plan: Plan) -> list[str]:
    """Signs the revocations that the new federation lacks. Returns their subjects' names."""
    is_alone = all(tenure.entry.member.node == old.own.inception for tenure in old.roster.history())
    present = {_terms(each.record) for each in _revocations(new)}
    wanted = [
        (each.record.subject, each.record.generation, each.record.reason, each)
        for each in ([] if is_alone and plan.survey["is_personal"] else _revocations(old))
        if _terms(each.record) not in present and _had_effect(old.trust, each)
    ]
    at_ms = signing.record_time_ms()
    workloads = [
        moved_workload(each["name"])
        for each in plan.survey["agents"]
        if each["origin"] and (plan.offer.is_new_org or plan.is_following)
        if old.trust.is_ever_revoked(old.own.org, bytes.fromhex(each["inception"]))
        if not new.trust.is_ever_revoked(new.own.org, moved_workload(each["name"]))
    ][-CARRIED_COUNT_MAX // 2 :]
    carried = wanted[len(workloads) - CARRIED_COUNT_MAX :]
    # A repeated revocation gives the same record again, which the marker must count only once.
    signed = {await _sign(new, workload, 0, RETIRED, at_ms) for workload in workloads}
    for subject, generation, reason, source in carried:
        signed.add(
            await _sign(new, subject, generation, reason, at_ms, _seal_of(old.trust, source))
        )
    is_marked = not wanted and new.trust.is_ever_revoked(new.own.org, old.own.org)
    is_complete = len(carried) == len(wanted)
    has_followers = not (plan.is_following or (is_alone and plan.survey["is_personal"]))
    if has_followers and is_complete and not is_marked:
        await _sign(new, old.own.org, len(signed), RETIRED, at_ms)
    named = (old.trust.named(subject.hex(), at_ms)[-1:] for subject, *_ in carried)
    return sorted({each.record.name for found in named for each in found})


async def _sign(
    new: Node,
    subject: bytes,
    generation: int,
    reason: str,
    at_ms: int,
    seal: Iterable[SealEntry] = (),
) -> RecordId:
    signer, key = new.identity.issuer_service.require_agent_parent()
    draft = make_revocation(
        federation=new.federation,
        org=new.own.org,
        signer_record=signer.id,
        subject=Inception(subject),
        generation=generation,
        reason=reason,
        at_ms=at_ms,
        seal=seal,
    )
    revocation, pages = new.facades.seals.fitted(draft)
    signed = await signing.run(sign_record, revocation, key)
    await admit_own(new, [signed.to_bytes(), *page_envelopes(signed.id, pages)])
    return signed.id


async def wait_for_revocations(old: Node, new: Node) -> None:
    """Waits until a following node has those of the first node. Raises `StateError`."""
    deadline = trio.current_time() + MARKER_WAIT_S
    while not _has_all(old, new):
        if 0 <= signing.record_time_ms() - old.access.confirmation.operator_ms <= CONFIRMED_MS:
            return
        if trio.current_time() > deadline:
            raise StateError(
                "the node that moved first has not sent the organisation's revocations, so this "
                "one might bring a revoked agent back",
                hint="check that it runs. If it moved with an earlier release or had more than "
                f"{CARRIED_COUNT_MAX:,} revocations, compare `hive agent list` here with what was "
                "revoked, and run `hive confirm-revocations` here",
            )
        await trio.sleep(POLL_S)


def _has_all(old: Node, new: Node) -> bool:
    found = _revocations(new)
    markers = [each.record for each in found if each.record.subject == old.own.org]
    counts = Counter(each.record.at_ms for each in found)
    paged = (each.id for each in found if isinstance(each.record, PagedRevocation))
    is_whole = all(counts[each.at_ms] > each.generation for each in markers)
    return bool(markers) and is_whole and not any(map(new.trust.seal_pages.missing, paged))


class CarriedRevocations:
    """Applies the revocations in the new federation to the old home's records and deltas."""

    def __init__(self, old: Node, new: Node) -> None:
        self._old, self._new = old, new
        self._by_subject: dict[bytes, list[Signed[RevocationRecord]]] = {}
        for each in _revocations(new):
            if each.record.subject != old.own.org:
                self._by_subject.setdefault(each.record.subject, []).append(each)

    def __bool__(self) -> bool:
        return bool(self._by_subject)

    def of(self, record: bytes) -> list[RecordId]:
        """The revocations of an old record, or of one above it."""
        trust = self._old.trust
        chain = trust.chain_of(RecordId(record))
        return [
            each.id
            for subject in (chain.subjects if chain else ())
            for each in self._by_subject.get(subject.inception, ())
            if subject.generation <= each.record.generation or each.record.reason == RETIRED
        ]

    def refuses(self, queued: Delta) -> bool:
        """Whether the author or the node of a write in the outbox was revoked."""
        return bool(self.of(queued.header.leaf) or self.of(self._old.own.record))

    def cuts_off(self, delta: Delta) -> bool:
        """Whether a stored delta is beyond the seal of its author or its node."""
        header, found = delta.header, self.of(delta.header.leaf)
        if delta.receipt:
            found += self.of(parse_receipt_untrusted(delta.receipt).receipt.node_record)
        ends = (self._new.trust.seal_entry(each, header.chain) for each in found)
        position = header.sequence, delta.id
        return any(
            end is None
            or (header.sequence >= end.last_sequence and position != (end.last_sequence, end.head))
            for end in ends
        )
