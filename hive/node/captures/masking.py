"""Keeps secrets out of captured messages.

A key or token with a published format drops its message. A password has no format, so it is
recognised by the words in front of it, and masked.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Any, Final

from hive.memory.credentials import credential_in

MASK: Final = "***"
_SINGLE_WORD: Final = re.compile(
    r"(://[^\s:/@]{0,64}:)[^\s/]{1,256}(?=@)"
    r"|((?:passw(?:or)?d|passphrase|secret|token|(?:api|access|private|secret)[_-]?key)"
    r"""["']?(?:[ \t]{0,32}[=:]\s{0,32}|\sis:\s|\sis\s(?=[^\s\d]{0,64}\d))["']?"""
    r"""|--(?:password|token|api-key)\s["']?(?!-)"""
    r"|Bearer\s(?=\S{16})|Authorization:\sBasic\s)"
    r"""[^\s"'(\[]{6,}+(?![(\[])""",
    re.IGNORECASE,
)
"""Do not change it: stored capture marks are digests of its result."""
_NAME: Final = (
    r"(?P<name>(?:pass(?:w(?:or)?d|phrase|code)|secret|token|credentials?"
    r"|(?:api|app|access|account|auth|encryption|master|private|signing)[ _-]?key"
    r"|(?:(?<![a-z])|(?<=db)|(?<=pg)|(?<=ssh)|(?<=admin)|(?<=root))(?:pass|pwd?)"
    r"|(?-i:Pass|Pwd|PASSWORD_[A-Z]{1,32})|_auth)"
    r"(?:[_-]?(?:key|base|hash|salt|value|prod|production|staging|dev|test|\d)){0,3})"
)
_SIGN: Final = r"""(?:\\?["'`*\]]){0,3}[ \t]{0,32}(?:=>|:=|=(?!=)|:(?!:))"""
_GAP: Final = r"(?:\*\*(?!\*))?[ \t]{0,32}"
_QUOTED: Final = re.compile(
    rf"(?P<before>{_NAME}(?:(?::\s?\w{{1,16}})?{_SIGN}{_GAP}"
    r"|(?<!\bpass)(?<!\btoken)(?:\s(?:is|to):?)?[ \t])"
    r"""(?P<quote>\\?["'`]))(?:\\.|[^\\\n]){1,1024}?(?=(?P=quote)|$)""",
    re.IGNORECASE | re.MULTILINE,
)
_UNQUOTED: Final = re.compile(
    rf"""(?P<before>{_NAME}(?P<sign>{_SIGN}{_GAP}+))(?P<value>[^\s"'`\\]\S{{0,1024}})""",
    re.IGNORECASE,
)
_ENCLOSED: Final = re.compile(
    rf"(?P<before>{_NAME}(?:{_SIGN}|(?<!\bpass)\s(?:is|to):?){_GAP}[\u201c\u2018])"
    r"[^\u201d\u2019\n]{1,1024}"
    r"|(?P<tag><\w{0,32}(?:password|passphrase|secret)>)[^<\n]{1,1024}(?=</)",
    re.IGNORECASE,
)
"""A value in typographic quotes, or in an XML element."""
_IN_COMMAND: Final = re.compile(
    r"(\b(?:mysql\w*|mariadb)\s[^\n]{0,200}?(?<=\s)-p|\bsshpass\s-p\s?"
    r"|\bENV[ \t]\w{0,64}(?:PASSWORD|_PASS|SECRET|TOKEN)[ \t]{1,32}"
    r"""|\bcurl\s[^\n]{0,200}?(?<=\s)(?:-u|--user)\s["']?[^\s:]{1,64}:)"""
    r"""(?:"[^"\n]+"|'[^'\n]+'|[^\s"']+)"""
)
_CODE: Final = re.compile(r"[\w.]+[(\[](?:[\"']|\S*[)\],]|$)|\$[{(A-Z]|[{\[(](?:\"|$)|\*+\W*$")
"""A call, a subscript, a variable or a value that is already masked."""


def without_credentials[Piece: Mapping[str, Any]](pieces: Sequence[Piece]) -> list[Piece]:
    """Drops each message with a key or token. The pieces of a long message share their source."""
    dropped = {
        each.get("source")
        for each in pieces
        if credential_in(f"{each['text']}\0{each.get('metadata')}".encode(errors="replace"))
    }
    return [each for each in pieces if each.get("source") not in dropped]


def masked_words(text: str) -> str:
    """The first step of `masked`: passwords of one word after the commonest names."""
    return _SINGLE_WORD.sub(rf"\1\2{MASK}", text)


def masked(text: str) -> str:
    text = _ENCLOSED.sub(rf"\g<before>\g<tag>{MASK}", text)
    text = _QUOTED.sub(rf"\g<before>{MASK}", masked_words(text))
    return _IN_COMMAND.sub(rf"\1{MASK}", _UNQUOTED.sub(_masked_value, text))


def _masked_value(match: re.Match[str]) -> str:
    """Keeps code and prose, such as `token = read()`, `password: str` and `first pass: parse`."""
    name, value = match["name"], match["value"]
    is_variable = name.isupper() and match["sign"] == "="
    is_path = name == "PWD" and value.startswith("/")
    is_compound = not name.isalpha() or match.string[match.start() - 1 : match.start()] == "_"
    is_word = value.rstrip(".,;:)").isalpha() and match["sign"] != "=" and not is_compound
    is_code = _CODE.match(value) and not (is_variable and value[0].isalnum())
    if is_path or is_code or (not is_variable and (is_word or len(value.rstrip(".,;:)")) < 4)):
        return match[0]
    return match["before"] + MASK
