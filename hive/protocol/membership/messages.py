"""SWIM messages, and the signed statements that they carry.

The transport authenticates sender and receiver, so no message has a reply address. Only statements
are signed, because only they are forwarded. `alive` and `left` are signed by their subject,
`suspect` and `dead` by the accuser. An author signs one Merkle root over a batch of statements, and
each statement carries its inclusion path so that it can be verified alone.
"""

from __future__ import annotations

from enum import IntEnum
from typing import Annotated, Final, TypeAlias

from hive.errors import MalformedFrame
from hive.wire import merkle
from hive.wire.codec import Array, Integer, Octets, decode_typed, is_canonical
from hive.wire.ids import DIGEST_BYTES, PEER_ID_BYTES, Digest, PeerId
from hive.wire.schema import Many, Part, Record, part, record

PAYLOAD_BYTES_MAX: Final = 1_094
"""The largest payload of an encrypted datagram."""
STATEMENTS_MAX: Final = 7
"""Signed statements in one message."""
STATEMENTS_BYTES_MAX: Final = 980
"""Bytes of signed statements in one message. Fewer statements fit if their paths are long."""
BATCH_MAX: Final = 8
"""Statements under one signature."""
PATH_MAX: Final = 3
"""Hashes in the Merkle path of a statement in a full batch."""
SIGNED_LABEL: Final = "statements"
"""The signature label for the Merkle root of a batch."""
ENTRIES_MAX: Final = 30
"""Entries in one page of a summary."""
SUBJECTS_MAX: Final = 40
"""Peers requested in one `Pull`."""
BUCKETS: Final = 32
BUCKET_DIGEST_BYTES: Final = 16
INCARNATION_MAX: Final = 2**64 - 1

_PEER = Octets(PEER_ID_BYTES, PEER_ID_BYTES)
_COUNTER = Integer()


class Standing(IntEnum):
    """A member's state. A statement can assert any of the first four."""

    ALIVE = 0
    SUSPECT = 1
    DEAD = 2
    LEFT = 3
    INTRODUCED = 4
    """Known only from its record: no statement signed by it has arrived yet."""


_STATED_STANDING = Integer(Standing.ALIVE, Standing.LEFT)


@record("statement", 2, bytes_max=160)
class Statement(Record):
    """`author` asserts that `subject` is in state `standing` at `incarnation`, in group `scope`.

    The scope is signed but not sent. The receiver fills in its own group, so a statement cannot be
    replayed in another group.
    """

    scope: Annotated[Digest, Octets(DIGEST_BYTES, DIGEST_BYTES)]
    author: Annotated[PeerId, _PEER]
    subject: Annotated[PeerId, _PEER]
    standing: Annotated[int, _STATED_STANDING]
    incarnation: Annotated[int, Integer(1, INCARNATION_MAX)]

    @classmethod
    def of(
        cls,
        scope: Digest,
        author: PeerId,
        subject: PeerId,
        standing: Standing,
        incarnation: int,
    ) -> Statement:
        """Builds a statement, converting `standing` to a plain integer for the wire."""
        return cls(scope, author, subject, int(standing), incarnation)


@part
class Signed(Part):
    """A statement as sent: its fields, the signature over its batch and its Merkle path."""

    author: Annotated[PeerId, _PEER]
    subject: Annotated[PeerId, _PEER]
    standing: Annotated[int, _STATED_STANDING]
    incarnation: Annotated[int, Integer(1, INCARNATION_MAX)]
    signature: Annotated[bytes, Octets(64, 72)]
    index: Annotated[int, Integer(0, BATCH_MAX - 1)] = 0
    count: Annotated[int, Integer(1, BATCH_MAX)] = 1
    path: Annotated[tuple[Digest, ...], Array(Octets(DIGEST_BYTES, DIGEST_BYTES), PATH_MAX)] = ()

    @classmethod
    def of(
        cls,
        statement: Statement,
        signature: bytes,
        index: int = 0,
        count: int = 1,
        path: tuple[Digest, ...] = (),
    ) -> Signed:
        """Wraps the statement at position `index` of a signed batch of `count`."""
        said = (statement.author, statement.subject, statement.standing, statement.incarnation)
        return cls(*said, signature, index, count, path)

    def root(self, scope: Digest) -> Digest | None:
        """The Merkle root that the path implies in `scope`, or None if the path is invalid."""
        said = Statement(scope, self.author, self.subject, self.standing, self.incarnation)
        return merkle.root_from_proof(said.to_body(), self.index, self.count, self.path)

    @property
    def size(self) -> int:
        """An upper bound on the encoded size, in bytes."""
        return 140 + 34 * len(self.path)

    @property
    def is_accusation(self) -> bool:
        return self.standing in (Standing.SUSPECT, Standing.DEAD)


@part
class Entry(Part):
    """One member in a `Summary`: its highest verified incarnation and its state."""

    peer: Annotated[PeerId, _PEER]
    incarnation: Annotated[int, _COUNTER]
    standing: Annotated[int, _STATED_STANDING]


@record("ping", 1, bytes_max=PAYLOAD_BYTES_MAX)
class Ping(Record):
    """A probe. `incarnation_known` is the receiver's incarnation as the sender knows it."""

    sequence: Annotated[int, _COUNTER]
    incarnation_known: Annotated[int, _COUNTER]
    statements: Annotated[tuple[Signed, ...], Many(STATEMENTS_MAX)]


@record("ping_request", 1, bytes_max=PAYLOAD_BYTES_MAX)
class PingRequest(Record):
    """Asks the receiver to ping `subject` and report the result to the sender."""

    sequence: Annotated[int, _COUNTER]
    subject: Annotated[PeerId, _PEER]


@record("ack", 1, bytes_max=PAYLOAD_BYTES_MAX)
class Ack(Record):
    """Reports that `subject` answered: either the sender, or the target of its indirect ping."""

    sequence: Annotated[int, _COUNTER]
    subject: Annotated[PeerId, _PEER]
    incarnation_known: Annotated[int, _COUNTER]
    statements: Annotated[tuple[Signed, ...], Many(STATEMENTS_MAX)]


@record("nack", 1, bytes_max=PAYLOAD_BYTES_MAX)
class Nack(Record):
    """Reports that `subject` did not answer an indirect ping. May carry the sender's suspicion."""

    sequence: Annotated[int, _COUNTER]
    subject: Annotated[PeerId, _PEER]
    statements: Annotated[tuple[Signed, ...], Many(1)]


@record("gossip", 1, bytes_max=PAYLOAD_BYTES_MAX)
class Gossip(Record):
    """Carries statements without a probe."""

    statements: Annotated[tuple[Signed, ...], Many(STATEMENTS_MAX)]


@record("digest_offer", 1, bytes_max=PAYLOAD_BYTES_MAX)
class DigestOffer(Record):
    """The digest of the sender's view. A receiver with the same digest does not reply."""

    root: Annotated[Digest, Octets(DIGEST_BYTES, DIGEST_BYTES)]


@record("buckets", 1, bytes_max=PAYLOAD_BYTES_MAX)
class Buckets(Record):
    """The reply to a differing offer: `BUCKETS` short digests, by the peer id's first five bits."""

    digests: Annotated[bytes, Octets(BUCKETS * BUCKET_DIGEST_BYTES, BUCKETS * BUCKET_DIGEST_BYTES)]


@record("summary", 1, bytes_max=PAYLOAD_BYTES_MAX)
class Summary(Record):
    """The sender's entries for peer ids from `low` to `high`, inclusive."""

    low: Annotated[PeerId, _PEER]
    high: Annotated[PeerId, _PEER]
    entries: Annotated[tuple[Entry, ...], Many(ENTRIES_MAX)]


@record("pull", 1, bytes_max=PAYLOAD_BYTES_MAX)
class Pull(Record):
    """Requests the receiver's signed statements about these peers."""

    subjects: Annotated[tuple[PeerId, ...], Array(_PEER, SUBJECTS_MAX)]


Message: TypeAlias = (
    Ping | PingRequest | Ack | Nack | Gossip | DigestOffer | Buckets | Summary | Pull
)

_BY_LABEL: dict[str, type[Message]] = {
    kind.LABEL: kind
    for kind in (Ping, PingRequest, Ack, Nack, Gossip, DigestOffer, Buckets, Summary, Pull)
}


class _Labelled:
    """A shape check that selects the message's shape by the label in its first element."""

    def check(self, value: object) -> None:
        if type(value) is not tuple or not value or type(value[0]) is not str:
            raise MalformedFrame("a labelled array was expected")
        if value[0] not in _BY_LABEL:
            raise MalformedFrame("unknown message type")
        _BY_LABEL[value[0]].BODY_SHAPE.check(value)


_LABELLED = _Labelled()


def message_from_untrusted(untrusted: bytes) -> Message:
    """Decodes a canonically encoded message. Raises only `MalformedFrame`."""
    plain = decode_typed(untrusted, _LABELLED, bytes_max=PAYLOAD_BYTES_MAX)
    if not is_canonical(untrusted, plain):
        raise MalformedFrame("a message is not canonically encoded")
    return _BY_LABEL[plain[0]].from_plain(plain[2:])
