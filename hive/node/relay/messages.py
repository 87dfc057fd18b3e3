"""What a relay receives and answers on anonymous streams."""

from __future__ import annotations

from typing import Annotated, Final

from hive.node.relay.routes import TARGET_BYTES
from hive.protocol.connections.link_requests import REQUEST_BYTES_MAX
from hive.trust.envelope import ENVELOPE_BYTES_MAX
from hive.wire.codec import Array, Flag, Octets, Text
from hive.wire.ids import DIGEST_BYTES, PEER_ID_BYTES, PeerId, RecordId
from hive.wire.schema import Many, Part, Record, part, record

LISTED_COUNT_MAX: Final = 128
RECORD_COUNT_MAX: Final = 4_096
RECORDS_BYTES_MAX: Final = 256 * 1_024
NO_CONTACT: Final = "no-contact"
NO_ANSWER: Final = "no-answer"
BUSY: Final = "busy"
NOT_RELAYED: Final = "not-relayed"
_REASONS: Final = {
    NO_CONTACT: "{} is not connected to this relay",
    NO_ANSWER: "{} did not answer this relay",
    BUSY: "this relay is busy; try again",
}

_Ids = Annotated[tuple[RecordId, ...], Array(Octets(DIGEST_BYTES, DIGEST_BYTES), RECORD_COUNT_MAX)]
_Records = Annotated[tuple[bytes, ...], Array(Octets(1, ENVELOPE_BYTES_MAX), RECORD_COUNT_MAX)]


@record("forward-request", 1, bytes_max=REQUEST_BYTES_MAX + 64)
class ForwardRequest(Record):
    """A request for a route's target. The reply is the target's own, or a `ForwardRefusal`."""

    target: Annotated[bytes, Octets(TARGET_BYTES, TARGET_BYTES)]
    is_to_issuer: Annotated[bool, Flag()]
    payload: Annotated[bytes, Octets(1, REQUEST_BYTES_MAX)]


@record("forward-refusal", 1, bytes_max=64)
class ForwardRefusal(Record):
    """Why the relay has no answer. It is a code, so that a relay cannot word an error."""

    code: Annotated[str, Text(16)]

    def reason(self, *, is_to_issuer: bool) -> str:
        text = _REASONS.get(self.code, "this relay refused the request")
        return text.format("the issuer's node" if is_to_issuer else "the node")


@record("relay-query", 1, bytes_max=2 * RECORDS_BYTES_MAX)
class RelayQuery(Record):
    """The body of a `MemberMessage` that asks for a `RelayAnswer`."""

    known: _Ids
    """The sender's current root, and its newest record of each organisation."""
    records: _Records = ()
    """Those that the previous answer wanted."""


@part
class Target(Part):
    peer: Annotated[PeerId, Octets(PEER_ID_BYTES, PEER_ID_BYTES)]
    org: Annotated[bytes, Octets(DIGEST_BYTES, DIGEST_BYTES)]


@record("relay-answer", 1, bytes_max=2 * RECORDS_BYTES_MAX)
class RelayAnswer(Record):
    """The nodes to which the sender can pass requests, and the records that the query lacked."""

    targets: Annotated[tuple[Target, ...], Many(LISTED_COUNT_MAX)]
    records: _Records
    wanted: _Ids
    """The query's `known` records that the sender lacks."""


@record("relay-poll", 1, bytes_max=REQUEST_BYTES_MAX)
class RelayPoll(Record):
    """Asks for one `LinkRequest` on this stream, which the sender answers with a `LinkAnswer`."""

    proof: Annotated[bytes, Octets(1, REQUEST_BYTES_MAX)]
    """A `MemberMessage` whose body is the relay's peer id, so that no other relay accepts it."""
