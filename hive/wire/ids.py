"""Identifiers: SHA-256(type label ‖ 0 ‖ canonical body), signatures excluded."""

from __future__ import annotations

import hashlib
from functools import lru_cache
from typing import NewType

Digest = NewType("Digest", bytes)
RecordId = NewType("RecordId", bytes)
DeltaId = NewType("DeltaId", bytes)
Inception = NewType("Inception", bytes)
FederationId = NewType("FederationId", bytes)
PeerId = NewType("PeerId", bytes)

DIGEST_BYTES = 32
PEER_ID_BYTES = 20
NAMESPACE_BYTES_MAX = 255
ZERO_DIGEST = Digest(bytes(DIGEST_BYTES))


def digest(label: str, body: bytes) -> Digest:
    """SHA-256 over the label, a zero byte and the body; 32 bytes.

    Not passed through `Digest`, which costs a fifth of the hash: most of what ingress hashes is
    hashed here.
    """
    return hashlib.sha256(label.encode() + b"\0" + body).digest()  # type: ignore[return-value]


@lru_cache(maxsize=4_096)
def peer_id(inception: Inception, org: Inception) -> PeerId:
    """First 160 bits of SHA-256(label ‖ inception ‖ org): where a node sits in the DHT.

    Remembered: who is asked for again and again is one object, however many tables name it.
    """
    return PeerId(digest("hive/peer-id", inception + org)[:PEER_ID_BYTES])
