"""Finds a search term, such as a person's name, in every text field of a body.

Matching is by substring. It ignores case, the Unicode normal form, invisible characters and JSON
escapes. A space in the term also matches any run of whitespace, or one of `_`, `-` and `.`, so
"Anna Schmidt" finds the key `anna_schmidt`. Accents count: "Muller" does not find "Müller".
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Iterable, Iterator
from typing import Final

from hive.errors import ConfigError, MalformedFrame
from hive.memory.bodies import Body, fields_of
from hive.memory.delta import BODY_BYTES_MAX
from hive.wire.codec import decode_typed

TERM_BYTES_MAX: Final = 1_024

_INVISIBLE: Final = re.compile("[\u00ad\u200b-\u200f\u202a-\u202e\u2060-\u2069\ufeff]")
_ESCAPE: Final = re.compile(r"""\\++(?:u([0-9a-fA-F]{4})|([ntrf])|(["/]))?""")
"""Any number of backslashes, because JSON may be nested in a JSON string."""
_ID_FIELDS: Final = ("target", "targets")
_ID: Final = re.compile("[0-9a-f]{64}")


def _fold(text: str) -> str:
    if text.isascii():
        return text.lower()
    text = unicodedata.normalize("NFKD", _INVISIBLE.sub("", text))
    return unicodedata.normalize("NFKC", text.casefold())


def _unescape(text: str) -> str:
    def replacement(found: re.Match[str]) -> str:
        return chr(int(found[1], 16)) if found[1] else " " if found[2] else found[3] or "\\"

    units = _ESCAPE.sub(replacement, text).encode("utf-16-le", "surrogatepass")
    return units.decode("utf-16-le", "replace")  # joins surrogate pairs


class _AnyShape:
    def check(self, value: object) -> None:
        """Accepts bodies of versions that this node does not know."""


def _texts(values: Iterable[object]) -> Iterator[str]:
    for value in values:
        if isinstance(value, str):
            yield value
        elif isinstance(value, tuple | list):
            yield from (each for each in value if isinstance(each, str))


class Term:
    """A compiled term. Raises `ConfigError` if it is blank or too long; no error repeats it."""

    def __init__(self, text: str) -> None:
        if len(text.encode("utf-8", "replace")) > TERM_BYTES_MAX:
            raise ConfigError(
                f"the term exceeds {TERM_BYTES_MAX:,} bytes", hint="use a name or an identifier"
            )
        if not (words := _fold(text).split()):
            raise ConfigError("the term is empty", hint="give a name, an address or an identifier")
        self.text = text.strip()
        self.folded = " ".join(words)
        """Equal for two spellings that match the same texts."""
        self._pattern = re.compile(r"(?:\s+|[_.-])".join(map(re.escape, words)))

    def is_in(self, text: str) -> bool:
        if self._pattern.search(_fold(text)):
            return True
        return "\\" in text and self._pattern.search(_fold(_unescape(text))) is not None

    def equals(self, name: str) -> bool:
        return self._pattern.fullmatch(_fold(name).strip()) is not None

    def may_be_in(self, untrusted_body: bytes) -> bool:
        """A fast filter that needs no header. It accepts every body that `fields_in` matches."""
        return self.is_in(text_in(untrusted_body))

    def fields_in(self, body: Body) -> tuple[str, ...]:
        """The names of the fields that contain the term. Digits within a delta id do not count."""
        return tuple(
            name
            for name, value in fields_of(body).items()
            if name not in _ID_FIELDS
            if any(self._is_in_field(name, text) for text in _texts((value,)))
        )

    def _is_in_field(self, name: str, text: str) -> bool:
        is_link_to_id = name in ("subject", "object") and _ID.fullmatch(text)
        return self.equals(text) if is_link_to_id else self.is_in(text)


def text_in(untrusted_body: bytes) -> str:
    """All strings of a body of any kind and version, separated by NUL. Ingress only hashes bodies,
    so one that does not decode is read as UTF-8."""
    try:
        plain = decode_typed(untrusted_body, _AnyShape(), bytes_max=BODY_BYTES_MAX)
    except MalformedFrame:
        plain = None
    if not isinstance(plain, tuple):
        return untrusted_body.decode("utf-8", "replace")
    return "\0".join(_texts(plain[1:]))  # the first value is the record's label
