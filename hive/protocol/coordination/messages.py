"""The frames between a node and the orderer, and between the orderer and the other replicas."""

from __future__ import annotations

from enum import IntEnum
from typing import Annotated, Final

from hive.protocol.coordination.table import (
    ENTRY_BYTES,
    KEY_BYTES,
    NO_VALUE,
    PAGE_COUNT,
    PAGE_ENTRY_COUNT_MAX,
    Position,
)
from hive.protocol.fields import Id, Number
from hive.wire.codec import Flag, Integer, Octets, Text
from hive.wire.schema import Many, Part, Record, part, record

CHANGE_COUNT_MAX: Final = 8_192
PART_BYTES: Final = 256 * 1024
_FRAME_BYTES_MAX: Final = 1024 * 1024
TTL_MS_MAX: Final = 2**48
ANY_REVISION: Final = 2**53
"""Real revisions are lower, so JSON clients read them exactly."""

Prefix = Annotated[str, Text(1_024)]


class Verb(IntEnum):
    READ = 0
    LOCK = 1
    """Reads, and makes other `LOCK` requests for these keys wait."""
    UNLOCK = 2
    SWAP = 3
    """Replaces all entries if each has the expected revision, and ends the lock."""
    EXTEND = 4
    """Moves the end of live entries that have the given revision and value."""


class Status(IntEnum):
    OK = 0
    CONFLICT = 1
    FULL = 2
    UNAVAILABLE = 3


class Step(IntEnum):
    PROBE = 0
    """Asks whether the node could be a replica."""
    OFFER = 1
    """A candidate's whole table."""
    OFFER_AFTER_RESTART = 2
    UPDATE = 3
    """The orderer's changed pages; without any, a heartbeat."""


@part
class Change(Part):
    key: Annotated[bytes, Octets(KEY_BYTES, KEY_BYTES)]
    expected: Number = 0
    """A revision, or 0 if the key must have no live entry."""
    value: Id = NO_VALUE
    ttl_ms: Annotated[int, Integer(0, TTL_MS_MAX)] = 0
    """0 means no end in a `SWAP`, and an immediate end in an `EXTEND`."""


@record("order-request", 1, bytes_max=_FRAME_BYTES_MAX)
class OrderRequest(Record):
    """A `LOCK` and the `SWAP` or `UNLOCK` that ends it have the same nonce."""

    prefix: Prefix
    term: Number
    nonce: Number
    verb: Annotated[int, Integer(0, int(max(Verb)))]
    changes: Annotated[tuple[Change, ...], Many(CHANGE_COUNT_MAX)]


def handover_request(prefix: str, term: int) -> OrderRequest:
    """Says that a holder has no link to this term's orderer.

    It is a read of no key, so it changes nothing.
    """
    return OrderRequest(prefix, term, 1, int(Verb.READ), ())


@record("order-reply", 1, bytes_max=_FRAME_BYTES_MAX)
class OrderReply(Record):
    """The entry of each key after the request."""

    nonce: Number
    verb: Annotated[int, Integer(0, int(max(Verb)))]
    status: Annotated[int, Integer(0, int(max(Status)))]
    entries: Annotated[bytes, Octets(0, CHANGE_COUNT_MAX * ENTRY_BYTES)]


@part
class TablePage(Part):
    number: Annotated[int, Integer(0, PAGE_COUNT - 1)]
    entries: Annotated[bytes, Octets(0, PAGE_ENTRY_COUNT_MAX * ENTRY_BYTES)]


@record("order-replicate", 1, bytes_max=_FRAME_BYTES_MAX)
class Replicate(Record):
    """One part of a transfer. The receiver stores all parts at once, after the last."""

    prefix: Prefix
    term: Number
    step: Annotated[int, Integer(0, int(max(Step)))]
    session: Number = 0
    transfer: Number = 0
    table_term: Number = 0
    table_revision: Annotated[int, Integer(0, 2**62)] = 0
    part: Number = 0
    is_last: Annotated[bool, Flag()] = True
    pages: Annotated[tuple[TablePage, ...], Many(PAGE_COUNT)] = ()

    @property
    def position(self) -> Position:
        return Position(self.table_term, self.table_revision)


@record("order-replicated", 1, bytes_max=2_048)
class Replicated(Record):
    """Answers `Replicate`. Unless it refuses, `next_part` 0 says that the transfer is stored."""

    prefix: Prefix
    transfer: Number
    next_part: Number = 0
    is_refused: Annotated[bool, Flag()] = False
