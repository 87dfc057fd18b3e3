"""The ingress checks, steps 0–13: the only way a delta enters a node (P1).

Checks run in the order of `STEPS`, cheapest first. Refusals, metrics and tests use the same
numbers. `begin` runs steps 0–9, the driver verifies signatures, and `conclude` runs steps 10–13.

    0  session, budget, frame cap          7  epochs and lease          (void)
    1  typed decode                        8  freshness, revocations, seals, forks
    2  canonical form                      9  chain of records known and verified
    3  label, version, federation         10  signatures, body against commitment
    4  not in the verified-seen set       11  continues its log, else gap or fork
    5  namespace, capability, region      12  policy                    (void)
    6  receipt, validity window, clock    13  durability; 7 and 8 again

Time-dependent steps judge a peer's delta by its admission receipt and use the local clock only for
local writes, so all honest peers reach the same verdict (P9). Step 5 requires the signed regions to
match the namespace's policy (P7). Steps 7 and 12 judge a delta by the epochs in its header,
and step 12 also by later policies unless it is within their watermarks (`hive.policy.watermarks`).

The verdict is `Passed`, `Refusal` (not stored or forwarded), `Waiting` (something is missing),
`Voided` (valid but against policy or epoch; only the header is kept), `Forked` or `BodyBrought`.
The product always runs all of `STEPS`; tests omit one at a time to show that each is needed.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

from hive.errors import MalformedFrame
from hive.memory.deltas.audit import is_signed_by_its_node
from hive.memory.deltas.authority import is_for_departed
from hive.memory.deltas.bodies import ForgetBody
from hive.memory.deltas.delta import ACTION_OF, DELTA_BYTES_MAX, Header, Kind, commitment_of
from hive.memory.deltas.log import Continuation, Head, State, continuation
from hive.memory.deltas.receipt import Receipt
from hive.memory.deltas.run import Run, decode_run_typed, name_in_untrusted
from hive.memory.deltas.succession import Proof
from hive.memory.namespaces import is_namespace
from hive.policy.decisions import APPROVAL, DENY
from hive.policy.epochs import FIRST_EPOCH
from hive.protocol import refusals
from hive.protocol.ingress.verdicts import (
    LACKS,
    PARTED,
    PASSED,
    Arrival,
    BodyBrought,
    Forked,
    Judgement,
    Passed,
    Step,
    Verdict,
    View,
    Voided,
    Waiting,
    reaches_further,
)
from hive.protocol.machine import Check
from hive.protocol.refusals import Refusal
from hive.trust.identity.departures import departures
from hive.trust.verdicts import Sealed, Undecided
from hive.trust.verification.chain import Chain
from hive.wire.clock import (
    HLC_AHEAD_MS_MAX,
    MILLISECOND_US,
    SECOND_US,
    Now,
    hlc_wall_ms,
    is_too_far_ahead,
)
from hive.wire.ids import DeltaId, RecordId
from hive.wire.version import NEW_FORMATS

# ── 0 · live session, budget, frame cap ────────────────────────────────────────────────────


def session_is_live(judgement: Judgement, view: View) -> Verdict | None:
    """The sender is connected. A deferred arrival passes, because it was checked on receipt."""
    arrival = judgement.arrival
    if arrival.sender is None or arrival.was_let_in or view.sessions(arrival.sender):
        return None
    return Refusal(refusals.NO_SESSION)


def frame_is_small(judgement: Judgement, view: View) -> Verdict | None:
    if len(judgement.arrival.untrusted) <= DELTA_BYTES_MAX:
        return None
    return Refusal(refusals.FRAME_TOO_LARGE, f"{len(judgement.arrival.untrusted)} bytes")


def is_within_budget(judgement: Judgement, view: View) -> Verdict | None:
    arrival = judgement.arrival
    if arrival.sender is None or arrival.is_charged:
        return None
    size = len(arrival.untrusted)
    lack = view.budgets.pay(arrival.sender, size, 1, judgement.now.monotonic_us)
    return None if lack is None else Refusal(LACKS[lack])


def signatures_are_paid(judgement: Judgement, view: View) -> Verdict | None:
    """Charges for a run's remaining signatures. Step 0 charged for one before decoding."""
    sender, more = judgement.arrival.sender, judgement.run.signature_count - 1
    if sender is None or judgement.is_charged:
        return None
    lack = view.budgets.pay(sender, 0, more, judgement.now.monotonic_us)
    judgement.is_paid_in_full = lack is None
    return None if lack is None else Refusal(LACKS[lack])


# ── 11 · no truncation of the log is in progress ───────────────────────────────────────────


def log_is_open(judgement: Judgement, view: View) -> Verdict | None:
    """A log that is being truncated cannot be extended until the last batch is submitted."""
    run, store = judgement.run, view.store
    if not store.cuts.is_closed(run.chain):
        return None
    head = store.head(run.chain)
    if head is not None and run.first.sequence <= head.sequence:
        return None
    if judgement.is_own:
        return Refusal(refusals.BEING_CUT)
    return Waiting(refusals.BEING_CUT, until_us=judgement.now.wall_us + SECOND_US)


# ── 13 · quota ─────────────────────────────────────────────────────────────────────────────


def is_within_quota(judgement: Judgement, view: View) -> Verdict | None:
    """The author's organisation has quota left. A stored delta is charged only for a new body."""
    leaf, run, store = judgement.leaf, judgement.run, view.store
    if leaf is None:
        return None
    if not store.holds(run):
        lack = view.quotas.exceeded_limit(leaf.org, run)
    elif judgement.void is None and store.state(run.ids[0]) is State.VOID:
        lack = view.quotas.limit_exceeded_by_body(run.opening, len(run.opening.body))
    else:
        return None
    return judgement.of_one(Refusal(refusals.OVER_QUOTA, lack)) if lack else None


def namespace_is_well_formed(judgement: Judgement, view: View) -> Verdict | None:
    if is_namespace(judgement.header.namespace):
        return None
    return Refusal(refusals.BAD_NAMESPACE, judgement.header.namespace[:64])


def policy_is_known(judgement: Judgement, view: View) -> Verdict | None:
    """A delta with a lease was written under a policy, which may not have arrived here yet.

    All deltas from peers wait while the governance log is being fetched. Otherwise agents could
    read them before their policy arrives. A policy that a reset dropped never arrives, so step 7
    voids its deltas, and their logs can continue.
    """
    header = judgement.header
    is_new_write = judgement.is_own and header.kind != Kind.READS
    if is_new_write and view.access.policies.is_unreadable(header.namespace):
        return Refusal(refusals.POLICY_UNREADABLE, header.namespace)
    if not judgement.is_own and view.access.policies.is_syncing():
        return Waiting(refusals.POLICY_UNKNOWN, until_us=judgement.now.wall_us + SECOND_US // 4)
    is_governed = header.lease or header.kind == Kind.READS
    if is_governed and max(header.epochs, default=0) > view.access.policies.newest_epoch:
        is_dropped = view.access.policies.were_dropped(header.namespace, header.epochs)
        return None if is_dropped else Waiting(refusals.POLICY_UNKNOWN)
    return None


def namespace_is_not_retired(judgement: Judgement, view: View) -> Verdict | None:
    if view.access.policies.is_retired(judgement.header.namespace):
        return Refusal(refusals.NAMESPACE_RETIRED, judgement.header.namespace)
    return None


def region_is_admissible(judgement: Judgement, view: View) -> Verdict | None:
    """This node's region may hold the delta. If not, not even its id is kept."""
    return view.access.region_refusal(judgement.header)


def residency_matches_policy(judgement: Judgement, view: View) -> Verdict | None:
    if view.access.has_expected_regions(judgement.header, judgement.leaf):
        return None
    return Refusal(refusals.RESIDENCY_UNLAWFUL, ", ".join(judgement.header.residency))


FIRST_CONCLUDING_STEP: Final = 10
POLICY_STEP: Final = 12
LAST_STEP: Final = 13


# ── 1 · typed decode  2 · canonical form  3 · label, version, federation ───────────────────


def decodes(judgement: Judgement, view: View) -> Verdict | None:
    try:
        judgement.decoded(decode_run_typed(judgement.arrival.untrusted))
    except MalformedFrame as error:
        return Refusal(refusals.MALFORMED, str(error))
    return None


def is_canonical(judgement: Judgement, view: View) -> Verdict | None:
    assert judgement.undecoded is not None
    return None if judgement.undecoded.is_canonical else Refusal(refusals.NOT_CANONICAL)


def label_is_ours(judgement: Judgement, view: View) -> Verdict | None:
    assert judgement.undecoded is not None
    return None if judgement.undecoded.is_ours else Refusal(refusals.WRONG_LABEL)


def federation_is_ours(judgement: Judgement, view: View) -> Verdict | None:
    if judgement.header.federation == view.federation:
        return None
    return Refusal(refusals.WRONG_FEDERATION)


# ── 4 · not in the verified-seen set ───────────────────────────────────────────────────────


def is_new(judgement: Judgement, view: View) -> Verdict | None:
    """Logs have no gaps, so a delta above its log's head is always new."""
    run = judgement.run
    head = view.store.head(run.chain)
    if head is None or run.first.sequence > head.sequence or view.store.is_replacement(run):
        return None
    if run.count > 1:
        return Refusal(refusals.DUPLICATE) if _is_held(run, head, view) else PARTED
    delta = run.opening
    held = view.store.delta(delta.id)
    if held is None:
        return None
    state = view.store.state(delta.id)
    if state is State.LIVE and not held.body and delta.body and not view.store.has_ended(delta.id):
        fits = commitment_of(delta.body) == delta.header.commitment
        if not fits:
            return Refusal(refusals.BODY_MISMATCH)
        refusal = organisation_may_hold(judgement, view) or _owners_approved(judgement, view)
        return refusal or BodyBrought()
    if delta.body == held.body and view.store.is_unapplied_forget(held):
        return BodyBrought()
    if state is State.VOID and (delta.receipt != held.receipt or _may_be_held(delta.header, view)):
        return None
    if reaches_further(delta, held, view.trust):
        return None
    return Refusal(refusals.DUPLICATE)


def _may_be_held(header: Header, view: View) -> bool:
    """Whether a void delta may be waiting for a watermark, so that it must be checked again."""
    policies = view.access.policies
    return policies.protocol >= NEW_FORMATS and bool(policies.of(header.namespace))


def _is_held(run: Run, head: Head, view: View) -> bool:
    """Whether every delta of the run is stored, undamaged and with its body."""
    if run.last_sequence > head.sequence or any(view.store.damaged.have(run.ids)):
        return False
    return view.store.at(run.chain, run.last_sequence) == run.ids[-1] and view.store.is_whole(run)


# ── 5 · namespace grammar; the leaf covers namespace, action, region ───────────────────────


def records_are_resolved(judgement: Judgement, view: View) -> Verdict | None:
    """Looks up the trust chains. Step 9 requests missing ones, and the delta is then rechecked."""
    judgement.leaf = view.trust.chain_of(RecordId(judgement.header.leaf))
    judgement.writer = view.trust.chain_of(_writer_record(judgement, view))
    judgement.snapshot = view.snapshot
    return None


def leaf_covers(judgement: Judgement, view: View) -> Verdict | None:
    header = judgement.header
    leaf, writer = judgement.leaf, judgement.writer
    if leaf is None or writer is None:
        return None
    if is_signed_by_its_node(header, leaf):
        return None
    if leaf.kind not in ("agent", "session") or leaf.identity != header.author:
        return Refusal(refusals.NOT_COVERED, "the leaf is not a record of the author")
    at_ms = judgement.admitted_at_ms
    actions = [ACTION_OF[kind] for kind in dict.fromkeys(judgement.run.kinds)]
    allowed = [
        any(one.allows(action, header.namespace, writer.region, at_ms) for one in leaf.capabilities)
        for action in actions
    ]
    if all(allowed):
        return None
    refusal = Refusal(refusals.NOT_COVERED, f"{leaf.name} in {header.namespace}")
    return PARTED if any(allowed) else refusal


def organisation_may_hold(judgement: Judgement, view: View) -> Verdict | None:
    """This organisation may hold the namespace (P15).

    The sender is not penalised, because it may have other records of who holds it.
    """
    if view.access.is_holder(judgement.header.namespace):
        return None
    return Refusal(refusals.NOT_A_HOLDER)


def _writer_record(judgement: Judgement, view: View) -> RecordId:
    if judgement.receipt is not None:
        return RecordId(judgement.receipt.receipt.node_record)
    return view.writer_record()


# ── 6 · receipt, validity window, clocks ───────────────────────────────────────────────────


def receipt_is_there(judgement: Judgement, view: View) -> Verdict | None:
    if judgement.is_own or judgement.receipt is not None:
        return None
    return Refusal(refusals.RECEIPT_MISSING)


def receipt_is_the_writers(judgement: Judgement, view: View) -> Verdict | None:
    header, proof, writer = judgement.header, judgement.receipt, judgement.writer
    if writer is not None and (writer.kind != "node" or writer.identity != header.writer):
        return Refusal(refusals.RECEIPT_FOREIGN, "not admitted by the writer")
    if proof is None:
        return None
    is_same = proof.receipt.federation == view.federation and proof.receipt.node == header.writer
    if is_same and judgement.run.is_covered(proof):
        return None
    return Refusal(refusals.RECEIPT_FOREIGN)


def leaf_was_valid(judgement: Judgement, view: View) -> Verdict | None:
    leaf, run = judgement.leaf, judgement.run
    if leaf is None:
        return None
    was_valid = partial(_was_valid, judgement, view, leaf)
    if not was_valid(judgement.admitted_at_ms):
        return _expired(refusals.LEAF_NOT_VALID, leaf, judgement)
    if was_valid(hlc_wall_ms(run.first.hlc)) and was_valid(hlc_wall_ms(run.last_stamp)):
        return None
    return judgement.of_one(Refusal(refusals.LEAF_NOT_VALID, leaf.name))


def writer_was_valid(judgement: Judgement, view: View) -> Verdict | None:
    writer = judgement.writer
    if writer is None or _was_valid(judgement, view, writer, judgement.admitted_at_ms):
        return None
    return _expired(refusals.WRITER_NOT_VALID, writer, judgement)


def _was_valid(judgement: Judgement, view: View, chain: Chain, at_ms: int) -> bool:
    return chain.is_valid_at(at_ms) or view.access.had_own_authority(chain, judgement.header, at_ms)


def _expired(reason: refusals.Reason, chain: Chain, judgement: Judgement) -> Verdict:
    """Under a void record the sender may know a later cover, which it sends with the chain."""
    if chain.is_under_void_record and not judgement.is_own:
        return Waiting(refusals.CHAIN_UNKNOWN, records=(chain.leaf,))
    return Refusal(reason, _expired_part(chain, judgement))


def _expired_part(chain: Chain, judgement: Judgement) -> str:
    if chain.is_valid_within_org_at(judgement.admitted_at_ms):
        return f"the membership of {chain.org_name} has expired, so only private namespaces work"
    return chain.name


def stamp_fits_admission(judgement: Judgement, view: View) -> Verdict | None:
    if hlc_wall_ms(judgement.run.last_stamp) <= judgement.admitted_at_ms + HLC_AHEAD_MS_MAX:
        return None
    return judgement.of_one(Refusal(refusals.STAMP_AHEAD))


def is_not_from_the_future(judgement: Judgement, view: View) -> Verdict | None:
    wall_us, last = judgement.now.wall_us, judgement.run.last_stamp
    ahead_us = judgement.admitted_at_ms * MILLISECOND_US - wall_us
    if ahead_us > HLC_AHEAD_MS_MAX * MILLISECOND_US:
        return Refusal(refusals.FROM_THE_FUTURE)
    if is_too_far_ahead(last, wall_us):
        return judgement.of_one(Refusal(refusals.FROM_THE_FUTURE))
    due_us = max(judgement.admitted_at_ms, hlc_wall_ms(last)) * MILLISECOND_US
    if not judgement.is_own and due_us > wall_us:
        return Waiting(refusals.FROM_THE_FUTURE, until_us=due_us)
    return None


def own_clock_is_sane(judgement: Judgement, view: View) -> Verdict | None:
    if not judgement.is_own or not view.freshness.is_clock_ahead(judgement.now):
        return None
    return Refusal(refusals.CLOCK_AHEAD)


# ── 7 · epochs and the writer's lease ──────────────────────────────────────────────────────


def epochs_are_in_force(judgement: Judgement, view: View) -> Verdict | None:
    header = judgement.header
    if judgement.receipt is not None:
        receipt = judgement.receipt.receipt
        if (receipt.epochs, receipt.lease) != (header.epochs, header.lease):
            return judgement.of_one(Voided(refusals.WRONG_EPOCH))
    gate, policy = view.access.gate, view.access.policies.of(header.namespace)
    if header.kind == Kind.READS:  # the read has happened, whichever policy its node knew
        return None if policy.was_audited(header.epochs) else Voided(refusals.WRONG_EPOCH)
    may_write = not (judgement.is_own and policy) or (
        gate.is_current(header) and gate.has_lease(header.namespace, judgement.now)
    )
    if not may_write:
        return Refusal(refusals.NO_LEASE)
    is_leased = header.lease and header.epochs != (FIRST_EPOCH,) and policy.had(header.epochs)
    is_known = is_leased or view.epochs.permits(header.epochs, header.lease)
    if is_known and not (
        policy and policy.is_stale(header.epochs[-1], hlc_wall_ms(judgement.run.last_stamp))
    ):
        return None
    return judgement.of_one(Voided(refusals.WRONG_EPOCH))


def log_is_current_for_forget(judgement: Judgement, view: View) -> Verdict | None:
    """A peer's forget waits while this node may lack a policy that would hold it."""
    access, header = view.access, judgement.header
    if header.kind != Kind.FORGET or access.policies.protocol < NEW_FORMATS or judgement.is_own:
        return None
    is_current = access.gate.has_lease(header.namespace, judgement.now)
    if is_current or judgement.void or view.is_import(judgement.arrival.sender):
        return None
    return Waiting(refusals.POLICY_UNKNOWN, until_us=judgement.now.wall_us + SECOND_US)


# ── 8 · freshness, revocations, seals, forks ───────────────────────────────────────────────


def is_fresh(judgement: Judgement, view: View) -> Verdict | None:
    if not judgement.is_own or view.freshness.is_fresh(judgement.now):
        return None
    header = judgement.header
    if header.kind == Kind.READS or view.may_write_stale(header.namespace, judgement.now):
        return None
    return Refusal(refusals.NOT_FRESH, view.freshness.described(judgement.now))


def is_not_revoked(judgement: Judgement, view: View) -> Verdict | None:
    """A seal keeps a prefix of the log, so if a run's last delta is valid, all of it is."""
    run = judgement.run
    if not view.trust.revocation_index:
        return None
    is_new = judgement.is_own and judgement.receipt is None
    if is_new and (departed := view.access.exit_refusal(judgement.header.namespace)):
        return departed
    verdict: Verdict | None = None
    for chain in (judgement.leaf, judgement.writer):
        if chain is None:
            continue
        standing = view.trust.local_standing(chain, run.chain, run.last_sequence, run.ids[-1])
        if isinstance(standing, Sealed):
            first = view.trust.local_standing(chain, run.chain, run.first.sequence, run.ids[0])
            refusal = Refusal(refusals.REVOKED, standing.reason)
            return refusal if isinstance(first, Sealed) else PARTED
        if isinstance(standing, Undecided):
            verdict = Refusal(refusals.REVOKED) if is_new else Waiting(refusals.SEAL_UNKNOWN)
    return verdict


def is_not_quarantined(judgement: Judgement, view: View) -> Verdict | None:
    run, leaf = judgement.run, judgement.leaf
    if leaf is None:
        return None
    if judgement.is_own and view.quarantine.has_author(leaf.identity, leaf.generation):
        return Refusal(refusals.QUARANTINED)
    excludes, generation = view.quarantine.excludes, leaf.generation
    if run.chain in (withdrawn := view.quarantine.withdrawn):
        found = [withdrawn.covers(delta.header, generation) for delta in run.deltas]
        if any(found):
            return Refusal(refusals.WITHDRAWN) if all(found) else PARTED
    if not excludes(run.chain, run.last_sequence, generation):
        return None
    if excludes(run.chain, run.first.sequence, generation):
        return Refusal(refusals.QUARANTINED)
    return PARTED


# ── 9 · the chains of author and writer ────────────────────────────────────────────────────


def chains_are_known(judgement: Judgement, view: View) -> Verdict | None:
    missing = []
    for chain, record in (
        (judgement.leaf, RecordId(judgement.header.leaf)),
        (judgement.writer, _writer_record(judgement, view)),
    ):
        if chain is not None:
            continue
        sender = judgement.arrival.sender
        if sender is not None and (sender, record) in view.refused_leaves:
            return Refusal(refusals.CHAIN_REFUSED)
        missing.append(record)
    return Waiting(refusals.CHAIN_UNKNOWN, records=tuple(missing)) if missing else None


# ── 10 · signatures, then the body against its commitment ──────────────────────────────────


def is_signed_by_author(judgement: Judgement, view: View) -> Verdict | None:
    if judgement.is_signed:
        return None
    return judgement.of_one(Refusal(refusals.FORGED_SIGNATURE))


def receipt_is_signed(judgement: Judgement, view: View) -> Verdict | None:
    if judgement.receipt is None or judgement.is_receipt_signed:
        return None
    return Refusal(refusals.FORGED_RECEIPT)


def body_fits(judgement: Judgement, view: View) -> Verdict | None:
    return None if judgement.run.fits_bodies() else Refusal(refusals.BODY_MISMATCH)


# ── 11 · continues its log ─────────────────────────────────────────────────────────────────


def continues_log(judgement: Judgement, view: View) -> Verdict | None:
    run, sequence = judgement.run, judgement.header.sequence
    head = view.store.head(run.chain)
    is_behind = head is not None and sequence <= head.sequence
    if is_behind and (run.count > 1 or view.store.is_replacement(run)):
        return is_new(judgement, view)
    held_here = view.store.at(run.chain, sequence) if is_behind else None
    match continuation(run.ids[0], run.first, head, held_here):
        case Continuation.NEXT:
            return None if run.is_ascending else PARTED
        case Continuation.GAP:
            return Waiting(refusals.GAP)
        case Continuation.FORK:
            assert held_here is not None
            return Forked(held_here)
        case Continuation.BROKEN:
            return judgement.of_one(Refusal(refusals.BROKEN_CHAIN))
        case Continuation.HELD:
            held = view.store.delta(run.ids[0])
            if held and reaches_further(run.opening, held, view.trust):
                return None
            if view.store.state(run.ids[0]) is State.VOID:
                return None
            return is_new(judgement, view) or Refusal(refusals.DUPLICATE)


# ── 12 · policy   13 · durability; 7 and 8 again ───────────────────────────────────────────


def _owners_approved(judgement: Judgement, view: View) -> Verdict | None:
    """A forget of a departed organisation's deltas waits for the approval that empowers it.

    A successor's forget needs no approval, but waits until this node knows of the departure.
    """
    delta = judgement.run.opening
    if (proof := Proof.in_forget(delta)) and proof.org not in departures(view.trust):
        return Waiting(refusals.POLICY_UNKNOWN, until_us=judgement.now.wall_us + 5 * SECOND_US)
    if not is_for_departed(delta) or view.access.departed_org(delta):
        return None
    if judgement.is_own:
        return Refusal(refusals.APPROVAL_REQUIRED, "the remaining owners must approve it")
    is_final = view.access.policies.precedes_reset(judgement.admitted_at_ms)
    if is_final and _knows_departure(delta.body, view):  # a reset has dropped the approval
        return judgement.of_one(Voided(refusals.APPROVAL_REQUIRED))
    return Waiting(refusals.POLICY_UNKNOWN)


def _knows_departure(forget: bytes, view: View) -> bool:
    """Whether a target's organisation is known to have left. Only then is an approval found."""
    departed = departures(view.trust)
    ids = map(DeltaId, ForgetBody.from_body_untrusted(forget).targets)
    targets = filter(None, map(view.store.delta, ids))
    return any(view.trust.org_of(RecordId(target.header.leaf)) in departed for target in targets)


def policy_allows(judgement: Judgement, view: View) -> Verdict | None:
    header, leaf = judgement.header, judgement.leaf
    if header.kind == Kind.FORGET and (unapproved := _owners_approved(judgement, view)):
        return unapproved
    if not header.lease or judgement.void or leaf is None or header.kind == Kind.READS:
        return None
    access, at_ms = view.access, judgement.admitted_at_ms
    region = judgement.writer.region if judgement.writer else ""
    for kind in dict.fromkeys(judgement.run.kinds):
        effect, reason = access.decide_write(
            leaf, kind, header.namespace, region, at_ms, header.epochs
        )
        if effect == DENY and judgement.is_own:
            return Refusal(refusals.LAW_DENIED, reason)
        if effect == DENY:
            return judgement.of_one(Voided(refusals.LAW_DENIED))
        if effect == APPROVAL and not all(
            access.policies.is_approved(header.chain, kind, each.header.commitment)
            for each in judgement.run.deltas
            if each.header.kind == kind
        ):
            if judgement.is_own:
                return Refusal(refusals.APPROVAL_REQUIRED, reason)
            if access.policies.precedes_reset(at_ms):
                return judgement.of_one(Voided(refusals.APPROVAL_REQUIRED))
            return Waiting(refusals.POLICY_UNKNOWN)
    return None


def is_within_watermark(judgement: Judgement, view: View) -> Verdict | None:
    """A delta that a later policy would refuse must be known to be older than that policy."""
    leaf, writer, watermarks = judgement.leaf, judgement.writer, view.watermarks
    if view.access.policies.protocol < NEW_FORMATS or judgement.is_own or judgement.void:
        return None
    if leaf is None or writer is None:
        return None
    run, name, at_ms = judgement.run, judgement.header.namespace, judgement.admitted_at_ms
    for kind in dict.fromkeys(run.kinds):
        watermark = watermarks.required_watermark(
            judgement.header, kind, leaf, writer.region, at_ms
        )
        last = run.last_sequence, run.ids[-1]
        if (
            watermark
            and watermarks.coverage(watermark, name, run.chain, last).length < run.last_sequence
        ):
            return judgement.of_one(Voided(refusals.BEYOND_POLICY_CUT))
    return None


def durability_is_met(judgement: Judgement, view: View) -> Verdict | None:
    """Refuses a write whose policy requires a durability class that this node lacks."""
    if judgement.is_own and judgement.header.lease:
        for policy in view.access.policies.of(judgement.header.namespace).in_force:
            for name in policy.durability:
                if name.partition(":")[0] not in view.durability.classes():
                    return Refusal(refusals.DURABILITY_NOT_MET, f"{name} is not available")
    if view.durability.is_met(judgement.header.namespace, 1):
        return None
    return Refusal(refusals.DURABILITY_NOT_MET)


def policy_still_holds(judgement: Judgement, view: View) -> Verdict | None:
    """Repeats steps 7 and 8 for a local write that is about to be acknowledged."""
    if not judgement.is_own:
        return None
    if retired := namespace_is_not_retired(judgement, view):
        return retired
    lapses = refusals.NO_LEASE, refusals.NOT_FRESH
    for check in (epochs_are_in_force, is_fresh, is_not_revoked, is_not_quarantined):
        if (verdict := check(judgement, view)) is not None:
            is_lapse = isinstance(verdict, Refusal) and verdict.reason in lapses
            return verdict if is_lapse else Refusal(refusals.LAW_CHANGED)
    return None


STEPS: Final[tuple[Step, ...]] = (
    Step(0, "session", session_is_live),
    Step(0, "frame cap", frame_is_small),
    Step(0, "budget", is_within_budget),
    Step(1, "typed decode", decodes),
    Step(2, "canonical form", is_canonical),
    Step(3, "label and version", label_is_ours),
    Step(3, "federation", federation_is_ours),
    Step(4, "verified-seen set", is_new),
    Step(5, "namespace grammar", namespace_is_well_formed),
    Step(5, "not retired", namespace_is_not_retired),
    Step(5, "policy known", policy_is_known),
    Step(5, "own region", region_is_admissible),
    Step(5, "records", records_are_resolved),
    Step(5, "residency by law", residency_matches_policy),
    Step(5, "capability", leaf_covers),
    Step(5, "own organisation", organisation_may_hold),
    Step(6, "receipt present", receipt_is_there),
    Step(6, "receipt by writer", receipt_is_the_writers),
    Step(6, "leaf validity", leaf_was_valid),
    Step(6, "writer validity", writer_was_valid),
    Step(6, "stamp against admission", stamp_fits_admission),
    Step(6, "future", is_not_from_the_future),
    Step(6, "own clock", own_clock_is_sane),
    Step(7, "epochs and lease", epochs_are_in_force),
    Step(7, "current log for a forget", log_is_current_for_forget),
    Step(8, "freshness", is_fresh),
    Step(8, "revocations and seals", is_not_revoked),
    Step(8, "quarantine", is_not_quarantined),
    Step(9, "chains", chains_are_known),
    Step(9, "budget for signatures", signatures_are_paid),
    Step(10, "author's signature", is_signed_by_author),
    Step(10, "receipt's signature", receipt_is_signed),
    Step(10, "body", body_fits),
    Step(11, "log being cut", log_is_open),
    Step(11, "log", continues_log),
    Step(12, "law", policy_allows),
    Step(12, "policy cut", is_within_watermark),
    Step(13, "quota", is_within_quota),
    Step(13, "durability", durability_is_met),
    Step(13, "7 and 8 again", policy_still_holds),
)


class Ingress:
    """Runs the steps on each arrival.

    `sift` is a fast path for steps 0 and 4. It recognises, with one hash each, the runs that are
    already stored completely, which are most of the duplicates that gossip delivers.
    """

    def __init__(self, view: View, steps: tuple[Step, ...]) -> None:
        self.view = view
        self._opening = tuple(s.run for s in steps if s.number < FIRST_CONCLUDING_STEP)
        self._concluding = tuple(s.run for s in steps if s.number >= FIRST_CONCLUDING_STEP)
        self._acknowledging = tuple(s.run for s in steps if s.number == LAST_STEP)
        self._policy = tuple(step.run for step in steps if step.number == POLICY_STEP)
        self._repeated = tuple(s.run for s in steps if 5 <= s.number < FIRST_CONCLUDING_STEP)
        self._sifts = any(step.run is is_new for step in steps)

    def sift(self, arrivals: Sequence[Arrival], now: Now) -> tuple[Sequence[Arrival], int]:
        """Returns the arrivals of one sender that need checking, and the number of duplicates."""
        sender = arrivals[0].sender
        if not self._sifts or sender is None or not self.view.sessions(sender):
            return arrivals, 0
        whole = self.view.store.are_whole([name_in_untrusted(one.untrusted) for one in arrivals])
        if not any(whole):
            return arrivals, 0
        size = sum(
            [len(one.untrusted) for one, is_whole in zip(arrivals, whole, strict=True) if is_whole]
        )
        if self.view.budgets.pay(sender, size, 0, now.monotonic_us) is not None:
            return arrivals, 0
        return [one for one, is_whole in zip(arrivals, whole, strict=True) if not is_whole], sum(
            whole
        )

    def begin(
        self, arrival: Arrival, now: Now, checked_at_ms: int = 0
    ) -> tuple[Judgement, Verdict]:
        """Runs steps 0–9. On `Passed` or `Voided`, the judgement holds the signatures to verify."""
        judgement = Judgement(arrival, now, checked_at_ms=checked_at_ms)
        verdict = self._run(self._opening, judgement)
        if isinstance(verdict, Passed | Voided):
            self._require_signatures(judgement)
        return judgement, verdict

    def conclude(self, judgement: Judgement, now: Now) -> Verdict:
        """Runs steps 10–13, after repeating 5–9 if `View.snapshot` has changed.

        Time alone changes no rights: a local write's receipt bears the time at which they were
        last checked, and peers judge it by that. A repeat moves that time forward, because the
        receipt may have to name a record of this node that has only just become valid.
        """
        judgement.now = now
        if judgement.snapshot != self.view.snapshot:
            judgement.void = None
            judgement.checked_at_ms = now.wall_us // MILLISECOND_US
            if not isinstance(verdict := self._run(self._repeated, judgement), Passed | Voided):
                return verdict
        return self._run(self._concluding, judgement)

    def acknowledge(self, judgement: Judgement) -> Verdict:
        """Repeats step 13 once the receipt is signed, just before a write is acknowledged."""
        return self._run(self._acknowledging, judgement)

    def check_policy(self, judgement: Judgement) -> Verdict:
        """Runs step 12 on a verified delta that cannot be appended to its log."""
        return self._run(self._policy, judgement)

    def _run(
        self, checks: tuple[Callable[[Judgement, View], Verdict | None], ...], judgement: Judgement
    ) -> Verdict:
        """Returns the first failing verdict. After `Voided`, the remaining checks still run."""
        view = self.view
        for check in checks:
            verdict = check(judgement, view)
            if verdict is None:
                continue
            if not isinstance(verdict, Voided):
                return verdict
            judgement.void = judgement.void or verdict
        return judgement.void or PASSED

    def _require_signatures(self, judgement: Judgement) -> None:
        """Sets the checks for step 10: the author's signatures, and the receipt's if it has one."""
        leaf, writer = judgement.leaf, judgement.writer
        if leaf is not None:
            key, claims = leaf.key, judgement.run.claims()
            found = [Check(key.algorithm, key.octets, *claim) for claim in claims]
            judgement.author_checks = tuple(found)
        if judgement.receipt is not None and writer is not None:
            key, proof = writer.key, judgement.receipt
            judgement.receipt_check = Check(
                key.algorithm, key.octets, Receipt.LABEL, proof.subject, proof.signature
            )
