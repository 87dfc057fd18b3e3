from __future__ import annotations

import hashlib

from hive.wire.ids import Inception, digest, peer_id


def test_ids_are_sha256_over_label_zero_and_body() -> None:
    assert digest("label", b"body") == hashlib.sha256(b"label\0body").digest()
    inception, org = Inception(b"i" * 32), Inception(b"o" * 32)
    expected = hashlib.sha256(b"hive/peer-id\0" + inception + org).digest()[:20]
    assert peer_id(inception, org) == expected
