"""Caches real signature checks, so a gossiped delta is verified once per simulation."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import lru_cache
from typing import Final
from unittest.mock import patch

from hive.protocol.certified_log import certificates, charter
from hive.protocol.certified_log.entries import verify_cached
from hive.protocol.consensus import voter
from hive.protocol.machine import Check
from hive.trust.crypto import keys
from hive.trust.crypto.keys import PublicKey, verify
from hive.trust.verification import state
from hive.wire.ids import Digest

from .nodes import Node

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
        self.node: Node | None = None
        """The node whose code is running."""
        self._endorsement_caches: dict[int, Callable[..., bool]] = {}

    def restart(self, node: Node) -> None:
        """Empties the caches that a node has in memory."""
        self._endorsement_caches.pop(node.number, None)

    @contextmanager
    def installed(self) -> Iterator[None]:
        """Wraps the verifiers of the whole process, because peers have no port for them."""
        cached = lru_cache(maxsize=INLINE_KEPT_MAX)(keys.verify_bytes)

        def counted(algorithm: int, public_key: bytes, message: bytes, signature: bytes) -> bool:
            if self.node is not None:
                self.node.verified_count += 1
            return cached(algorithm, public_key, message, signature)

        with ExitStack() as patches:
            patches.enter_context(patch.object(keys, "verify_bytes", counted))
            is_sound = lru_cache(maxsize=INLINE_KEPT_MAX)(keys.is_sound)
            patches.enter_context(patch.object(state, "is_sound", is_sound))
            for module in (certificates, charter, voter):
                patches.enter_context(patch.object(module, "verify_cached", self._verify_cached))
            yield

    def _verify_cached(self, key: PublicKey, label: str, subject: Digest, signature: bytes) -> bool:
        """Gives each node its own copy of the governance log's cache, which is one per process."""
        if self.node is None:
            return verify(key, label, subject, signature)
        caches, number = self._endorsement_caches, self.node.number
        if number not in caches:
            caches[number] = lru_cache(maxsize=verify_cached.cache_info().maxsize)(verify)
        return caches[number](key, label, subject, signature)
