"""Verifies signature batches in threads; libsodium releases the GIL.

Two threads nearly double the rate, and processes are no faster. A thread hop costs several
verifications, so small batches are verified inline.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import trio

from hive.protocol.machine import Check
from hive.trust.crypto.keys import signing_bytes, verify_bytes

THREAD_COUNT: Final = 2
INLINE_COUNT_MAX: Final = 16
"""The most signatures verified on the event loop. They take about one time slice."""


def check_all(checks: Sequence[Check]) -> tuple[bool, ...]:
    """The result of each check, in order."""
    return tuple(
        [
            verify_bytes(algorithm, public_key, signing_bytes(label, digest), signature)
            for algorithm, public_key, label, digest, signature in checks
        ]
    )


class Verifiers:
    """A bounded number of verifying threads."""

    def __init__(self) -> None:
        self._limiter = trio.CapacityLimiter(THREAD_COUNT)

    async def verify(self, checks: Sequence[Check]) -> tuple[bool, ...]:
        """Checks a batch in a worker thread."""
        return await trio.to_thread.run_sync(check_all, checks, limiter=self._limiter)
