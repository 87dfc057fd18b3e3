"""Recognises private keys and tokens by their published formats.

It prevents accidents, and does not stop a writer who disguises a secret. There is no entropy test,
because memories are full of hashes and ids. The input is UTF-8 text, such as `texts_in` a body.

Most prefixes occur only in tokens. A short one also ends ordinary words, as `hive_` ends
`archive_`, so it counts only at the start of a word. Where a name or a sequence could follow the
prefix, as in `ASIAPACIFICWAREHOUSE`, the match needs a second sign: it looks random, or a label
such as "token" is near it.

The patterns are hive's own, so that this pass can skip ordinary prose. The maintained rules of
detect-secrets 1.5 take 0.16 ms for 300 characters and 0.27 s to load, which is too much beside a
write.
"""

from __future__ import annotations

import re
import string
from collections.abc import Iterator
from functools import cache
from typing import Any, Final

from hive.errors import MalformedFrame
from hive.wire.codec import Unchecked, decode_typed

_TOKENS_ANYWHERE: Final = (
    ("an AWS access key", rb"A[KS]IA(?=[A-Z]{0,11}[2-7])[A-Z2-7]{16}(?![A-Za-z0-9])"),
    ("an AWS Bedrock key", rb"bedrock-api-key-YmVkcm9jay[A-Za-z0-9+/]{30}"),
    ("an Azure storage key", rb"AccountKey=[A-Za-z0-9+/]{86}(?===)"),
    ("a Microsoft Entra client secret", rb"Q~(?<=\dQ~)[\w~.-]{31}"),
    ("a Google API key", rb"AIzaSy[\w-]{33}"),
    ("a Google client secret", rb"GOCSPX-[\w-]{28}"),
    ("a Google access token", rb"ya29\.(?:c\.)?[\w-]{50}"),
    ("a GitHub token", rb"gh[pour]_[A-Za-z0-9]{36}(?![A-Za-z0-9])|github_pat_\w{82}"),
    ("a GitLab token", rb"gl(?:pat|dt|rtr?|ptt|oas|cbt|ffct|ft|imt|agent|soat|wt)-[\w-]{20}"),
    ("a GitLab token", rb"GR1348941[\w-]{20}"),
    ("a Slack token", rb"xox[abeoprs]-\d{1,14}-[A-Za-z0-9-]{20}|xapp-\d-[A-Za-z0-9-]{40}"),
    ("a Slack webhook", rb"hooks\.slack\.com/(?:services|workflows|triggers)/(?:\w++/){2,3}\w{18}"),
    ("an Anthropic key", rb"sk-ant-[a-z]{3,5}\d\d-[\w-]{80}"),
    ("an OpenAI key", rb"sk-[\w-]{20,100}?T3BlbkFJ[\w-]{20}"),
    ("an OpenRouter key", rb"sk-or-v1-[0-9a-f]{64}"),
    ("a Perplexity key", rb"pplx-[A-Za-z0-9]{48}"),
    ("a Shopify token", rb"shp(?:at|ca|pa|ss)_[0-9a-fA-F]{32}"),
    ("a SendGrid key", rb"SG\.[\w-]{22}\.[\w-]{43}"),
    ("a PyPI token", rb"pypi-AgE[\w-]{50}"),
    ("a RubyGems key", rb"rubygems_[0-9a-f]{48}"),
    ("an Atlassian token", rb"ATATT3[\w=-]{100}"),
    ("a Linear key", rb"lin_api_[A-Za-z0-9]{40}"),
    ("a Notion token", rb"ntn_\d{11}[A-Za-z0-9]{35}"),
    ("a Sentry token", rb"sntrys_eyJ[A-Za-z0-9+/]{40}|sntryu_[0-9a-f]{64}"),
    ("a DigitalOcean token", rb"do[opr]_v1_[0-9a-f]{64}"),
    ("a Heroku key", rb"HRKU-AA[\w-]{58}"),
    ("a Terraform token", rb"\.atlasv1\.[\w=-]{60}"),
    ("a 1Password token", rb"ops_eyJ[A-Za-z0-9+/]{100}"),
    ("a Doppler token", rb"dp\.(?:pt|st|sa|ct)\.(?:[\w-]{1,35}\.)?[A-Za-z0-9]{40}"),
    ("an age key", rb"AGE-SECRET-KEY-(?:PQ-)?1[A-Z0-9]{58}"),
    ("a JWT", rb"\.eyJ[\w-]{10,}+\.[\w-]{40}"),
)
"""Each alternative starts with a literal, so that the search skips most positions."""
_TOKENS_AT_WORD_START: Final = (
    ("an AWS access key", rb"A(?:KIA[A-Z2-7]{16}|(?:SIA|BIA|CCA)([A-Z2-7]{16}))(?![A-Za-z0-9])"),
    ("an AWS Bedrock key", rb"ABSK[A-Za-z0-9+/]{109}"),
    ("a Google API key", rb"AIza[\w-]{35}|AQ\.([\w-]{40})"),
    ("a GitHub token", rb"gh[pousr]_([A-Za-z0-9]{36})"),
    ("a Groq key", rb"gsk_([A-Za-z0-9]{52})"),
    ("a Hugging Face token", rb"hf_([A-Za-z]{34})(?![A-Za-z])|api_org_([A-Za-z]{34})"),
    ("a Stripe key", rb"sk_(?:live|prod)_[A-Za-z0-9]{24}|rk_(?:live|prod)_[A-Za-z0-9]{24}"),
    ("an npm token", rb"npm_(?![0-9a-f]{40})([A-Za-z0-9]{36})"),  # not a cache key's hash
    ("a Grafana token", rb"gl(?:c|sa)_([A-Za-z0-9+/]{32})"),
    ("a Databricks token", rb"dapi[0-9a-f]{32}"),
    ("a Vault token", rb"hv[sbr]\.([\w-]{24})"),
    ("a hive token", rb"hive_(?:[0-9a-f]{64}|task_[a-z2-7]{64})"),
)
"""Their prefixes also occur inside words, base64 or sequences.

A group marks a random part in whose place ordinary text could stand.
"""

_ALPHABET: Final = (string.ascii_letters + string.digits + "_-+/~.=").encode()
_MASK: Final = bytes(byte in _ALPHABET for byte in range(256))
_RUN: Final = b"\1" * 20
"""Every match has only characters of `_ALPHABET`, and at least this many. Prose seldom does."""

_BOUNDARIES: Final = (
    rb"(?<![A-Za-z0-9])\d*",  # a separator, or a line number
    rb"\\(?:[abefnrtv]|x\w{2}|u\w{4}|U\w{8})",  # backslash escapes
    rb"%(?:25)*(?:u\w{2})?[0-9A-Fa-f]{2}|=[0-9A-F]{2}",  # URLs, and quoted-printable mail
    rb"\[[\d;?]+[A-Za-z]|\[[mHJK]|\(B|\^[IJM@]",  # a terminal's control sequences and characters
    rb"`[nrt]|%[ns]",  # PowerShell's escapes, and format strings
    rb"(?<![\w-])-[A-Za-z]",  # an option with its value attached, as in `-pTOKEN`
)
_WORD_START: Final = rb"(?:%b)\Z" % b"|".join(_BOUNDARIES)
_BOUNDARY_BYTES_MAX: Final = 24

_LABEL: Final = (
    rb"(?i)token|secret|credential|bearer|authorization|(?:access|api).?key|key.?id|vault"
    rb"|(?<![a-z])(?:aws|amz)|(?<![\w+/])[a-z0-9+/]{40}(?![\w+/])"
)
"""What stands beside a token in a real file. The 40 characters are the secret of an AWS key."""
_LABEL_DISTANCE: Final = 100
_NAME_PART: Final = rb"[A-Z]?[a-z]{2,}|[A-Z]{15,}"
_UNPRONOUNCEABLE: Final = rb"(?i)[^aeiouy]{5}|[jvz][^aeiouy]|q[^u]"
_RARE_LETTERS: Final = b"jkqvwxyz"
_RARE_SHARE_MAX: Final = 1 / 8
"""They are 8% of English text, and 31% of random letters."""
_ORDINARY_SHARE: Final = 0.75
"""The share of its characters that a name has in words, or a DNA sequence in the four bases."""
_PLACEHOLDER_LENGTH: Final = 20

_ARMOUR_LINE: Final = rb"(BEGIN|END) [A-Z0-9 ]{0,20}PRIVATE KEY(?: BLOCK)? ?-{4,5}"
_ARMOUR_DISTANCE: Final = 400
"""From the header to the first line of a key: room for PEM's own headers, and for line numbers."""
_KEY_LINE: Final = rb"[A-Za-z0-9+/]{40,}"
_WORD: Final = rb"(?:[A-Z]?[a-z]*+|[A-Z]++|\d{1,4}+)"
_WORDS: Final = rb"%b(?:[_-]%b){2,}" % (_WORD, _WORD)

PASSWORD: Final = "a password"
"""It has no published format, so a match is only a guess, and no write is refused for it."""
_PASSWORD_HINTS: Final = (b"://", b"pass", b"pwd", b"authorization")
_VALUE: Final = rb"([^\x00-\x20\x7f-\xff\"'`;&\\]{4,128})"
_PASSWORDS: Final = (
    rb"://[^\s:/?#]{0,128}:([^\x00-\x20/?#\"]{1,256})@[\w\[]",  # postgres://ann:hunter2@db
    rb"(?:passw(?:or)?d|_pass|(?<![a-z])pwd)=[\"']?" + _VALUE,  # Server=db;Password=hunter2
    # Prose and code say "password: required", so these values must have a digit.
    rb"pass(?:w(?:or)?d|phrase)[\"']?(?: ?[:=] ?| is:? )[\"'`]?(?=\S{0,64}\d)(?=\S{6})" + _VALUE,
    rb"authorization[\"']?: ?[\"']?(?:basic|bearer) (?=[\w+/=.-]{16})" + _VALUE,
)
_NO_PASSWORD: Final = (
    rb"[$<{%\[(/~]|[*x.]{3}|[\w.]+[(\[]|(?:(?:your|my|the|db|user)[_-]?)*"
    rb"(?:pass(?:w(?:or)?d)?|pwd?|secret|token|redacted|none|null|true|false)(?:[_-]?here)?\W*$"
)
"""The start of a variable, a placeholder, a path or a call."""


def texts_in(body: bytes) -> bytes:
    """The text fields of an encoded body, separated by zero bytes.

    In the encoding a length precedes each field, and it may look like the end of a word.
    """
    try:
        fields = decode_typed(body, Unchecked(), bytes_max=len(body))
    except MalformedFrame:  # ingress does not read bodies, so a stored one can have any content
        return body
    texts: list[str] = []
    arrays: list[Any] = [(fields,)]
    for array in arrays:
        for field in array:
            if type(field) is str:
                texts.append(field)
            elif type(field) is tuple:
                arrays.append(field)
    return "\0".join(texts).encode()


def secret_in(data: bytes) -> str:
    """Like `credential_in`, and also finds a `PASSWORD` in a URL or after its name."""
    if kind := credential_in(data):
        return kind
    text = data.lower()
    if max(map(text.find, _PASSWORD_HINTS)) < 0:
        return ""
    values = (found[1] for pattern in _PASSWORDS for found in re.finditer(pattern, text))
    return "" if all(re.match(_NO_PASSWORD, value) for value in values) else PASSWORD


def credential_in(data: bytes) -> str:
    """The kind of a credential in the data, such as "a GitHub token"; empty if there is none."""
    if data.find(b"PRIVATE KEY") >= 0 and _has_private_key(data):
        return "a private key"
    mask = data.translate(_MASK)
    if (start := mask.find(_RUN)) < 0:
        return ""
    end = (mask + b"\0").index(0, mask.rfind(_RUN))
    return _token_in(data) if _any_token().search(data, start, end) else ""


def _token_in(data: bytes) -> str:
    for kind, pattern in _TOKENS_ANYWHERE:
        if any(map(_is_token, _matches(pattern, data))):
            return kind
    for kind, pattern in _TOKENS_AT_WORD_START:
        if any(map(_is_token, filter(_starts_word, _matches(pattern, data)))):
            return kind
    return ""


def _matches(pattern: bytes, data: bytes) -> Iterator[re.Match[bytes]]:
    """Also those that overlap, so that a harmless match cannot hide the start of a token."""
    search = re.compile(pattern).search
    start = 0
    while match := search(data, start):
        yield match
        start = match.start() + 1


def _has_private_key(data: bytes) -> bool:
    """Whether a line of base64 follows a key's header or precedes its footer.

    Anything may stand between the lines, as in a diff, a quoted mail or joined string literals. The
    footer finds the second half of a key that an import has split.
    """
    for line in re.finditer(_ARMOUR_LINE, data):
        if line[1] == b"BEGIN":
            inside = data[line.end() : line.end() + _ARMOUR_DISTANCE].partition(b"----")[0]
        else:
            before = data[max(0, line.start() - _ARMOUR_DISTANCE) : line.start()]
            inside = before.rstrip(b"- ").rpartition(b"----")[2]
        if any(x != x.lower() and x != x.upper() for x in re.findall(_KEY_LINE, inside)):
            return True
    return False


@cache
def _any_token() -> re.Pattern[bytes]:
    tokens = (*_TOKENS_ANYWHERE, *_TOKENS_AT_WORD_START)
    return re.compile(b"|".join(pattern for _, pattern in tokens))


def _starts_word(match: re.Match[bytes]) -> bool:
    start = match.start()
    before = max(0, start - _BOUNDARY_BYTES_MAX)
    return bool(re.compile(_WORD_START).search(match.string, before, start))


def _is_token(match: re.Match[bytes]) -> bool:
    if _is_placeholder(match[0][-_PLACEHOLDER_LENGTH:]):
        return False
    if not (group := match.lastindex):
        return True
    is_ordinary = _is_sequence(match[group]) or _is_name(match[group])
    return not is_ordinary or _has_label(match)


def _is_placeholder(end: bytes) -> bool:
    """Manuals show tokens that end in EXAMPLE, in one repeated character, or in several words."""
    return end.endswith(b"EXAMPLE") or len(set(end[-12:])) == 1 or bool(re.fullmatch(_WORDS, end))


def _is_sequence(text: bytes) -> bool:
    """Whether it is DNA or RNA. A primer may have a few letters that stand for several bases."""
    return _count(b"acgtu", text) >= _ORDINARY_SHARE * len(text)


def _is_name(text: bytes) -> bool:
    """Whether it reads as joined words, such as `readHighVoltageSupply` or `PACIFICWAREHOUSE`."""
    words = filter(_is_pronounceable, re.findall(_NAME_PART, text))
    has_words = sum(map(len, words)) >= _ORDINARY_SHARE * len(text)
    return has_words and _count(_RARE_LETTERS, text) <= _RARE_SHARE_MAX * len(text)


def _is_pronounceable(word: bytes) -> bool:
    has_vowels = 5 * _count(b"aeiouy", word) >= len(word) >= 3
    return has_vowels and not re.search(_UNPRONOUNCEABLE, word)


def _count(letters: bytes, text: bytes) -> int:
    return sum(map(text.lower().count, letters))


def _has_label(match: re.Match[bytes]) -> bool:
    """A name that is called, as in `token = hvs.readTokenFromEnvironment()`, has none."""
    start, end = match.span()
    _, after = re.split(rb"(?![\w-])", match.string[end : end + _LABEL_DISTANCE], maxsplit=1)
    before = match.string[max(0, start - _LABEL_DISTANCE) : start]
    return not after.startswith(b"(") and bool(re.search(_LABEL, before + b" " + after))
