"""The question and answer frames. What a payload means depends on the kind of question."""

from __future__ import annotations

from collections.abc import Container
from typing import Annotated, Final

from hive.memory.deltas.delta import DELTA_BYTES_MAX
from hive.memory.namespaces import prefixes_of
from hive.wire.codec import Array, Fields, Flag, Integer, Octets, Text, encode
from hive.wire.framing import FRAME_BYTES_MAX
from hive.wire.ids import NAMESPACE_BYTES_MAX, Digest, PeerId, digest
from hive.wire.schema import Part, Record, part, record

PREFIX_COUNT_MAX: Final = 1_024
DELTA_COUNT_MAX: Final = 2_048
DELTAS_BYTES_MAX: Final = 3 * 1_024 * 1_024
WITH_HEADERS: Final = b"evidence+headers"
"""The payload of an answer that includes the signed headers of erased versions, on request."""
PAYLOAD_BYTES_MAX: Final = 576 * 1_024
SIGNED_LABEL: Final = "hive/question"

ANSWERED: Final = "answered"
REFUSED: Final = "refused"
UNAVAILABLE: Final = "unavailable"
STATUS_OF: Final = {
    "ok": ANSWERED,
    "outdated": ANSWERED,
    "partly_withheld": ANSWERED,
    "policy": REFUSED,
    "residency": REFUSED,
    "not_permitted": REFUSED,
    "agent_not_valid": REFUSED,
    "confidential": REFUSED,
    "not_held": UNAVAILABLE,
    "no_lease": UNAVAILABLE,
    "stale": UNAVAILABLE,
    "clock_skew": UNAVAILABLE,
    "busy": UNAVAILABLE,
    "unsupported": UNAVAILABLE,
    "failed": UNAVAILABLE,
    "not_recorded": UNAVAILABLE,
    "unreachable": UNAVAILABLE,
    "no_holder": UNAVAILABLE,
    "unverified": "invalid",
    "timeout": "timed_out",
}
"""The status of each reason code. Only codes are sent, so a holder cannot put text in a report."""

OUTDATED_MARK: Final = ("", "outdated")
"""The first of an answer's `reasons` if its holder knows that it may lack writes.

It stands beside the reason of each prefix, because an asker discards the deltas of a prefix whose
code it does not know.
"""

_PREFIX: Final = Text(NAMESPACE_BYTES_MAX)


def enclosing(prefixes: Container[str], namespace: str) -> str:
    """The longest of the prefixes that covers the namespace; "" if none does."""
    return max((each for each in prefixes_of(namespace) if each in prefixes), key=len, default="")


def parent_in(prefixes: Container[str], prefix: str) -> str:
    """Like `enclosing`, but never the prefix itself."""
    return enclosing(prefixes, prefix.rpartition("/")[0])


@part
class Request(Part):
    """What the agent signs."""

    kind: Annotated[str, Text(32)]
    payload: Annotated[bytes, Octets(0, PAYLOAD_BYTES_MAX)]
    leaf: Annotated[bytes, Octets(32, 32)]
    at_ms: Annotated[int, Integer()]

    def subject(self, asker: PeerId) -> Digest:
        """The digest to sign. It includes the asking node, so a holder cannot replay it."""
        return digest(SIGNED_LABEL, encode((asker, *self.to_plain())))


@record("question", 1, bytes_max=1_024 * 1_024)
class Question(Record):
    """Asks about the namespaces whose longest prefix in `selection` is marked true."""

    number: Annotated[int, Integer()]
    request: Request
    signature: Annotated[bytes, Octets(64, 64)]
    selection: Annotated[
        tuple[tuple[str, bool], ...], Array(Fields((_PREFIX, Flag())), PREFIX_COUNT_MAX)
    ]


@record("answer", 1, bytes_max=FRAME_BYTES_MAX)
class Response(Record):
    """A reason code for each prefix, and the signed deltas that were found, best first."""

    number: Annotated[int, Integer()]
    reasons: Annotated[
        tuple[tuple[str, str], ...], Array(Fields((_PREFIX, Text(32))), PREFIX_COUNT_MAX)
    ]
    envelopes: Annotated[tuple[bytes, ...], Array(Octets(1, DELTA_BYTES_MAX), DELTA_COUNT_MAX)] = ()
    payload: Annotated[bytes, Octets(0, PAYLOAD_BYTES_MAX)] = b""
    is_truncated: Annotated[bool, Flag()] = False
