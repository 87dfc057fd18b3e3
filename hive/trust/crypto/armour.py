"""Text armour: encodes bytes as checksummed lines that survive copy, paste and email.

    -----BEGIN HIVE INVITE-----
    bytes 214 check 9f2c41d07b3e55a1
    <base64, 64 characters a line>
    -----END HIVE INVITE-----

Surrounding text, "> " quoting and any line ending are tolerated. Other damage raises an error.
"""

from __future__ import annotations

import base64
import binascii
import hashlib
import re
from typing import Final

from hive.batches import batched
from hive.errors import MalformedFrame

LINE_CHARACTERS: Final = 64
ARMOUR_BYTES_MAX: Final = 64 * 1_024
"""The largest file that is read by default."""
SEALED_ARMOUR_BYTES_MAX: Final = 1_024 * 1_024
"""The limit for a file that may contain a seal of 4,096 logs."""
PAGED_ARMOUR_BYTES_MAX: Final = 128 * 1_024 * 1_024
"""The limit for a file with the pages of a seal: about 1.3 million logs."""

_HEADER: Final = re.compile(r"bytes (\d{1,9}) check ([0-9a-f]{16})")
_RESEND: Final = "ask the sender to resend the whole file, as an attachment if email altered it"


def armour(title: str, payload: bytes) -> bytes:
    """The payload as text; `title` is upper-case words."""
    text = base64.b64encode(payload).decode("ascii")
    lines = list(batched(text, LINE_CHARACTERS))
    header = f"bytes {len(payload)} check {_check(title, payload)}"
    framed = [f"-----BEGIN {title}-----", header, *lines, f"-----END {title}-----", ""]
    return "\n".join(framed).encode("ascii")


def unarmour(title: str, untrusted: bytes, bytes_max: int = ARMOUR_BYTES_MAX) -> bytes:
    """Decodes the payload; raises `MalformedFrame` with the cause and a hint."""
    if len(untrusted) > bytes_max:
        raise MalformedFrame(
            f"the file exceeds {bytes_max} bytes", hint="check that this is the right file"
        )
    lines = [
        line.strip().lstrip(">").strip()
        for line in untrusted.decode("utf-8", "replace").splitlines()
    ]
    header, body = _between(title, [line for line in lines if line])
    return _payload(title, header, body)


def _between(title: str, lines: list[str]) -> tuple[str, str]:
    begin, end = f"-----BEGIN {title}-----", f"-----END {title}-----"
    if begin not in lines:
        raise MalformedFrame(
            f"the line {begin!r} is missing",
            hint="check that this is the right file and that it includes its first line",
        )
    inside = lines[lines.index(begin) + 1 :]
    if end not in inside:
        raise MalformedFrame(f"the file is truncated: the line {end!r} is missing", hint=_RESEND)
    inside = inside[: inside.index(end)]
    if not inside:
        raise MalformedFrame(
            "the file has no content between its first and last lines", hint=_RESEND
        )
    return inside[0], "".join(inside[1:])


def _payload(title: str, header: str, body: str) -> bytes:
    found = _HEADER.fullmatch(header)
    if found is None:
        raise MalformedFrame("the file's second line is damaged", hint=_RESEND)
    try:
        payload = base64.b64decode(body, validate=True)
    except binascii.Error, ValueError:
        payload = None
    announced = int(found[1])
    expected_characters = -(-announced // 3) * 4
    if len(body) < expected_characters:
        detail = f"found {len(body)} of {expected_characters} characters"
        raise MalformedFrame(f"the file is truncated: {detail}", hint=_RESEND)
    if payload is None or len(payload) != announced or _check(title, payload) != found[2]:
        raise MalformedFrame("the file was altered: its checksum does not match", hint=_RESEND)
    return payload


def _check(title: str, payload: bytes) -> str:
    return hashlib.sha256(title.encode() + b"\0" + payload).hexdigest()[:16]
