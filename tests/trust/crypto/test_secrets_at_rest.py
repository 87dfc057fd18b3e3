from __future__ import annotations

from hive.trust.crypto.secrets_at_rest import RANDOM_PASSPHRASE, open_secret, seal_secret, stretch


def test_secret_opens_only_under_its_passphrase_salt_and_nonce() -> None:
    stretched = stretch(b"pass", b"0" * 16, RANDOM_PASSPHRASE)
    box = seal_secret(stretched, b"n" * 24, b"secret")
    assert open_secret(stretched, b"n" * 24, box) == b"secret"
    other = stretch(b"pass", b"1" * 16, RANDOM_PASSPHRASE)
    assert open_secret(other, b"n" * 24, box) is None
    assert open_secret(stretched, b"m" * 24, box) is None
    assert open_secret(stretched, b"n" * 24, box[:-1]) is None
    assert open_secret(stretched, b"n" * 24, b"") is None
