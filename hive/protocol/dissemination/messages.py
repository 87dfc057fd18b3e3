"""Dissemination messages. Tree messages use streams, and view messages use encrypted datagrams.

An id is the first 16 bytes of a delta id. A namespace is named only to peers that may hold it.
"""

from __future__ import annotations

from typing import Annotated, Final

from hive.batches import batched
from hive.protocol import labels
from hive.protocol.labels import FLOW_LABELS
from hive.wire.codec import Array, Integer, Octets, Text
from hive.wire.framing import FRAME_BYTES_MAX
from hive.wire.ids import NAMESPACE_BYTES_MAX, PEER_ID_BYTES
from hive.wire.schema import Record, record

ID_BYTES: Final = 16
DIGEST_COUNT_MAX: Final = 1_024
PROBE_HOPS: Final = 1
ECHO_HOPS: Final = 2
NAMED_MAX: Final = 16
WALK_HOPS_MAX: Final = 16

CELL: Final = 0
RING: Final = 1

_Namespace = Annotated[str, Text(NAMESPACE_BYTES_MAX)]
_Ids = Annotated[bytes, Octets(0, ID_BYTES * DIGEST_COUNT_MAX)]
_Peer = Annotated[bytes, Octets(PEER_ID_BYTES, PEER_ID_BYTES)]
_Peers = Annotated[tuple[bytes, ...], Array(Octets(PEER_ID_BYTES, PEER_ID_BYTES), NAMED_MAX)]
_Count = Annotated[int, Integer(0, 2**63 - 1)]
_Layer = Annotated[int, Integer(CELL, RING)]
_Walk = Annotated[int, Integer(0, WALK_HOPS_MAX)]


@record(labels.IHAVE, 1, bytes_max=FRAME_BYTES_MAX)
class IHave(Record):
    """A digest: ids of one namespace that the sender has verified, each with its hop count."""

    namespace: _Namespace
    ids: _Ids
    hops: Annotated[bytes, Octets(0, DIGEST_COUNT_MAX)]


@record("graft", 1, bytes_max=FRAME_BYTES_MAX)
class Graft(Record):
    """Makes the edge eager for a namespace, and requests announced payloads that are missing."""

    namespace: _Namespace
    ids: _Ids


@record("prune", 1, bytes_max=512)
class Prune(Record):
    """Undoes the sender's graft for a namespace, or else refuses the receiver's."""

    namespace: _Namespace


@record(labels.CREDIT, 1, bytes_max=64)
class Credit(Record):
    """The envelope bytes of the pushes taken from a link, and the time wanted between batches."""

    received_bytes: _Count
    spacing_ms: Annotated[int, Integer(0, 65_535)]


@record(labels.SENT, 1, bytes_max=64)
class Sent(Record):
    """The last `CancelPushes` handled, the envelope bytes pushed on this link, and the number of
    payloads that wait for credit."""

    cancel_number: _Count
    sent_bytes: _Count
    queued_count: _Count


@record(labels.CANCEL_PUSHES, 1, bytes_max=FRAME_BYTES_MAX)
class CancelPushes(Record):
    """Asks that these ids be announced instead of pushed. It is answered by `Sent`."""

    number: _Count
    ids: _Ids


@record(labels.WANT_PUSHES, 1, bytes_max=FRAME_BYTES_MAX)
class WantPushes(Record):
    """Requests announced payloads. Unlike `Graft`, it leaves the edge lazy."""

    ids: _Ids


@record("view-join", 1, bytes_max=64)
class Join(Record):
    """A newcomer asks to become a neighbour, and to be announced to others by random walks."""

    layer: _Layer


@record("view-walk", 1, bytes_max=128)
class ForwardJoin(Record):
    """A newcomer's random walk."""

    layer: _Layer
    newcomer: _Peer
    hops_left: _Walk


@record("view-neighbour", 1, bytes_max=64)
class Neighbour(Record):
    """Asks to become neighbours. `urgency`: 0 as an outlook, 1 normal, 2 the sender has too few."""

    layer: _Layer
    urgency: Annotated[int, Integer(0, 2)]


@record("view-reply", 1, bytes_max=64)
class NeighbourReply(Record):
    """Accepts or declines a `Join` or `Neighbour` request."""

    layer: _Layer
    is_accepted: Annotated[int, Integer(0, 1)]


@record("view-part", 1, bytes_max=64)
class Disconnect(Record):
    """The sender removed the receiver from its view, but is still alive."""

    layer: _Layer


@record("view-shuffle", 1, bytes_max=1_024)
class Shuffle(Record):
    """A sample of the origin's views on a random walk. The last node replies with its own."""

    layer: _Layer
    origin: _Peer
    hops_left: _Walk
    peers: _Peers


@record("view-shuffled", 1, bytes_max=1_024)
class ShuffleReply(Record):
    """The answer to a shuffle."""

    layer: _Layer
    peers: _Peers


FlowMessage = Credit | Sent | CancelPushes | WantPushes
FLOW_MESSAGES: Final = (Credit, Sent, CancelPushes, WantPushes)
TREE_LABELS: Final = (IHave.LABEL, Graft.LABEL, Prune.LABEL, *FLOW_LABELS)
ViewMessage = Join | ForwardJoin | Neighbour | NeighbourReply | Disconnect | Shuffle | ShuffleReply
VIEW_MESSAGES: Final[dict[str, type[ViewMessage]]] = {
    cls.LABEL: cls
    for cls in (Join, ForwardJoin, Neighbour, NeighbourReply, Disconnect, Shuffle, ShuffleReply)
}


def ids_in(run: bytes) -> list[bytes]:
    """Splits concatenated ids, dropping an incomplete last one."""
    return [id for id in batched(run, ID_BYTES) if len(id) == ID_BYTES]
