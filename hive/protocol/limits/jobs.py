"""Limits on the queries that a holder evaluates for other nodes."""

from __future__ import annotations

from typing import Final

from hive.wire.clock import MILLISECOND_US, SECOND_US

JOB_COUNT_MAX: Final = 128
ORG_JOB_COUNT_MAX: Final = 32
CHAIN_WAIT_US: Final = 5 * SECOND_US
POLL_US: Final = 10 * MILLISECOND_US
CHECKS_PER_PREFIX: Final = 8
"""The cost of one policy decision, in the rate limiter's unit of signature checks."""
