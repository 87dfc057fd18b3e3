"""Lets a backlog of frames share one verification, and so one store write and one commit.

The driver gathers the signatures of deltas while further frames are waiting. It never waits for a
frame, so a quiet network has no extra delay. Each frame keeps its own verdicts.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import islice
from typing import Final

from hive.protocol import labels
from hive.protocol.events import Event, FrameReceived
from hive.protocol.machine import Check, Verified, Verify
from hive.protocol.messages import Deltas, Push, Records
from hive.wire.clock import MILLISECOND_US
from hive.wire.ids import PeerId
from hive.wire.schema import label_of_untrusted

GROUP_BYTES_MAX: Final = 32 * 1024
"""About 40 single writes. The peer admits a group in one event, which a local call may wait for."""
GROUP_CHECKS_MAX: Final = 128
GATHER_US_MAX: Final = 100 * MILLISECOND_US
"""The longest that a group grows at scale 1. Duplicates could otherwise keep it open for ever."""
_INGRESS: Final = (Push.LABEL, Deltas.LABEL, Records.LABEL)
_GOSSIP: Final = (*_INGRESS, labels.IHAVE)


def feeds_ingress(frame: FrameReceived) -> bool:
    """Whether a frame has deltas, or trust records that deltas may be waiting for."""
    return label_of_untrusted(frame.untrusted_payload) in _INGRESS


class VerifyGroup:
    """The `Verify` effects of consecutive frames that feed ingress."""

    def __init__(self, now_us: int, scale: int) -> None:
        self.requests: list[Verify] = []
        self._senders: set[PeerId] = set()
        self._bytes_count = 0
        self._check_count = 0
        self._ends_us = now_us + scale * GATHER_US_MAX

    def add(self, frame: FrameReceived, requests: Sequence[Verify]) -> None:
        self.requests += requests
        self._check_count += len(checks_of(requests))
        self._senders.add(frame.sender)
        self._bytes_count += len(frame.untrusted_payload)

    def is_complete(self, now_us: int) -> bool:
        is_full = self._bytes_count >= GROUP_BYTES_MAX or self._check_count >= GROUP_CHECKS_MAX
        return is_full or now_us >= self._ends_us

    def precedes(self, event: Event) -> bool:
        """Whether the event may refer to these deltas, as a request for their receipt does."""
        return (
            isinstance(event, FrameReceived)
            and event.sender in self._senders
            and label_of_untrusted(event.untrusted_payload) not in _GOSSIP
        )


def checks_of(requests: Sequence[Verify]) -> list[Check]:
    return [check for request in requests for check in request.checks]


def results_of(requests: Sequence[Verify], verdicts: Sequence[bool]) -> list[Verified]:
    """Divides the verdicts on `checks_of(requests)`, and returns the newest request's first.

    Ingress admits in order of arrival. So it finds the whole group verified at the last of these
    events, and stores it as one write.
    """
    remaining = iter(verdicts)
    results = [
        Verified(request.token, tuple(islice(remaining, len(request.checks))))
        for request in requests
    ]
    return results[::-1]
