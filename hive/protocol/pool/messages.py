"""What the nodes of a pool send each other inside `PoolFrame`s, besides Raft's messages."""

from __future__ import annotations

from enum import IntEnum
from typing import Annotated, Final

from hive.protocol.certified_log.entries import Entry, Voter, VoterSet
from hive.protocol.fields import Id, Name, Number
from hive.wire.codec import Array, Flag, Integer, Octets, Text
from hive.wire.ids import DIGEST_BYTES, DeltaId
from hive.wire.schema import Many, Part, Record, part, record

POOL_PROTOCOL: Final = 1
"""Releases with the same number can share a pool. The layout of `Hello` must never change.
A node ignores a message that it does not know, so an optional one needs no new number."""
REQUIRED_TRAITS: Final = ("release", "region", "rights")
"""All members must agree in these. The other traits are settings, which change node by node."""
BATCH_COUNT: Final = 512
MESSAGE_BYTES_MAX: Final = 512 * 1024 * 1024
NAME_COUNT_MAX: Final = 200_000

_Flag = Annotated[bool, Flag()]
_Blob = Annotated[bytes, Octets(0, MESSAGE_BYTES_MAX)]
_Blobs = Annotated[tuple[bytes, ...], Array(Octets(0, MESSAGE_BYTES_MAX), 2**16)]
_Rules = Annotated[tuple[str, ...], Array(Text(2**16), 2**16)]
_Ids = Annotated[tuple[DeltaId, ...], Array(Octets(DIGEST_BYTES, DIGEST_BYTES), BATCH_COUNT)]


class Phase(IntEnum):
    UNREADY = 0
    READY = 1
    STOPPING = 2
    """It still answers calls, but must not become the primary."""
    STOPPED = 3
    """It has given up its read lease."""


@part
class Trait(Part):
    """Something that changes a node's answers, such as its region or a setting."""

    name: Name
    value: Annotated[str, Text(1_024)]


@part
class Committed(Part):
    """The last committed entry of a pool's log, and the members at that entry."""

    entry: Entry
    members: VoterSet


@record("pool-hello", 1, bytes_max=65_536)
class Hello(Record):
    """A node's state, sent to every standby twice a second."""

    pool: Name
    node: Voter
    traits: Annotated[tuple[Trait, ...], Many(32)]
    phase: Annotated[int, Integer(0, int(max(Phase)))]
    committed: Annotated[tuple[Committed, ...], Many(1)]
    """Empty until the node has founded or joined a pool."""
    term: Number
    is_leader: _Flag
    stamp_us: Number
    """The leader's monotonic time. A follower echoes the newest one of this term."""

    @property
    def generation(self) -> int:
        """Identifies the pool: the time of its founding. 0 for none."""
        return self.committed[0].entry.generation if self.committed else 0


@record("pool-disk-trouble", 1, bytes_max=64)
class DiskTrouble(Record):
    """Sent twice a second by a node whose commits have lately been slow, or have failed."""

    is_sidelined: _Flag
    """It leaves the pool's work to the other nodes."""


@record("pool-settings", 1, bytes_max=MESSAGE_BYTES_MAX)
class Settings(Record):
    """Those of the sender's settings that the primary needs for a write."""

    namespace: Annotated[str, Text(1_024)]
    namespace_aliases: _Rules
    interest: _Rules
    strict_interest: _Flag
    refuse_credentials: _Rules
    residency: _Rules


# Replication.


@part
class RowPosition(Part):
    """A row of one node's store, with the epoch that reveals a revert of that store."""

    epoch: Annotated[bytes, Octets(8, 8)] = bytes(8)
    row: Number = 0


@part
class TableEntry(Part):
    """Of two entries with one key, the one with the higher `version` counts."""

    key: Annotated[bytes, Octets(1, 64)]
    version: Annotated[bytes, Octets(24, 24)]
    kept_until_ms: Number
    owner: Annotated[bytes, Octets(0, DIGEST_BYTES)]
    """The agent whose limit of entries it counts towards, if any."""
    value: _Blob


@part
class ClaimName(Part):
    namespace: Annotated[str, Text(1_024)]
    name: Annotated[str, Text(4_096)]
    until_ms: Number


@record("pool-fetch", 1, bytes_max=256)
class Fetch(Record):
    """Confirms that the sender has stored all up to these positions, and asks for what follows."""

    generation: Number
    term: Number
    position: RowPosition
    table_sequence: Number
    is_first: _Flag
    """The sender has just started, or its last fetch failed."""


@record("pool-last-takeover", 1, bytes_max=128)
class LastTakeover(Record):
    """Precedes a `Fetch`. The sender wants no batch that was staged before this term."""

    generation: Number
    term: Number


@record("pool-fetched", 1, bytes_max=MESSAGE_BYTES_MAX)
class Fetched(Record):
    term: Number
    position: RowPosition
    table_sequence: Number
    is_complete: _Flag
    """The positions were the sender's newest."""
    ids: _Ids
    header_ids: _Ids
    """The deltas of which the sender has no body."""
    entries: Annotated[tuple[TableEntry, ...], Many(BATCH_COUNT)]
    claim_names: Annotated[tuple[ClaimName, ...], Many(NAME_COUNT_MAX)]
    lease_us: Number
    """A read lease, counted from the request. It starts once all of this is stored."""
    promise_us: Number
    """For how long a lease of an earlier term may still rest on the sender."""


@record("pool-want-deltas", 1, bytes_max=32_768)
class WantDeltas(Record):
    ids: _Ids


@record("pool-deltas", 1, bytes_max=MESSAGE_BYTES_MAX)
class PoolDeltas(Record):
    count: Number
    """How many of the ids this answers. A delta that is gone or damaged is left out."""
    records: _Blobs
    envelopes: _Blobs
    required: _Ids
    """Those that the pool's own organisation wrote."""


@record("pool-staged", 1, bytes_max=MESSAGE_BYTES_MAX)
class StagedBatch(Record):
    """The value of a table entry: deltas of one log that the primary is about to store."""

    namespace: Annotated[str, Text(1_024)]
    first_sequence: Number
    last_id: Id
    records: _Blobs
    envelopes: _Blobs


@record("pool-locate", 1, bytes_max=32_768)
class Locate(Record):
    """Asks which of the sender's deltas the receiver had by a row of its own store."""

    position: RowPosition
    ids: _Ids


@record("pool-located", 1, bytes_max=128)
class Located(Record):
    count: Number
    """It had this many of the first ids."""
    position: RowPosition
    """It also had everything up to this row of the asker's store."""


@record("pool-spread", 1, bytes_max=MESSAGE_BYTES_MAX)
class Spread(Record):
    """Asks for a confirmation of what an operator has changed on the sender."""

    row: Number
    """Of the sender's store; 0 if only the records matter."""
    records: _Blobs
    is_for_all: _Flag
    """The receiver is the primary, and answers for the whole pool."""


@record("pool-spread-done", 1, bytes_max=64)
class SpreadDone(Record):
    pass


# Calls.


class Outcome(IntEnum):
    DONE = 0
    NOT_PRIMARY = 1
    """Nothing was done."""
    UNKNOWN_CALLER = 2
    """Nothing was done. The agent or its credential has not reached the primary yet."""


@record("pool-call", 1, bytes_max=MESSAGE_BYTES_MAX)
class ForwardedCall(Record):
    term: Number
    agent: Id
    """The acting agent."""
    records: _Blobs
    """Its trust records, after `UNKNOWN_CALLER`."""
    request: _Blob
    """JSON: the operation, its arguments and the authenticated caller."""


@record("pool-result", 1, bytes_max=MESSAGE_BYTES_MAX)
class CallResult(Record):
    outcome: Annotated[int, Integer(0, int(max(Outcome)))]
    response: _Blob = b""
