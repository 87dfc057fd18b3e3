"""Reconciliation messages.

Every message of a session carries its id, which is the initiator's 8-byte salt. Short digests and
ids are keyed by both sides' salts, so nobody can craft deltas that collide in them. They are only
hints; full ids decide. A list of fixed-size items is sent as one byte string.
"""

from __future__ import annotations

from typing import Annotated, Final

from hive.errors import MalformedFrame
from hive.protocol import labels
from hive.protocol.messages import WantDeltas
from hive.protocol.settings.reconciliation import BUCKET_COUNT_MAX, HEAD_COUNT_MAX, SYMBOL_COUNT_MAX
from hive.protocol.state.digests import SHORT_BYTES, SLOT_COUNT
from hive.wire.codec import Array, Flag, Integer, Octets, Text
from hive.wire.framing import FRAME_BYTES_MAX
from hive.wire.ids import DIGEST_BYTES, NAMESPACE_BYTES_MAX
from hive.wire.schema import Many, Part, Record, part, record

SESSION_BYTES: Final = 8
SLOT_BYTES: Final = 4
PREVIOUS_BYTES: Final = 16
ROOT_COUNT_MAX: Final = 256
NAME_RANGE_COUNT_MAX: Final = 128
BUCKET_DIGEST_BYTES: Final = 4
LEVEL_LAST: Final = 3
SHORT_ID_COUNT_MAX: Final = 65_536
SYMBOL_BYTES: Final = 12
PLACE_BYTES_MAX: Final = 1 << 17
RANGE_COUNT_MAX: Final = 1_024
REQUEST_COUNT_MAX: Final = 4
"""The requests of one peer that a node queues. A further one ends the reply to the oldest."""

_Session = Annotated[bytes, Octets(SESSION_BYTES, SESSION_BYTES)]
_Digest = Annotated[bytes, Octets(DIGEST_BYTES, DIGEST_BYTES)]
_Short = Annotated[bytes, Octets(SHORT_BYTES, SHORT_BYTES)]
_Name = Annotated[str, Text(NAMESPACE_BYTES_MAX)]
_Flag = Annotated[bool, Flag()]
_Number = Annotated[int, Integer()]
_Position = Annotated[int, Integer(1)]
_Level = Annotated[int, Integer(0, LEVEL_LAST)]
_Steps = Annotated[tuple[int, ...], Array(Integer(), BUCKET_COUNT_MAX)]


@record("rc-probe", 1, bytes_max=64)
class Probe(Record):
    """Opens a session with the digest of all the sender's data that the receiver may hold."""

    session: _Session
    root: _Digest


@record("rc-same", 1, bytes_max=32)
class Same(Record):
    """Ends the session because there is nothing to exchange. `is_equal`: the roots matched."""

    session: _Session
    is_equal: _Flag


@part
class Root(Part):
    """The session digests of one namespace's heads and of its (id, state) pairs."""

    namespace: _Name
    heads: _Short
    states: _Short


@record("rc-roots", 1, bytes_max=FRAME_BYTES_MAX)
class Roots(Record):
    """The responder's salt, and a sorted page of its namespaces after `after`."""

    session: _Session
    salt: _Session
    after: _Name
    is_last: _Flag
    roots: Annotated[tuple[Root, ...], Many(ROOT_COUNT_MAX)]


@record("rc-want-roots", 1, bytes_max=512)
class WantRoots(Record):
    """Requests the page of `Roots` after `after`."""

    session: _Session
    after: _Name


@part
class NameRange(Part):
    """The session digest of the namespaces after the previous range, up to and including `last`."""

    last: _Name
    digest: _Short


@record("rc-skip-roots", 1, bytes_max=64 * 1_024)
class SkipRoots(Record):
    """Like `WantRoots`, but the page starts after the leading ranges that match."""

    session: _Session
    after: _Name
    ranges: Annotated[tuple[NameRange, ...], Many(NAME_RANGE_COUNT_MAX)]


@record("rc-slots", 1, bytes_max=2_048)
class Slots(Record):
    """Short digests of a namespace's heads, in 256 slots by the first byte of each log's id."""

    session: _Session
    namespace: _Name
    digests: Annotated[bytes, Octets(SLOT_COUNT * SLOT_BYTES, SLOT_COUNT * SLOT_BYTES)]


@part
class HeadEntry(Part):
    """The last position and id of one log."""

    chain: _Digest
    sequence: _Position
    delta: _Digest


@record("rc-heads", 1, bytes_max=FRAME_BYTES_MAX)
class Heads(Record):
    """All of the sender's heads in `slots` (a bitmap) or, in a reply, those the receiver lacks.

    `is_fetching` means that the sender will fetch deltas that the receiver's heads showed.
    `is_declined` means that too many heads differ to list, so time buckets should be compared.

    A reply without a namespace refuses one request. The sender may not compare that namespace with
    the receiver, so it does not name it either.
    """

    session: _Session
    namespace: _Name
    slots: Annotated[bytes, Octets(SLOT_COUNT // 8, SLOT_COUNT // 8)]
    is_reply: _Flag
    is_last: _Flag
    is_fetching: _Flag
    is_declined: _Flag
    heads: Annotated[tuple[HeadEntry, ...], Many(HEAD_COUNT_MAX)]


@record("rc-buckets", 1, bytes_max=FRAME_BYTES_MAX)
class Buckets(Record):
    """The sender's time buckets at one level: all at the top, or else the children of `parents`.

    A reply with empty `parents` lists the differing buckets of the level requested. Numbers are
    ascending and delta-encoded. Each digest is 4 keyed bytes.
    """

    session: _Session
    namespace: _Name
    level: _Level
    parents: _Steps
    numbers: _Steps
    counts: Annotated[tuple[int, ...], Array(Integer(), BUCKET_COUNT_MAX)]
    digests: Annotated[bytes, Octets(0, BUCKET_COUNT_MAX * BUCKET_DIGEST_BYTES)]


@record("rc-ids", 1, bytes_max=FRAME_BYTES_MAX)
class Ids(Record):
    """A page of the session ids of all the sender's deltas in some buckets.

    Only the first page names the buckets. Positions in the list count across all pages.
    """

    session: _Session
    namespace: _Name
    level: _Level
    numbers: _Steps
    is_last: _Flag
    ids: Annotated[bytes, Octets(0, SHORT_ID_COUNT_MAX * SHORT_BYTES)]


@record("rc-want-ids", 1, bytes_max=FRAME_BYTES_MAX)
class WantIds(Record):
    """Requests `Ids` for these buckets, because the receiver has the shorter list."""

    session: _Session
    namespace: _Name
    level: _Level
    numbers: _Steps


@record("rc-symbols", 1, bytes_max=FRAME_BYTES_MAX)
class CodedSymbols(Record):
    """Coded symbols for the sender's deltas in some buckets, from symbol `first` on.

    Only the first message names the buckets in `numbers`.
    """

    session: _Session
    namespace: _Name
    level: _Level
    numbers: _Steps
    first: _Number
    symbols: Annotated[bytes, Octets(0, SYMBOL_COUNT_MAX * SYMBOL_BYTES)]


@record("rc-want-symbols", 1, bytes_max=512)
class WantSymbols(Record):
    """Requests more symbols, because those received cannot be decoded completely."""

    session: _Session
    namespace: _Name
    first: _Number


@record("rc-found", 1, bytes_max=FRAME_BYTES_MAX)
class Found(Record):
    """Ends the id comparison of one window. Lists the deltas that the sender lacks; `laid_out` is
    the number of deltas that it offers to the receiver.

    The missing deltas are given by session id (`ids`), or as a bitmap (`places`) over the list of
    ids that the sender received.
    """

    session: _Session
    namespace: _Name
    laid_out: _Number
    ids: Annotated[bytes, Octets(0, SYMBOL_COUNT_MAX * SHORT_BYTES)]
    places: Annotated[bytes, Octets(0, PLACE_BYTES_MAX)]


@record("rc-laid-out", 1, bytes_max=512)
class LaidOut(Record):
    """The reply to `Found`: the current size of the sender's offer to the receiver."""

    session: _Session
    namespace: _Name
    count: _Number


@record("rc-done", 1, bytes_max=32)
class Done(Record):
    """The initiator has compared everything."""

    session: _Session


@part
class ChainRange(Part):
    """A range of one log. `previous` is a prefix of the id stored before `first`, or empty."""

    chain: _Digest
    first: _Position
    last: _Position
    previous: Annotated[bytes, Octets(0, PREVIOUS_BYTES)]


@record("rc-want-chains", 1, bytes_max=FRAME_BYTES_MAX)
class WantChains(Record):
    """Requests ranges of logs. Answered by `Deltas`, then by `Served` unless `ask` is 0.

    A request without ranges asks how many requests the receiver queues. The answer is the `index`
    of `Served`. An older node answers 0: it ends its reply when the next request arrives.
    """

    ask: _Number
    ranges: Annotated[tuple[ChainRange, ...], Many(RANGE_COUNT_MAX)]


@record("rc-pull", 1, bytes_max=512)
class Pull(Record):
    """Requests `count` deltas of an offer from position `first`. Answered like `WantChains`."""

    ask: _Number
    session: _Session
    namespace: _Name
    first: _Number
    count: _Position


@record(labels.SERVED, 1, bytes_max=64)
class Served(Record):
    """How much of a request was served.

    For `WantChains`: all ranges before `index`, and that range up to but excluding `sequence`. For
    `Pull`: all positions before `index`, which yielded `sequence` deltas.
    """

    ask: _Number
    index: _Number
    sequence: _Number


SessionMessage = (
    Same
    | Roots
    | WantRoots
    | SkipRoots
    | Slots
    | Heads
    | Buckets
    | Ids
    | WantIds
    | CodedSymbols
    | WantSymbols
    | Found
    | LaidOut
    | Done
)
Message = Probe | SessionMessage | WantChains | Pull | Served | WantDeltas

_BY_LABEL: Final[dict[str, type[Message]]] = {
    cls.LABEL: cls
    for cls in (
        Probe,
        Same,
        Roots,
        WantRoots,
        SkipRoots,
        Slots,
        Heads,
        Buckets,
        Ids,
        WantIds,
        CodedSymbols,
        WantSymbols,
        Found,
        LaidOut,
        Done,
        WantChains,
        Pull,
        Served,
        WantDeltas,
    )
}


def parse_untrusted(untrusted: bytes) -> Message:
    """Decodes a message for the reconciler, or raises `MalformedFrame`."""
    length = untrusted[1] & 0x1F if len(untrusted) > 1 and untrusted[1] >> 5 == 0b101 else 0
    cls = _BY_LABEL.get(untrusted[2 : 2 + length].decode("ascii", "replace"))
    if cls is None:
        raise MalformedFrame("not a reconciliation message")
    return cls.from_body_untrusted(untrusted)
