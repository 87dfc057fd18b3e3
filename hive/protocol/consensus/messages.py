"""Frames of the governance log."""

from __future__ import annotations

from typing import Annotated, Final, TypeAlias

from hive.protocol import labels
from hive.protocol.certified_log.charter import SignedCharter
from hive.protocol.certified_log.entries import (
    PAYLOAD_BYTES_MAX,
    Certified,
    Command,
    Endorsement,
    Entry,
)
from hive.protocol.fields import Id, Number
from hive.wire.codec import Array, Flag, Octets, Text
from hive.wire.framing import FRAME_BYTES_MAX
from hive.wire.schema import Many, Part, Record, part, record

ENTRY_COUNT_MAX: Final = 64
MILESTONE_COUNT_MAX: Final = 1_024
EVIDENCE_COUNT_MAX: Final = 2_048
EVIDENCE_BYTES_MAX: Final = 2 * 1024 * 1024
REASON_CHARACTERS_MAX: Final = 500

_Flag = Annotated[bool, Flag()]


@part
class Slot(Part):
    """An uncertified entry, with the trust records that a voter needs to validate it."""

    entry: Entry
    evidence: Annotated[tuple[bytes, ...], Array(Octets(1, 16_384), EVIDENCE_COUNT_MAX)] = ()


# Raft.


@record("gov-request-vote", 1, bytes_max=128)
class RequestVote(Record):
    """Raft's vote request. `is_transfer` means that the leader asked for this election, so
    followers answer although they have a live leader."""

    generation: Number
    term: Number
    last_term: Number
    last_index: Number
    is_prevote: _Flag
    is_transfer: _Flag


@record("gov-vote", 1, bytes_max=128)
class Vote(Record):
    """The answer to `RequestVote`."""

    generation: Number
    term: Number
    is_prevote: _Flag
    is_granted: _Flag


@record("gov-append", 1, bytes_max=FRAME_BYTES_MAX)
class Append(Record):
    """Entries that follow (`index`, `hash`) in the leader's log. Without any it is a heartbeat."""

    generation: Number
    term: Number
    index: Number
    hash: Id
    commit: Number
    slots: Annotated[tuple[Slot, ...], Many(ENTRY_COUNT_MAX)]


@record("gov-accepted", 1, bytes_max=128)
class Accepted(Record):
    """The sender durably holds the log up to this entry."""

    generation: Number
    term: Number
    index: Number
    hash: Id


@record("gov-timeout-now", 1, bytes_max=128)
class TimeoutNow(Record):
    """The leader hands over: the receiver campaigns at once."""

    generation: Number
    term: Number


@record("gov-endorse", 1, bytes_max=256)
class Endorse(Record):
    """A voter's signature over a committed entry."""

    hash: Id
    endorsement: Endorsement


# Requests.


@record(labels.SUBMIT, 1, bytes_max=PAYLOAD_BYTES_MAX + 512)
class Submit(Record):
    """A proposal, sent to every voter."""

    command: Command


@record("gov-rejected", 1, bytes_max=4_096)
class Rejected(Record):
    """A voter found a proposal invalid."""

    command: Id
    reason: Annotated[str, Text(4 * REASON_CHARACTERS_MAX)]


@record(labels.READ, 1, bytes_max=128)
class Read(Record):
    """Asks a voter for its read index."""

    nonce: Number


@record("gov-read-reply", 1, bytes_max=128)
class ReadReply(Record):
    """The sender has signed no entry above `index`."""

    nonce: Number
    generation: Number
    index: Number
    is_leader: _Flag


@record(labels.WANT_CLOSE, 1, bytes_max=128)
class WantClose(Record):
    """Asks the leader to move the frontier of an idle log past a time."""

    at_ms: Number


# Replication of certified entries.


@record("gov-update", 1, bytes_max=FRAME_BYTES_MAX)
class Update(Record):
    """The sender's position, with any entries and newest charter that the receiver may lack."""

    generation: Number
    index: Number
    entries: Annotated[tuple[Certified, ...], Many(ENTRY_COUNT_MAX)] = ()
    charter: Annotated[tuple[SignedCharter, ...], Many(1)] = ()


@record(labels.FETCH, 1, bytes_max=128)
class Fetch(Record):
    """Asks for the entries after `index`, or for those before it, newest first."""

    generation: Number
    index: Number
    is_backward: _Flag = False


@record("gov-snapshot", 1, bytes_max=FRAME_BYTES_MAX)
class InstallSnapshot(Record):
    """A snapshot, the entry that holds its digest, and the voter changes up to that entry."""

    milestones: Annotated[tuple[Certified, ...], Many(MILESTONE_COUNT_MAX)]
    checkpoint: Certified
    state: Annotated[bytes, Octets(1, FRAME_BYTES_MAX)]


RaftMessage: TypeAlias = RequestVote | Vote | Append | Accepted | TimeoutNow
VoterMessage: TypeAlias = RaftMessage | Endorse | Submit | Rejected
FRAMES: Final[tuple[type[Record], ...]] = (
    *(RequestVote, Vote, Append, Accepted, TimeoutNow, Endorse),
    *(Submit, Rejected, Read, ReadReply, WantClose),
    *(Update, Fetch, InstallSnapshot),
)
