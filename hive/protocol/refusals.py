"""Every way ingress can refuse: step, fault, cause and remedy.

The table is the one source for refusal reasons, metrics, `hive doctor` and the tests: a reason that
is not here does not exist. Only `Fault.SENDER` penalises the sending peer, so honest peers can
safely relay duplicates, deltas out of order or an author's fork.
"""

from __future__ import annotations

import re
from enum import Enum
from typing import Final

from hive.lazy_dataclass import dataclass


class Fault(Enum):
    """Whose fault a refusal is."""

    SENDER = "sender"
    AUTHOR = "author"
    OURSELVES = "ourselves"
    NOBODY = "nobody"


@dataclass(frozen=True, slots=True)
class Reason:
    """One reason for a refusal."""

    code: str
    step: int
    fault: Fault
    cause: str
    remedy: str


@dataclass(frozen=True, slots=True)
class Refusal:
    """A reason, with the detail of one case."""

    reason: Reason
    detail: str = ""

    @property
    def is_blamed(self) -> bool:
        """Whether to penalise the sender. Exceeding a rate limit was already its own penalty."""
        return self.reason.fault is Fault.SENDER and self.reason is not OVER_BUDGET

    @property
    def explanation(self) -> str:
        """The cause and the detail, as the text of an error."""
        cause = self.reason.cause.removesuffix(".")
        return cause[:1].lower() + cause[1:] + (f": {self.detail}" if self.detail else "")


_all: list[Reason] = []


def _reason(code: str, step: int, fault: Fault, cause: str, remedy: str) -> Reason:
    reason = Reason(code, step, fault, cause, remedy)
    _all.append(reason)
    return reason


NO_SESSION = _reason(
    "no_session",
    0,
    Fault.SENDER,
    "The data came from a peer that has no live, attested session.",
    "The peer must reconnect with a valid node record; see `hive peers`.",
)
OVER_BUDGET = _reason(
    "over_budget",
    0,
    Fault.SENDER,
    "The peer exceeded its rate limit for bytes, verifications, requests or responses.",
    "Wait for its budget to refill, or find out why the peer sends so much traffic.",
)
CROWDED = _reason(
    "crowded",
    0,
    Fault.NOBODY,
    "The peer's organisation or subnet exceeded its shared rate limit.",
    'Wait for the budget to refill. If many trusted nodes share a site, set `network = "lan"`.',
)
SHUNNED = _reason(
    "shunned",
    0,
    Fault.NOBODY,
    "The peer is temporarily blocked because its faults lowered its score below the minimum.",
    "Find out why the peer misbehaves (`hive peers`); the block expires automatically.",
)
FRAME_TOO_LARGE = _reason(
    "frame_too_large",
    0,
    Fault.SENDER,
    "The write is larger than the format allows.",
    "Split the memory into parts of at most 64 KiB of text.",
)
MALFORMED = _reason(
    "malformed",
    1,
    Fault.SENDER,
    "The bytes do not decode to a valid log entry.",
    "The sender is faulty, malicious or running an incompatible version.",
)
NOT_CANONICAL = _reason(
    "not_canonical",
    2,
    Fault.SENDER,
    "The write decodes, but is not canonically encoded.",
    "The sender is faulty, or is trying to give the same content two ids.",
)
WRONG_LABEL = _reason(
    "wrong_label",
    3,
    Fault.SENDER,
    "The signed data is not a log entry, or has an unsupported version.",
    "Check that both peers run compatible versions of hive.",
)
WRONG_FEDERATION = _reason(
    "wrong_federation",
    3,
    Fault.SENDER,
    "The write was signed for another federation.",
    "No action needed: a write cannot be moved between federations.",
)
DUPLICATE = _reason(
    "duplicate",
    4,
    Fault.NOBODY,
    "This write has already been verified and stored.",
    "No action needed.",
)
BAD_NAMESPACE = _reason(
    "bad_namespace",
    5,
    Fault.SENDER,
    "The namespace is not valid.",
    "Use 1 to 8 lower-case segments joined by '/', e.g. acme/research.",
)
NOT_COVERED = _reason(
    "not_covered",
    5,
    Fault.SENDER,
    "The agent lacks the right to do this in this namespace, or from this region.",
    "An agent keeps the rights that it was issued with. Use a new one that has this right: "
    "`hive agent issue NAME --allow PREFIX=ACTIONS`. `agent` in config.toml sets the default one.",
)
OUTSIDE_RESIDENCY = _reason(
    "outside_residency",
    5,
    Fault.SENDER,
    "The write's signed residency does not allow this node's region.",
    "No action needed on this node: the sender let data leave its jurisdiction.",
)
POLICY_UNKNOWN = _reason(
    "policy_unknown",
    5,
    Fault.NOBODY,
    "The write relies on a policy or approval that this node has not seen yet.",
    "It is deferred until the log has it. If this persists, see `hive governance status`.",
)
POLICY_UNREADABLE = _reason(
    "policy_unreadable",
    5,
    Fault.NOBODY,
    "This node cannot read a policy in force, so it serves, sends and writes nothing under it.",
    "Use another node until this one runs the same versions of hive and its libraries as the "
    "voters. Or replace the policy: `hive policy propose FILE --approve`.",
)
OUTSIDE_POLICY_REGIONS = _reason(
    "outside_policy_regions",
    5,
    Fault.NOBODY,
    "The namespace's policy does not allow this node's region.",
    "Use a node in one of the regions that `hive policy show` lists.",
)
RESIDENCY_UNLAWFUL = _reason(
    "residency_unlawful",
    5,
    Fault.AUTHOR,
    "The write's signed regions do not match the namespace's residency policy.",
    "Use the same `residency` setting on this node and the writing node.",
)
NOT_A_HOLDER = _reason(
    "not_a_holder",
    5,
    Fault.NOBODY,
    "This node's organisation may not hold the namespace, so nothing of the write is stored.",
    "Use a namespace that both organisations own. A node that sends such writes needs an upgrade.",
)
NAMESPACE_RETIRED = _reason(
    "namespace_retired",
    5,
    Fault.NOBODY,
    "The namespace's owners have retired it, so nothing is stored there any more.",
    "Use another namespace. `hive policy show NAMESPACE` shows which prefix is retired.",
)
RECEIPT_MISSING = _reason(
    "receipt_missing",
    6,
    Fault.SENDER,
    "The write has no admission receipt, so its time is not attested.",
    "Submit writes through a node; only the admitting node can issue the receipt.",
)
RECEIPT_FOREIGN = _reason(
    "receipt_foreign",
    6,
    Fault.SENDER,
    "The receipt is for another write, or was not issued by the write's writer node.",
    "No action needed: only the node named in the header may admit the write.",
)
RENEW_NODE_FIRST = (
    "This node's own record is not valid either. Check the clock, and run `hive up` where your "
    "organisation's issuer node is reachable: both then renew. See `hive doctor` if they do not."
)
LEAF_NOT_VALID = _reason(
    "leaf_not_valid",
    6,
    Fault.SENDER,
    "The author's record had expired or was not yet valid at the time of admission.",
    "Renew the agent: `hive agent renew NAME`. If that fails, run `hive doctor`: the clock may be "
    "wrong, or a record in the agent's chain may have expired.",
)
WRITER_NOT_VALID = _reason(
    "writer_not_valid",
    6,
    Fault.SENDER,
    "The admitting node's record was not valid at the time of admission.",
    "The node renews its record automatically within a minute, once it is running and can reach "
    "the node that holds its organisation's issuer key.",
)
STAMP_AHEAD = _reason(
    "stamp_ahead",
    6,
    Fault.SENDER,
    "The write's timestamp is more than 5 s after its admission time.",
    "No action needed: its author or writer reported a false time.",
)
LOG_AHEAD = _reason(
    "log_ahead",
    6,
    Fault.OURSELVES,
    "The agent wrote to this log while the clock was ahead; writes resume once that time is "
    "reached.",
    "Check this machine's clock. If it is right, stop the node and run `hive resume-writes`, which "
    "keeps every memory, or write in another namespace.",
)
PARENT_AHEAD = _reason(
    "parent_ahead",
    6,
    Fault.OURSELVES,
    "The write updates, invalidates or cites an entry that was written while the clock was ahead.",
    "Write that memory or link again, remove the original with `hive forget ID`, and use the copy.",
)
FROM_THE_FUTURE = _reason(
    "from_the_future",
    6,
    Fault.NOBODY,
    "The write's timestamp is more than 5 s ahead of this node's clock.",
    "Compare the clocks of both nodes, and synchronise the one that is wrong.",
)
CLOCK_AHEAD = _reason(
    "clock_ahead",
    6,
    Fault.OURSELVES,
    "This node's clock is ahead of the time attested by its peers.",
    "Synchronise this machine's clock (NTP), then try again; nothing was written.",
)
WRONG_EPOCH = _reason(
    "wrong_epoch",
    7,
    Fault.AUTHOR,
    "The write was checked against a policy version that is no longer, or not yet, in force.",
    "Retry the write; it will be checked against the current policy.",
)
NO_LEASE = _reason(
    "no_lease",
    7,
    Fault.OURSELVES,
    "This node cannot confirm with a quorum of voters that it knows the current policy.",
    "Retry when a quorum of voters is reachable; see `hive governance status`. "
    "If they are lost for good, the root's holders run `hive governance reset`.",
)
NOT_FRESH = _reason(
    "not_fresh",
    8,
    Fault.OURSELVES,
    "This node has not heard from the issuers recently, so it may have missed a revocation.",
    "If the node is stopped, run `hive up` so that it hears from them. Otherwise check the "
    "clock and the connections to the issuers' nodes (`hive peers`).",
)
REVOKED = _reason(
    "revoked",
    8,
    Fault.NOBODY,
    "The agent, its node or its organisation was revoked, or the key was replaced.",
    "To use the identity again, give it a new key with `hive keys rotate NAME` on a node that "
    "also holds the issuer key. "
    "Without the issuer key, or if the identity was `retired`, ask for an invite under another "
    "name. If the key was rotated on another machine, recover the new key with "
    "`hive keys recover`. Repeat any forgets issued since the revocation.",
)
SEAL_UNKNOWN = _reason(
    "seal_unknown",
    8,
    Fault.NOBODY,
    "A revocation affects the log, and the page of its seal that lists the log is missing.",
    "The write is deferred until the page arrives. If `hive doctor` keeps reporting missing pages, "
    "start a node that has them.",
)
WITHDRAWN = _reason(
    "withdrawn",
    8,
    Fault.NOBODY,
    "The writer node withdrew this write after its store was reverted.",
    "Nothing is needed: the writer node issues it again under a new id.",
)
QUARANTINED = _reason(
    "quarantined",
    8,
    Fault.NOBODY,
    "The author forked this log; entries at and after the fork are invalid.",
    "After a revert the node heals this by itself once it reaches its peers. Otherwise the "
    "author's organisation must run `hive keys rotate AGENT`; see `hive log`.",
)
CHAIN_UNKNOWN = _reason(
    "chain_unknown",
    9,
    Fault.NOBODY,
    "Records in the author's or writer's chain are missing and have been requested.",
    "No action needed: the write is deferred until they arrive.",
)
CHAIN_REFUSED = _reason(
    "chain_refused",
    9,
    Fault.SENDER,
    "The author's or writer's chain of records does not verify up to the root.",
    "No action needed: an issuer is forged, exceeds its rights or is from another federation.",
)
FORGED_SIGNATURE = _reason(
    "forged_signature",
    10,
    Fault.SENDER,
    "The author's signature does not verify.",
    "No action needed: the write was forged or corrupted.",
)
FORGED_RECEIPT = _reason(
    "forged_receipt",
    10,
    Fault.SENDER,
    "The admitting node's signature on the receipt does not verify.",
    "No action needed: the receipt was forged or corrupted.",
)
BODY_MISMATCH = _reason(
    "body_mismatch",
    10,
    Fault.SENDER,
    "The body does not match the digest in the signed header.",
    "No action needed: the body was replaced or corrupted.",
)
GAP = _reason(
    "gap",
    11,
    Fault.NOBODY,
    "Earlier entries in this log are missing and have been requested.",
    "No action needed: the write is deferred until they arrive.",
)
FORK = _reason(
    "fork",
    11,
    Fault.AUTHOR,
    "The author signed two entries at the same log position; both are kept as proof.",
    "After a revert the writer node heals this by itself. If `hive log` still shows the fork, "
    "the author's organisation must find out why, and run `hive keys rotate AGENT`.",
)
BROKEN_CHAIN = _reason(
    "broken_chain",
    11,
    Fault.AUTHOR,
    "The write is next in sequence, but its previous id or timestamp conflicts with the log.",
    "The author must continue from its own head; its key may have to be rotated.",
)
BEING_CUT = _reason(
    "being_cut",
    11,
    Fault.NOBODY,
    "This log is being truncated after a fork or a revocation.",
    "Retry shortly; truncating a million entries takes a few minutes.",
)
LAW_DENIED = _reason(
    "law_denied",
    12,
    Fault.AUTHOR,
    "The federation's policy forbids this write.",
    "Check the named policy, and change the write to comply with it.",
)
BEYOND_POLICY_CUT = _reason(
    "beyond_policy_cut",
    12,
    Fault.NOBODY,
    "The write is dated before a policy that would refuse it, but was not known by then.",
    "On the node that wrote it, `hive cut-off list` shows it, and `hive cut-off restore` submits "
    "it again.",
)
APPROVAL_REQUIRED = _reason(
    "approval_required",
    12,
    Fault.NOBODY,
    "The namespace's policy requires approval for this write.",
    "It is carried out once approved with `hive policy approve`; see `hive policy pending`.",
)
LOG_HANDED_OVER = _reason(
    "log_handed_over",
    11,
    Fault.OURSELVES,
    "This node erased its log when it lost the namespace, and has not got it back yet.",
    "Recall from the namespace so that it replicates here again, or use another node.",
)
OVER_QUOTA = _reason(
    "over_quota",
    13,
    Fault.AUTHOR,
    "The author's organisation has reached its total or per-namespace quota on this node.",
    "Forget unneeded memories, or raise this node's quotas or `map_mib_max`; see `hive status`.",
)
LAW_CHANGED = _reason(
    "law_changed",
    13,
    Fault.OURSELVES,
    "A new policy, a revocation or a fork took effect while the write was in flight.",
    "Retry the write.",
)
DURABILITY_NOT_MET = _reason(
    "durability_not_met",
    13,
    Fault.OURSELVES,
    "The namespace's holders cannot meet the durability class.",
    "Add nodes in more zones or regions, or choose another class; see `hive status`.",
)
REPLICATION_LAG = _reason(
    "replication_lag",
    13,
    Fault.OURSELVES,
    "Earlier writes have been unreplicated for longer than the policy allows.",
    "Writes resume when another holder catches up; see `hive status`.",
)
STORE_FULL = _reason(
    "store_full",
    13,
    Fault.OURSELVES,
    "The store has reached its size limit; reading, forgetting and exporting still work.",
    "Forget unneeded memories, or raise `map_mib_max` and restart.",
)
STORE_FAILED = _reason(
    "store_failed",
    13,
    Fault.OURSELVES,
    "The disk write failed; no acknowledged data was lost.",
    "Free disk space or repair the file system; the node recovers automatically. "
    "For a damaged store, run `hive repair`.",
)

REASONS: Final = {reason.code: reason for reason in _all}

_CODE: Final = re.compile(r" \(([a-z]+(?:_[a-z]+)+)\)| \(([a-z]+)\)(?=[;.]|$)")


def without_codes(message: str) -> str:
    """A message for a person or a model, without the code that ends a refusal."""

    def kept(found: re.Match[str]) -> str:
        return "" if (found[1] or found[2]) in REASONS else found[0]

    return _CODE.sub(kept, message)
