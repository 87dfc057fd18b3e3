"""Non-SWIM messages of the hierarchy: representatives, group summaries and interests.

The transport authenticates the sender, which reports only on itself or its own group. These
messages are therefore neither signed nor forwarded.
"""

from __future__ import annotations

from typing import Annotated, Final, TypeAlias

from hive.errors import MalformedFrame
from hive.protocol.membership.messages import PAYLOAD_BYTES_MAX
from hive.protocol.state.place import Level
from hive.wire.codec import Array, Integer, Octets
from hive.wire.ids import DIGEST_BYTES, PEER_ID_BYTES, Digest, PeerId
from hive.wire.schema import Record, label_of_untrusted, record

SPEAKERS_MAX: Final = 3
TOKENS_MAX: Final = 32
"""Interest tokens in one summary. A group with more interests sets `wants_all` instead."""
TOKEN_BYTES: Final = 16

_LEVEL = Integer(Level.CLUSTER, Level.REGION)
_PEERS = Array(Octets(PEER_ID_BYTES, PEER_ID_BYTES), SPEAKERS_MAX)
_TOKENS = Array(Octets(TOKEN_BYTES, TOKEN_BYTES), TOKENS_MAX)


@record("speakers_wanted", 1, bytes_max=PAYLOAD_BYTES_MAX)
class SpeakersWanted(Record):
    """Asks who represents the receiver's cell (level `CLUSTER`) or cluster (level `REGION`)."""

    level: Annotated[int, _LEVEL]


@record("speakers", 1, bytes_max=PAYLOAD_BYTES_MAX)
class Speakers(Record):
    """The representatives of the sender's group. Only a hint: each needs a verified record."""

    level: Annotated[int, _LEVEL]
    peers: Annotated[tuple[PeerId, ...], _PEERS]


@record("outline", 1, bytes_max=PAYLOAD_BYTES_MAX)
class Outline(Record):
    """A summary of the sender's cell for the cluster ring, or of its cluster for the region ring.

    `root` is the digest of the cell's view, or for a cluster the digest of its cells' roots.
    `wants_all` means that the group is interested in every namespace, not only in `tokens`.
    """

    level: Annotated[int, _LEVEL]
    live_count: Annotated[int, Integer()]
    cell_count: Annotated[int, Integer()]
    root: Annotated[Digest, Octets(DIGEST_BYTES, DIGEST_BYTES)]
    wants_all: Annotated[int, Integer(0, 1)]
    tokens: Annotated[tuple[bytes, ...], _TOKENS]


@record("interest_told", 1, bytes_max=PAYLOAD_BYTES_MAX)
class InterestTold(Record):
    """A member's namespace interests, sent only to the super-peers of its cell."""

    wants_all: Annotated[int, Integer(0, 1)]
    tokens: Annotated[tuple[bytes, ...], _TOKENS]


RingMessage: TypeAlias = SpeakersWanted | Speakers | Outline | InterestTold

_BY_LABEL: dict[str, type[RingMessage]] = {
    kind.LABEL: kind for kind in (SpeakersWanted, Speakers, Outline, InterestTold)
}


def ring_message_from_untrusted(untrusted: bytes) -> RingMessage:
    """Decodes a canonically encoded ring message. Raises only `MalformedFrame`."""
    kind = _BY_LABEL.get(label_of_untrusted(untrusted))
    if kind is None:
        raise MalformedFrame("unknown message type")
    return kind.from_body_untrusted(untrusted)
