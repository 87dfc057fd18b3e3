"""The P-256 primitives. `keys` imports them on first use, because most homes have no such key."""

from __future__ import annotations

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, utils
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat, load_pem_public_key


def compress(point: bytes) -> bytes:
    """The compressed form of an encoded point. Raises `ValueError` if it is not on the curve."""
    return _compressed(ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), point))


def point_of_pem(pem: str) -> bytes:
    key = load_pem_public_key(pem.encode())
    if not isinstance(key, ec.EllipticCurvePublicKey):
        raise ValueError("not an elliptic-curve key")
    return _compressed(key)


def verify(public_key: bytes, message: bytes, r: int, s: int) -> bool:
    """Plain ECDSA with SHA-256. The caller checks that `s` is low."""
    try:
        point = ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), public_key)
        point.verify(utils.encode_dss_signature(r, s), message, ec.ECDSA(hashes.SHA256()))
    except InvalidSignature, ValueError:
        return False
    return True


class PrivateKey:
    def __init__(self, scalar: int) -> None:
        self.key = ec.derive_private_key(scalar, ec.SECP256R1())
        self.point = _compressed(self.key.public_key())

    def sign(self, message: bytes) -> tuple[int, int]:
        """The signature's r and s."""
        return utils.decode_dss_signature(self.key.sign(message, ec.ECDSA(hashes.SHA256())))


def _compressed(key: ec.EllipticCurvePublicKey) -> bytes:
    return key.public_bytes(Encoding.X962, PublicFormat.CompressedPoint)
