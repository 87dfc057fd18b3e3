"""Charter files, which root holders pass around, and exported governance logs.

Both carry the federation's root records, so they can be checked without a node.
"""

from __future__ import annotations

import base64
import binascii
from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import Annotated, BinaryIO, Final

from hive.custody.signer import Keyring
from hive.errors import MalformedFrame, ProtocolViolation, StateError
from hive.federation.cards import ROOT_KEY
from hive.federation.file import read_envelopes
from hive.protocol.certified_log.certificates import ChainVerifier
from hive.protocol.certified_log.charter import SignedCharter
from hive.protocol.certified_log.entries import Certified
from hive.protocol.fields import Number
from hive.trust.crypto.armour import SEALED_ARMOUR_BYTES_MAX, armour, unarmour
from hive.trust.records import SEAL_BYTES_MAX, RootRecord
from hive.trust.verification.state import TrustState
from hive.wire.codec import Array, Octets
from hive.wire.ids import RecordId
from hive.wire.schema import Record, label_of_untrusted, record

CHARTER_TITLE: Final = "HIVE GOVERNANCE CHARTER"
LOG_TITLE: Final = b"hive governance log 1"
LINE_BYTES_MAX: Final = 2 * Certified.BODY_BYTES_MAX
_EXPORT_HINT: Final = "export it again with `hive governance log --output FILE`"

_Roots = Annotated[tuple[bytes, ...], Array(Octets(1, 16_384), 1_000)]


def roots_of(trust: TrustState) -> tuple[bytes, ...]:
    """Every root that was in force, oldest first. One that lost to a rival may be post-dated."""
    roots = trust.records_of(RootRecord)
    return tuple(each.to_bytes() for each in roots if trust.reign_ends_ms(each.id))


@record("governance-charter-file", 1, bytes_max=SEAL_BYTES_MAX)
class CharterFile(Record):
    """A charter with the signatures collected so far."""

    signed: SignedCharter
    roots: _Roots

    @classmethod
    def read(cls, untrusted: bytes) -> CharterFile:
        """Decodes a file. Raises `MalformedFrame`."""
        text = untrusted.removeprefix(b"\xef\xbb\xbf")
        return cls.from_body_untrusted(unarmour(CHARTER_TITLE, text, SEALED_ARMOUR_BYTES_MAX))

    def to_text(self) -> bytes:
        """The file's content."""
        return armour(CHARTER_TITLE, self.to_body())

    def root(self, now_ms: int) -> RootRecord:
        """The verified root whose holders must sign. Raises `MalformedFrame`."""
        trust = read_envelopes(self.roots, now_ms).state
        root = trust.signed(RecordId(self.signed.charter.root))
        if root is None or not isinstance(root.record, RootRecord):
            raise MalformedFrame("the charter's root is not in the file", hint="make a new charter")
        return root.record

    def signed_by(self, keyring: Keyring, now_ms: int) -> CharterFile | None:
        """Adds the signature of the keyring's root key; None if it holds no key of this root."""
        if ROOT_KEY not in keyring.names():
            return None
        wanted = [each.key for each in self.root(now_ms).keys]
        for key in (keyring.signer(ROOT_KEY), keyring.next_signer(ROOT_KEY)):
            if key.public in wanted:
                return replace(self, signed=self.signed.signed(key))
        return None

    def merged(self, other: CharterFile) -> CharterFile:
        """Adds the signatures of another copy. Raises `StateError` for a different charter."""
        if other.signed.charter != self.signed.charter:
            raise StateError(
                "the files hold different charters", hint="every holder must sign the same charter"
            )
        return replace(self, signed=self.signed.merged(other.signed.signatures))


@record("governance-log-header", 1, bytes_max=SEAL_BYTES_MAX)
class LogHeader(Record):
    """The second line of an exported log. One line of base64 follows for each entry."""

    roots: _Roots
    count: Number


@record("governance-segment-header", 1, bytes_max=SEAL_BYTES_MAX)
class SegmentHeader(Record):
    """Replaces `LogHeader` in a segment. The earlier voter changes precede the entries."""

    roots: _Roots
    first: Number
    last: Number
    milestone_count: Number


def encode_line(value: Record) -> str:
    """One line of an exported log."""
    return base64.b64encode(value.to_body()).decode("ascii")


def read_lines(file: BinaryIO) -> Iterator[bytes]:
    """The lines of a file; one that is too long is split and then fails to decode."""
    return iter(lambda: file.readline(LINE_BYTES_MAX), b"")


def _read_header(untrusted: bytes) -> SegmentHeader:
    if label_of_untrusted(untrusted) == SegmentHeader.LABEL:
        return SegmentHeader.from_body_untrusted(untrusted)
    header = LogHeader.from_body_untrusted(untrusted)
    return SegmentHeader(header.roots, 1, header.count, 0)


def verify_log(untrusted_lines: Iterable[bytes], now_ms: int) -> ChainVerifier:
    """Verifies an exported log or segment against its roots; the caller compares the federation.

    Raises `MalformedFrame` or `ProtocolViolation`, naming the line.
    """
    lines = ((n, line.strip()) for n, line in enumerate(untrusted_lines, 1) if line.strip())
    if next(lines, (0, b""))[1].removeprefix(b"\xef\xbb\xbf") != LOG_TITLE:
        raise MalformedFrame("this is not an exported governance log", hint=_EXPORT_HINT)
    number, line = next(lines, (2, b""))
    try:
        header = _read_header(base64.b64decode(line, validate=True))
        verifier = ChainVerifier(read_envelopes(header.roots, now_ms).state)
        for position, (number, line) in enumerate(lines):  # noqa: B007 (the errors name it)
            certified = Certified.from_body_untrusted(base64.b64decode(line, validate=True))
            if position < header.milestone_count:
                verifier.add_voters(certified)
                continue
            if position == header.milestone_count and header.first > 1:
                verifier.start_at(certified.entry)
            verifier.add(certified)
    except (binascii.Error, MalformedFrame) as error:
        raise MalformedFrame(f"line {number} is damaged: {error}", hint=_EXPORT_HINT) from None
    except ProtocolViolation as error:
        raise ProtocolViolation(f"line {number}: {error}", hint="do not trust this log") from None
    if not verifier.index or (verifier.first, verifier.index) != (header.first, header.last):
        found = f"{verifier.index - verifier.first + 1} of {header.last - header.first + 1} entries"
        raise MalformedFrame(f"the file is incomplete: it has {found}", hint=_EXPORT_HINT)
    return verifier
