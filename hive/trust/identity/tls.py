"""X.509 for mutual TLS: anchors derived from issuer records, leaves bound to node records.

An issuer needs no certificate of its own. Every peer derives the same trust anchor from the
issuer's verified record. Only an anchor's name and key matter (RFC 5280 section 6.1.1), so it is
signed with a publicly known key, and that signature is never relied on.

A leaf's subject CN is the node record's id in hex, its URI name is
`spiffe://<federation>/<org>/node/<inception>`, and its validity period is the record's. Its key is
the node's, or a separate TLS key if the node's cannot leave its hardware. The issuer's signature
binds the key to the record. Serial numbers are digests, so an Ed25519 issuer produces deterministic
leaves. P-256 signatures are randomised.

`cryptography` is slow to load, and a command without a network does not need it. So the modules
that every node loads import this one inside their functions.
"""

from __future__ import annotations

import datetime
from typing import Final, Protocol

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, utils
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
)

from hive.errors import ConfigError, MalformedFrame
from hive.lazy_dataclass import dataclass
from hive.trust.crypto.keys import ED25519, P256, Ed25519Key, P256Key, PublicKey, is_sound
from hive.trust.records import IssuerRecord, NodeRecord
from hive.wire.codec import encode
from hive.wire.ids import DIGEST_BYTES, FederationId, Inception, RecordId, digest

LEAF_BYTES_MAX: Final = 4_096
_SERIAL_BYTES: Final = 19
_MS_PER_S: Final = 1_000
_LAST_S: Final = 253_402_300_799
"""The end of 9999-12-31, the latest time that X.509 can encode."""
_SPIFFE: Final = "spiffe://"

_ALGORITHM: Final = {
    ED25519: bytes.fromhex("300506032b6570"),
    P256: bytes.fromhex("300a06082a8648ce3d040302"),
}
"""The DER `signatureAlgorithm` field of a certificate, by key type."""


SoftwareKey = Ed25519Key | P256Key
_PrivateKey = ed25519.Ed25519PrivateKey | ec.EllipticCurvePrivateKey
_AnyPublicKey = ed25519.Ed25519PublicKey | ec.EllipticCurvePublicKey


@dataclass(frozen=True, slots=True)
class LeafName:
    """The identity that a leaf certificate claims. Trust it only after `verify_leaf`."""

    federation: FederationId
    org: Inception
    inception: Inception
    node_record_id: RecordId


class CertificateSigner(Protocol):
    """A key, in software or in a device, that signs raw bytes."""

    @property
    def public(self) -> PublicKey:
        """The public key."""

    def sign_bytes(self, message: bytes) -> bytes:
        """64 bytes; r‖s over SHA-256 for P-256."""


def issuer_anchor(record: IssuerRecord) -> bytes:
    """The DER trust anchor of an issuer whose record was verified."""
    well_known_key = ed25519.Ed25519PrivateKey.from_private_bytes(digest("hive/tls-anchor", b""))
    name = _issuer_name(record)
    public = _to_library(record.key)
    builder = (
        _validity(x509.CertificateBuilder(), record.not_before_ms, record.not_after_ms)
        .subject_name(name)
        .issuer_name(name)
        .public_key(public)
        .serial_number(_serial("hive/tls-anchor-serial", record.to_body()))
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .add_extension(_key_usage(is_issuer=True), critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(public), critical=False)
    )
    return builder.sign(well_known_key, None).public_bytes(Encoding.DER)


def issue_leaf(
    record: NodeRecord,
    issuer: IssuerRecord,
    issuer_key: CertificateSigner,
) -> bytes:
    """The DER leaf of a node record, signed by the issuer whose key is at hand."""
    if issuer_key.public != issuer.key:
        raise ConfigError(
            "the key does not match the issuer record", hint="unlock the issuer's own key"
        )
    key = record.key
    record_id = record.id_of(record.to_body())
    issuer_public = _to_library(issuer.key)
    builder = (
        _validity(x509.CertificateBuilder(), record.not_before_ms, record.not_after_ms)
        .subject_name(x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, record_id.hex())]))
        .issuer_name(_issuer_name(issuer))
        .public_key(_to_library(key))
        .serial_number(_serial("hive/tls-leaf-serial", encode((record_id, key.to_plain()))))
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        .add_extension(_key_usage(is_issuer=False), critical=True)
        .add_extension(
            x509.ExtendedKeyUsage(
                [x509.oid.ExtendedKeyUsageOID.SERVER_AUTH, x509.oid.ExtendedKeyUsageOID.CLIENT_AUTH]
            ),
            critical=False,
        )
        .add_extension(
            x509.SubjectAlternativeName([x509.UniformResourceIdentifier(_uri(record))]),
            critical=False,
        )
        .add_extension(
            x509.AuthorityKeyIdentifier.from_issuer_public_key(issuer_public), critical=False
        )
    )
    return _signed(builder, issuer_key)


def _signed(builder: x509.CertificateBuilder, key: CertificateSigner) -> bytes:
    """The library needs a software key to encode a certificate, so its signature is replaced."""
    algorithm = key.public.algorithm
    placeholder = Ed25519Key(bytes(32)) if algorithm == ED25519 else P256Key(bytes(32))
    body = builder.sign(*_signing(placeholder)).tbs_certificate_bytes
    signature = key.sign_bytes(body)
    if algorithm == P256:
        r, s = int.from_bytes(signature[:32]), int.from_bytes(signature[32:])
        signature = utils.encode_dss_signature(r, s)
    return _der(0x30, body + _ALGORITHM[algorithm] + _der(0x03, b"\x00" + signature))


def read_leaf_untrusted(untrusted_der: bytes) -> LeafName:
    """What a leaf claims; raises `MalformedFrame`."""
    certificate = _certificate_untrusted(untrusted_der)
    try:
        names = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
        (uri,) = names.get_values_for_type(x509.UniformResourceIdentifier)
        (common_name,) = certificate.subject.get_attributes_for_oid(x509.NameOID.COMMON_NAME)
        federation, org, kind, inception = uri.removeprefix(_SPIFFE).split("/")
    except (
        ValueError,
        TypeError,
        UnsupportedAlgorithm,
        x509.ExtensionNotFound,
        x509.DuplicateExtension,
        x509.UnsupportedGeneralNameType,
    ) as error:
        raise MalformedFrame(f"not a node certificate: {type(error).__name__}") from None
    if not uri.startswith(_SPIFFE) or kind != "node":
        raise MalformedFrame("the certificate's URI does not identify a node")
    return LeafName(
        FederationId(_from_hex(federation)),
        Inception(_from_hex(org)),
        Inception(_from_hex(inception)),
        RecordId(_from_hex(str(common_name.value))),
    )


def verify_leaf(untrusted_der: bytes, record: NodeRecord, issuer_key: PublicKey) -> bool:
    """Whether the issuer's key signed this leaf for exactly this record.

    The caller has verified the record's chain and that `issuer_key` is of its issuer record;
    time is judged by the record's validity, which the leaf repeats to the second.
    """
    try:
        name = read_leaf_untrusted(untrusted_der)
        certificate = _certificate_untrusted(untrusted_der)
    except MalformedFrame:
        return False
    if not _has_canonical_wrapper(untrusted_der, certificate, issuer_key):
        return False
    if not _is_signed_by(certificate, issuer_key):
        return False
    expected = LeafName(
        FederationId(record.federation),
        Inception(record.org),
        Inception(record.inception),
        RecordId(record.id_of(record.to_body())),
    )
    validity = (_to_datetime(record.not_before_ms), _to_datetime(record.not_after_ms))
    return name == expected and _validity_of(certificate) == validity


def leaf_pem(der: bytes, key: SoftwareKey) -> bytes:
    """Leaf and private key in one PEM, as TLS libraries load them. Secret."""
    private = _private(key).private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    return certificate_pem(der) + private


def anonymous_pem(seed: bytes) -> bytes:
    """A self-signed certificate and its key, for a listener whose clients verify nothing."""
    key = Ed25519Key(seed)
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "hive")])
    builder = (
        _validity(x509.CertificateBuilder(), 0, 1_000)
        .subject_name(name)
        .issuer_name(name)
        .public_key(_to_library(key.public))
        .serial_number(1)
    )
    return leaf_pem(builder.sign(*_signing(key)).public_bytes(Encoding.DER), key)


def certificate_pem(der: bytes) -> bytes:
    """A certificate as PEM."""
    return x509.load_der_x509_certificate(der).public_bytes(Encoding.PEM)


def _certificate_untrusted(untrusted_der: bytes) -> x509.Certificate:
    if len(untrusted_der) > LEAF_BYTES_MAX:
        raise MalformedFrame("a certificate is too long")
    try:
        certificate = x509.load_der_x509_certificate(untrusted_der)
        _validity_of(certificate)  # OpenSSL accepts the year 0, which Python rejects
    except ValueError, TypeError, UnsupportedAlgorithm, x509.InvalidVersion:
        raise MalformedFrame("not a certificate") from None
    return certificate


def _validity_of(certificate: x509.Certificate) -> tuple[datetime.datetime, datetime.datetime]:
    return certificate.not_valid_before_utc, certificate.not_valid_after_utc


def _has_canonical_wrapper(
    untrusted_der: bytes, certificate: x509.Certificate, key: PublicKey
) -> bool:
    """Whether the DER is exactly the signed part, the key's algorithm and the signature."""
    signature = _der(0x03, b"\x00" + certificate.signature)
    inside = certificate.tbs_certificate_bytes + _ALGORITHM[key.algorithm] + signature
    return _der(0x30, inside) == untrusted_der


def _der(tag: int, content: bytes) -> bytes:
    """One DER element with its shortest length."""
    size = len(content)
    if size < 0x80:
        return bytes((tag, size)) + content
    length = size.to_bytes((size.bit_length() + 7) // 8, "big")
    return bytes((tag, 0x80 | len(length))) + length + content


def _is_signed_by(certificate: x509.Certificate, key: PublicKey) -> bool:
    if not is_sound(key):
        return False
    public, body = _to_library(key), certificate.tbs_certificate_bytes
    try:
        if isinstance(public, ed25519.Ed25519PublicKey):
            public.verify(certificate.signature, body)
        else:
            public.verify(certificate.signature, body, ec.ECDSA(hashes.SHA256()))
    except InvalidSignature, ValueError:
        return False
    return True


def _issuer_name(record: IssuerRecord) -> x509.Name:
    """The issuer's X.509 name. It includes the generation, so it changes with each rotation."""
    return x509.Name(
        [
            x509.NameAttribute(x509.NameOID.COMMON_NAME, record.inception.hex()),
            x509.NameAttribute(x509.NameOID.SERIAL_NUMBER, str(record.generation)),
        ]
    )


def _uri(record: NodeRecord) -> str:
    return f"{_SPIFFE}{record.federation.hex()}/{record.org.hex()}/node/{record.inception.hex()}"


def _serial(label: str, body: bytes) -> int:
    return int.from_bytes(digest(label, body)[:_SERIAL_BYTES], "big") | 1


def _to_datetime(at_ms: int) -> datetime.datetime:
    """The time rounded down to a second, which is the resolution of X.509."""
    return datetime.datetime.fromtimestamp(min(at_ms // _MS_PER_S, _LAST_S), datetime.UTC)


def _validity(
    builder: x509.CertificateBuilder, not_before_ms: int, not_after_ms: int
) -> x509.CertificateBuilder:
    return builder.not_valid_before(_to_datetime(not_before_ms)).not_valid_after(
        _to_datetime(not_after_ms)
    )


def _key_usage(*, is_issuer: bool) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=not is_issuer,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        key_cert_sign=is_issuer,
        crl_sign=False,
        encipher_only=False,
        decipher_only=False,
    )


def _private(key: SoftwareKey) -> _PrivateKey:
    if isinstance(key, Ed25519Key):
        return ed25519.Ed25519PrivateKey.from_private_bytes(key.seed)
    return key._private.key


def _signing(key: SoftwareKey) -> tuple[_PrivateKey, hashes.SHA256 | None]:
    return _private(key), None if isinstance(key, Ed25519Key) else hashes.SHA256()


def _to_library(key: PublicKey) -> _AnyPublicKey:
    if key.algorithm == ED25519:
        return ed25519.Ed25519PublicKey.from_public_bytes(key.octets)
    return ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), key.octets)


def _from_hex(text: str) -> bytes:
    """Exactly the lower-case hex of a digest; raises `MalformedFrame`."""
    try:
        octets = bytes.fromhex(text)
    except ValueError:
        raise MalformedFrame("the certificate's name is not hexadecimal") from None
    if len(octets) != DIGEST_BYTES or octets.hex() != text:
        raise MalformedFrame("the certificate's name is not a digest")
    return octets


def pem_validity_ms(pem: bytes) -> tuple[int, int] | None:
    """The start and end of the first certificate in a PEM file; None if it cannot be parsed."""
    try:
        first, last = _validity_of(x509.load_pem_x509_certificate(pem))
    except ValueError:
        return None
    return int(first.timestamp()) * 1_000, int(last.timestamp()) * 1_000
