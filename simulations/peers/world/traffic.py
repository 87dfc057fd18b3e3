"""Classifies messages for the measurements."""

from __future__ import annotations

from functools import lru_cache
from typing import Final

from hive.errors import MalformedFrame
from hive.memory.deltas.run import decode_run_typed
from hive.protocol import events as ev
from hive.protocol.messages import Deltas, Push, Records
from hive.wire.schema import label_of_untrusted

OTHER: Final = "other"
"""Handshakes, and the opening and closing of streams."""
RECEIVED_ONCE: Final = frozenset({Push.LABEL, Deltas.LABEL, Records.LABEL})
"""Writes and trust records. A node needs one copy of each, however many neighbours it has."""
_DATAGRAMS: Final = {
    ev.MEMBERSHIP: "membership",
    ev.CLUSTER_RING: "membership",
    ev.REGION_RING: "membership",
    ev.RING_ASIDE: "membership",
    ev.DISCOVERY: "dht",
    ev.SCOPED_DISCOVERY: "dht",
    ev.DISSEMINATION: "views",
}
_WITH_DELTAS: Final[dict[str, type[Push | Deltas]]] = {Push.LABEL: Push, Deltas.LABEL: Deltas}


def kind_of(effect: ev.Effect | None) -> str:
    """A frame's label, or the protocol of a datagram."""
    if isinstance(effect, ev.SendDatagram) and effect.kind != ev.SMALL_TALK:
        return _DATAGRAMS.get(effect.kind, OTHER)
    if isinstance(effect, ev.SendDatagram | ev.SendFrame):
        return kind_of_frame(effect.payload)
    return OTHER


def kind_of_frame(payload: bytes) -> str:
    return label_of_untrusted(payload) or OTHER


def delta_ids_in(payload: bytes) -> list[bytes]:
    """The ids of the deltas that a message carries. A malformed message carries none."""
    cls = _WITH_DELTAS.get(label_of_untrusted(payload))
    if cls is None:
        return []
    try:
        envelopes = cls.from_body_untrusted(payload).envelopes
        return [id for envelope in envelopes for id in _ids_of(envelope)]
    except MalformedFrame:
        return []


@lru_cache(maxsize=256)
def _ids_of(envelope: bytes) -> tuple[bytes, ...]:
    return decode_run_typed(envelope).run.ids
