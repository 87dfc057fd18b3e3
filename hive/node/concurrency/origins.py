"""Classifies frames for fair queueing: control or bulk, and who wrote the deltas in them.

The attribution is read from the first delta before anything is verified. A sender can lie about
it, so queues use it only to divide that sender's own share.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from hive.errors import StoreError
from hive.protocol import labels
from hive.protocol.core import Core
from hive.protocol.erasure.forget_exchange import LABELS as FORGET_LABELS
from hive.protocol.labels import FLOW_LABELS
from hive.protocol.messages import (
    MESSAGE_BYTES,
    Deltas,
    Push,
    Records,
    RevocationList,
    WantRevocations,
)
from hive.trust.records import RevocationRecord
from hive.wire.codec import peek_untrusted
from hive.wire.ids import DIGEST_BYTES, RecordId
from hive.wire.schema import label_of_untrusted

DIRECT: Final = b""
"""The origin of frames without deltas, and of deltas of the sender's own organisation."""
UNKNOWN: Final = b"?"
CONTROL: Final = b"!"
"""The lane of the frames that overtake bulk data."""

_FIRST_ENVELOPE: Final = {Push.LABEL: (5, 0), Deltas.LABEL: (2, 0)}
_BULK: Final = (*_FIRST_ENVELOPE, labels.IHAVE, labels.BRANCH_HEADS)
_ROUTINE: Final = (labels.SUBMIT, labels.WANT_CLOSE, labels.WANT_BRANCHES, labels.BRANCH_HEADS)
_GOSSIP: Final = (Push.LABEL, labels.IHAVE)
_REPLY: Final = (Deltas.LABEL, labels.SERVED)
_PRIORITY: Final = (*FLOW_LABELS, *FORGET_LABELS, RevocationList.LABEL, WantRevocations.LABEL)
_REVOCATION: Final = RevocationRecord.LABEL.encode()
_LEAF_IN_RUN: Final = (5, 4)
_LEAF_IN_DELTA: Final = (0, 6)


def origin_of(core: Core, untrusted: bytes, sender_org: bytes) -> bytes:
    """The organisation whose deltas a frame relays, `DIRECT` or `UNKNOWN`."""
    path = _FIRST_ENVELOPE.get(label_of_untrusted(untrusted))
    if path is None:
        return DIRECT
    leaf = peek_untrusted(untrusted, *path, *_LEAF_IN_DELTA)
    leaf = leaf or peek_untrusted(untrusted, *path, *_LEAF_IN_RUN)
    if len(leaf) != DIGEST_BYTES:
        return DIRECT
    try:
        org = core.trust.org_of(RecordId(leaf))
    except StoreError:  # ingress reads the same record and reports the error
        return UNKNOWN
    return DIRECT if org == sender_org else org or UNKNOWN


def has_deltas(untrusted: bytes) -> bool:
    """Whether a frame holds deltas for the store: a push, or a reconciliation reply."""
    return label_of_untrusted(untrusted) in _FIRST_ENVELOPE


def ends_reply(untrusted: bytes) -> bool:
    """Whether a frame closes a reconciliation reply, and so must not overtake the last frame."""
    return label_of_untrusted(untrusted) == labels.SERVED


def is_bulk(untrusted: bytes) -> bool:
    """Whether a frame holds deltas or anchors, or announces deltas and must follow their push."""
    return label_of_untrusted(untrusted) in _BULK


def overtaken_count(untrusted: bytes, newest_first: Iterable[bytes]) -> int:
    """How many frames at the end of a lane this frame goes ahead of.

    Gossip overtakes reconciliation replies, so that a new memory does not wait for a catch-up. It
    keeps its own order. At most `MESSAGE_BYTES` of it wait in front of a reply, or a bulk write
    could starve the catch-up.
    """
    if label_of_untrusted(untrusted) not in _GOSSIP:
        return 0
    count, room, is_past_reply = 0, MESSAGE_BYTES - len(untrusted), False
    for each in newest_first:
        label = label_of_untrusted(each)
        if label in _REPLY and not is_past_reply:
            count += 1
        elif label in _GOSSIP and count and room >= 0:
            room, is_past_reply = room - len(each), True
        else:
            break
    return count if room >= 0 else 0


def is_priority(untrusted: bytes) -> bool:
    """Whether a frame overtakes a backlog: flow control, early forgets and revocations.

    Records are searched for the label instead of decoded. A false match is only handled sooner.
    """
    label = label_of_untrusted(untrusted)
    return label in _PRIORITY or (label == Records.LABEL and _REVOCATION in untrusted)


def is_consensus(untrusted: bytes) -> bool:
    """Whether a frame belongs to the governance log or to an orderer."""
    return label_of_untrusted(untrusted).startswith(("gov-", "order-"))


def is_urgent(untrusted: bytes) -> bool:
    """Whether a lease may be waiting for a frame: any of consensus but proposals and anchors."""
    return is_consensus(untrusted) and label_of_untrusted(untrusted) not in _ROUTINE
