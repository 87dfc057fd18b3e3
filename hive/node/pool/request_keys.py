"""The stored form of idempotency keys. Every node keeps them in its `PoolTable`."""

from __future__ import annotations

import struct
from typing import Final

KEY_LIFETIME_US: Final = 86_400 * 10**6
KEY_PREFIX: Final = b"request/"
SAVED: Final = struct.Struct(">32sH")
"""A value starts with the request's digest and the HTTP status. The response's body follows.

With status 0 the request is unfinished, and its journal follows as JSON. A request without a
journal is never repeated.
"""
