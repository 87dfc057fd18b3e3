"""Signatures are checked with keys that are bound to one algorithm."""

import jwt
import pytest
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa

from hive.node.workloads.key_sets import _signing_key
from hive.node.workloads.verification import _is_signed_by
from tests.node.workloads.oidc_issuer import bound


def test_each_algorithm_verifies_with_its_own_key_and_no_raw_key_is_passed(monkeypatch):
    shared = rsa.generate_private_key(65_537, 2_048)
    keys = {"RS256": shared, "PS512": shared, "EdDSA": ed25519.Ed25519PrivateKey.generate()}
    keys["ES256"] = ec.generate_private_key(ec.SECP256R1())
    keys["ES384"] = ec.generate_private_key(ec.SECP384R1())
    decode = jwt.PyJWS.decode

    def as_in_pyjwt_3(self, token, key, **options):
        if not isinstance(key, jwt.PyJWK):
            pytest.fail("a raw key was passed")
        return decode(self, token, key, **options)

    monkeypatch.setattr(jwt.PyJWS, "decode", as_in_pyjwt_3)
    for algorithm, private in keys.items():
        token = jwt.encode({"sub": "job"}, bound(private, algorithm), algorithm)
        for kind, other in keys.items():
            jwk = jwt.get_algorithm_by_name(kind).to_jwk(other.public_key(), as_dict=True)
            assert _is_signed_by(token, algorithm, _signing_key(jwk)) == (other is private)
