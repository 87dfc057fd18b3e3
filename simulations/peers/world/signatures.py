"""Caches real signature checks, so a gossiped delta is verified once per simulation."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from functools import lru_cache
from typing import Final
from unittest.mock import patch

from hive.protocol.machine import Check
from hive.trust.crypto import keys
from hive.trust.crypto.keys import PublicKey, verify

KEPT_MAX: Final = 262_144
INLINE_KEPT_MAX: Final = 32_768


class SignatureCache:
    """A cache of signature checks. `verified_count` counts the calls to libsodium."""

    __slots__ = ("_kept", "asked_count", "verified_count")

    def __init__(self) -> None:
        self._kept: dict[Check, bool] = {}
        self.asked_count = 0
        self.verified_count = 0

    def of(self, check: Check) -> bool:
        """Whether the signature is valid."""
        self.asked_count += 1
        verdict = self._kept.get(check)
        if verdict is None:
            if len(self._kept) >= KEPT_MAX:
                self._kept.clear()
            key = PublicKey(check.algorithm, check.public_key)
            verdict = verify(key, check.label, check.digest, check.signature)
            self._kept[check] = verdict
            self.verified_count += 1
        return verdict


class InlineChecks:
    """Counts and caches the checks that peers make without a `Verify` effect, as for records."""

    def __init__(self) -> None:
        self.count = 0

    @contextmanager
    def installed(self) -> Iterator[None]:
        """Wraps the verifier of the whole process, because peers have no port for it."""
        cached = lru_cache(maxsize=INLINE_KEPT_MAX)(keys.verify_bytes)

        def counted(algorithm: int, public_key: bytes, message: bytes, signature: bytes) -> bool:
            self.count += 1
            return cached(algorithm, public_key, message, signature)

        with patch.object(keys, "verify_bytes", counted):
            yield
