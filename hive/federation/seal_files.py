"""The pages of a paged seal in a proposal or a revocation file: a second armoured block."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from hive.errors import MalformedFrame
from hive.trust.crypto.armour import PAGED_ARMOUR_BYTES_MAX, armour, unarmour
from hive.trust.records import PagedRevocation
from hive.trust.seals.head_tree import DEPTH_MAX, HeadPage, PagedHeads
from hive.trust.seals.paged_seals import root_of
from hive.wire.codec import Array, Octets, decode_untrusted, encode
from hive.wire.schema import Record

TITLE: Final = "HIVE SEAL PAGES"
_BEGIN: Final = f"-----BEGIN {TITLE}-----".encode()
_BODIES: Final = Array(Octets(1, HeadPage.BODY_BYTES_MAX), 1 << DEPTH_MAX)


def write_pages(pages: Sequence[HeadPage]) -> bytes:
    """The block to append; empty without pages."""
    return armour(TITLE, encode(tuple(page.to_body() for page in pages))) if pages else b""


def without_pages(untrusted: bytes) -> bytes:
    """The file up to its pages."""
    return untrusted.partition(_BEGIN)[0]


def read_pages(untrusted: bytes) -> list[HeadPage]:
    """The unverified pages in a file. Raises `MalformedFrame`."""
    if _BEGIN not in untrusted:
        return []
    payload = unarmour(TITLE, untrusted, PAGED_ARMOUR_BYTES_MAX)
    bodies = decode_untrusted(payload, _BODIES, bytes_max=PAGED_ARMOUR_BYTES_MAX)
    return [HeadPage.from_body_untrusted(body) for body in bodies]


def verified_pages(untrusted: bytes, record: Record) -> list[HeadPage]:
    """All pages of a record's seal, if it is paged. Raises `MalformedFrame` if any is missing."""
    if not isinstance(record, PagedRevocation):
        return []
    pages, heads = read_pages(untrusted), PagedHeads(root_of(record))
    if not all(map(heads.add, pages)) or not heads.is_complete:
        raise MalformedFrame(
            "the file does not contain all pages of the revocation's seal",
            hint=f"ask the sender for the whole file, including its {TITLE} block",
        )
    return pages
