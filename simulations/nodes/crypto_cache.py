"""Caches libsodium's costly pure functions, because all nodes of a run share one process.

Each node verifies the same records, and does so again at every start. A failed verification raises
an exception, and so is never cached.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from functools import lru_cache
from typing import Any, Final
from unittest.mock import patch

import nacl.bindings as sodium

_CACHED: Final[dict[str, Any]] = {
    name: lru_cache(maxsize=8_192)(getattr(sodium, name))
    for name in (
        "crypto_box_beforenm",
        "crypto_core_ed25519_is_valid_point",
        "crypto_pwhash_alg",
        "crypto_scalarmult_base",
        "crypto_sign",
        "crypto_sign_open",
        "crypto_sign_seed_keypair",
    )
}


@contextmanager
def cached_crypto() -> Iterator[None]:
    with patch.multiple(sodium, **_CACHED):
        yield
