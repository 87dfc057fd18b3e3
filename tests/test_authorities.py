"""A private authority without a key usage, which Python refuses by default."""

import ssl
import threading
from datetime import datetime
from http.server import BaseHTTPRequestHandler, HTTPServer
from ipaddress import ip_address

import httpx2
import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from hive.authorities import client_context
from hive.client.http import http_options

PEM = serialization.Encoding.PEM


def certificate(name, key, signer, extension, issuer="ca"):
    names = map(x509.Name.from_rfc4514_string, (f"CN={issuer}", f"CN={name}"))
    dates = datetime(2020, 1, 1), datetime(2120, 1, 1)
    builder = x509.CertificateBuilder(*names, key.public_key(), 1, *dates)
    return builder.add_extension(extension, True).sign(signer, hashes.SHA256()).public_bytes(PEM)


@pytest.fixture
def url(tmp_path):
    ca, other, key = (ec.generate_private_key(ec.SECP256R1()) for _ in range(3))
    for name, signer in (("ca.pem", ca), ("other.pem", other)):
        is_authority = x509.BasicConstraints(True, None)
        (tmp_path / name).write_bytes(certificate("ca", signer, signer, is_authority))
    (tmp_path / "issuing.pem").write_bytes(certificate("ca", ca, other, is_authority, "root"))
    address = x509.SubjectAlternativeName([x509.IPAddress(ip_address("127.0.0.1"))])
    secret = key.private_bytes(PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    (tmp_path / "server.pem").write_bytes(certificate("server", key, ca, address) + secret)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "server.pem")
    with HTTPServer(("127.0.0.1", 0), BaseHTTPRequestHandler) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield f"https://127.0.0.1:{server.server_port}"
        server.shutdown()


def is_accepted(url, context):
    try:
        return httpx2.get(url, verify=context, trust_env=False).status_code == 501
    except httpx2.ConnectError as error:
        if "CERTIFICATE_VERIFY_FAILED" not in str(error):
            raise
        return False


def test_a_named_authority_is_accepted_and_verification_stays_on(url, tmp_path):
    ca = tmp_path / "ca.pem"
    assert not is_accepted(url, ssl.create_default_context(cafile=ca))
    assert is_accepted(url, client_context("ca.pem", tmp_path))
    assert is_accepted(url, http_options(url, "token", None, ca)["verify"])
    assert not is_accepted(url, client_context(tmp_path / "other.pem"))
    assert not is_accepted(url.replace("127.0.0.1", "localhost"), client_context(ca))


def test_an_intermediate_authority_is_enough_as_the_anchor(url, tmp_path):
    assert is_accepted(url, client_context(tmp_path / "issuing.pem"))
