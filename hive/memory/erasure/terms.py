"""Finds a search term, such as a person's name, in every text field of a body.

Matching is by substring. It ignores case, the Unicode normal form, invisible characters, the style
of apostrophes and dashes, and the dot of a Turkish i. It reads JSON, URL and HTML escapes, also
nested ones. A space in the term also matches any run of whitespace, or one of `_`, `-`, `.` and
`+`, so "Anna Schmidt" finds the key `anna_schmidt`. Accents count: "Muller" does not find "Müller".

Escapes are decoded up to three levels deep. Whitespace may have Markdown emphasis around it.

An import is stricter, because nobody reviews what it finds. It compares whole words (`word_runs`).
"""

from __future__ import annotations

import html
import re
import unicodedata
from collections.abc import Callable, Collection, Iterable, Iterator
from typing import Final

from hive.errors import ConfigError, MalformedFrame
from hive.memory.deltas.bodies import Body, fields_of
from hive.memory.deltas.delta import BODY_BYTES_MAX
from hive.memory.erasure.unicode_version import has_newer, split_at_newer
from hive.memory.scopes import RESERVED_IDS, id_of, segment_of
from hive.wire.codec import decode_typed

TERM_BYTES_MAX: Final = 1_024
# Large ranges of characters compile slowly, so `re` compiles them when a text needs them.
UNSPACED: Final = "[\u0e00-\u0eff\u1000-\u109f\u1780-\u17ff\u3040-\u9fff]"
"""Thai, Lao, Burmese, Khmer, Japanese and Chinese put no spaces between words."""

_HANGUL: Final = "[\uac00-\ud7a3]"
"""Korean attaches particles to a name, so a word can end at each syllable."""
_ATTACHED: Final = f"{UNSPACED}|{_HANGUL}"
"""In these scripts, no space separates an email address from the next word."""
_ADDRESS: Final = re.compile(r"(?<![\w.+-])[\w.+-]{1,64}@[\w-]{1,64}(?:\.[\w-]{1,64})++")
_JOINER: Final = re.compile(r"(?<=\w)[.+-](?=\w)")
_INVISIBLE: Final = re.compile("[\u00ad\u200b-\u200f\u202a-\u202e\u2060-\u2069\ufeff]")
_ESCAPE: Final = re.compile(r"""\\++(?:u([0-9a-fA-F]{4})|([ntrf])|(["/]))?""")
"""Any number of backslashes, because JSON may be nested in a JSON string."""
_APOSTROPHE: Final = re.compile("[`\u00b4\u02b9\u02bb\u02bc\u2018\u2019\u201b\u2032]")
_DASH: Final = re.compile("[\u2010-\u2015\u2212]")
_HTML_REFERENCE: Final = re.compile("&#?[0-9A-Za-z]{1,32};?")
"""Bounded, because `html.unescape` raises on a number with thousands of digits."""
_URL_ESCAPES: Final = re.compile("(?:%[0-9A-Fa-f]{2})+")
_BETWEEN_WORDS: Final = r"(?:[*_]{0,3}\s++[*_]{0,3}|[_.+-])"
"""Allows Markdown emphasis on a single word, as in `**Anna** Schmidt`."""
_NESTING_MAX: Final = 3
_ID_FIELDS: Final = ("target", "targets")
_ID: Final = re.compile("[0-9a-f]{64}")


class Translation(dict[int, str]):
    """A table for `str.translate` that asks a function once for each character."""

    def __init__(self, replacement_of: Callable[[str], str]) -> None:
        self._replacement_of = replacement_of

    def __missing__(self, code: int) -> str:
        replacement = self[code] = self._replacement_of(chr(code))
        return replacement


def _spaced(character: str) -> str:
    """Punctuation is a word of its own, so "Anna. Schmidt" does not have "Anna Schmidt"."""
    if character in "*_":
        return " "
    is_in_word = unicodedata.category(character)[0] in "LMN"
    stands_alone = not is_in_word or re.match(_ATTACHED, character)
    return f" {character} " if stands_alone else character


_SPACED: Final = Translation(_spaced)


def _words(folded: str) -> list[str]:
    return _JOINER.sub(" ", folded).translate(_SPACED).split()


def word_runs(text: str, word_counts: Collection[int]) -> Iterator[str]:
    """Each `Term.words` that the text has, among those with these numbers of words.

    An email address is also one word, so "jo.ann@example.org" does not have "ann@example.org".
    """
    for folded in _foldings(text):
        words = _words(folded)
        for count in word_counts:
            yield from (" ".join(words[at : at + count]) for at in range(len(words) - count + 1))
        if "@" in folded:
            for reading in dict.fromkeys((folded, re.sub(_ATTACHED, " ", folded))):
                yield from (address.strip("_.+-") for address in _ADDRESS.findall(reading))


def _foldings(text: str) -> Iterator[str]:
    for reading in _readings(text):
        yield _fold(reading)
        if has_newer(reading):  # the first is for terms that an earlier release has recorded
            yield _fold_alike(reading)


def _fold_alike(text: str) -> str:
    """`_fold` with the same words on every Python: each newer character is a word of its own."""
    parts = split_at_newer(text)
    return " ".join(part if at % 2 else _fold(part) for at, part in enumerate(parts))


def _fold(text: str) -> str:
    if text.isascii():
        return text.lower().replace("`", "'")
    text = unicodedata.normalize("NFKD", _APOSTROPHE.sub("'", _INVISIBLE.sub("", text)))
    text = _DASH.sub("-", text).casefold().replace("\u0131", "i").replace("i\u0307", "i")
    return unicodedata.normalize("NFKC", text)


def _readings(text: str) -> Iterator[str]:
    """The text, and then what each step of decoding its escapes gives."""
    yield text
    for _ in range(_NESTING_MAX):
        before = text
        for sign, decode in (("\\", _unescape), ("&", _unescape_html), ("%", _unescape_url)):
            if sign in text and (decoded := decode(text)) != text:
                yield (text := decoded)
        if text is before:
            return


def _unescape_url(text: str) -> str:
    return _URL_ESCAPES.sub(
        lambda found: bytes.fromhex(found[0].replace("%", "")).decode(errors="replace"), text
    )


def _unescape_html(text: str) -> str:
    return _HTML_REFERENCE.sub(lambda found: html.unescape(found[0]), text)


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
        alike = " ".join(_fold_alike(text).split())
        self.words = [alike] if _ADDRESS.fullmatch(alike) else _words(alike)
        self._segment = segment_of(self.text.encode("utf-8", "replace").decode())
        self._pattern = re.compile(_BETWEEN_WORDS.join(map(re.escape, words)))

    def is_in(self, text: str) -> bool:
        if "\\" in text or "&" in text or "%" in text:
            return any(self._pattern.search(_fold(each)) for each in _readings(text))
        return self._pattern.search(_fold(text)) is not None

    def equals(self, name: str) -> bool:
        return any(self._pattern.fullmatch(_fold(each).strip()) for each in _readings(name))

    def scope_in(self, namespace: str) -> str:
        """The segment of a namespace whose scope id is the term; empty if there is none."""
        position = self.scope_position(namespace)
        return namespace.split("/")[position] if position else ""

    def scope_position(self, namespace: str) -> int:
        """The position of that segment, counted from 0; 0 if there is none.

        A long id is stored as a hash, which matches only its exact spelling.
        """
        for position, segment in enumerate(namespace.split("/")[1:], 1):
            is_term = segment == self._segment or self.equals(id_of(segment) or "")
            if is_term and segment not in RESERVED_IDS:
                return position
        return 0

    def is_in_namespace(self, namespace: str) -> bool:
        """Whether the name of a namespace, or one of its scope ids, contains the term."""
        ids = filter(None, map(id_of, namespace.split("/")))
        return bool(self.scope_in(namespace)) or any(map(self.is_in, (namespace, *ids)))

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
