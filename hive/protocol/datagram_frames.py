"""The frames that a node accepts in a datagram: exactly those that any release sends that way.

Datagram keys are static, so the thief of a node's key can pose as any peer towards that node. TLS
does not allow that. A frame that reads or changes memories therefore has to arrive on a stream.
"""

from __future__ import annotations

from typing import Final

from hive.protocol.dissemination.messages import VIEW_MESSAGES
from hive.protocol.events import DISSEMINATION, SMALL_TALK
from hive.protocol.messages import Records, StatementsWanted
from hive.protocol.pins import Pin
from hive.protocol.reconciliation.messages import Probe, Same
from hive.wire.schema import label_of_untrusted

LABELS_BY_KIND: Final = {
    SMALL_TALK: (Records.LABEL, StatementsWanted.LABEL, Probe.LABEL, Same.LABEL),
    DISSEMINATION: (*VIEW_MESSAGES, Pin.LABEL),
}
"""The other kinds of datagram have messages of their own, which no stream carries."""


def needs_stream(kind: int, untrusted: bytes) -> bool:
    """Whether a datagram's payload is a frame that its kind must not carry."""
    return kind in LABELS_BY_KIND and label_of_untrusted(untrusted) not in LABELS_BY_KIND[kind]
