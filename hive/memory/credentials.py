"""Recognises private keys and tokens by their published formats.

It prevents accidents, and does not stop a writer who disguises a secret. There is no entropy test,
because memories are full of hashes and ids. The input is an encoded body, so every field is covered
in one pass; a length byte can precede a token, so no pattern requires a boundary on its left.

The patterns are hive's own, so that this pass can skip ordinary prose. The maintained rules of
detect-secrets 1.5 take 0.16 ms for 300 characters and 0.27 s to load, which is too much beside a
write.
"""

from __future__ import annotations

import re
import string
from functools import cache
from typing import Final

_TOKENS: Final = (
    ("an AWS access key", rb"A(?:KIA|SIA|BIA|CCA)[A-Z2-7]{16}(?![A-Za-z0-9])"),
    ("an AWS Bedrock key", rb"ABSK[A-Za-z0-9+/]{109}|bedrock-api-key-YmVkcm9jay[A-Za-z0-9+/]{30}"),
    ("an Azure storage key", rb"AccountKey=([A-Za-z0-9+/]{86})=="),
    ("a Microsoft Entra client secret", rb"Q~(?<=\dQ~)[\w~.-]{31}"),
    ("a Google API key", rb"AIza[\w-]{35}|AQ\.[\w-]{40}"),
    ("a Google client secret", rb"GOCSPX-[\w-]{28}"),
    ("a Google access token", rb"ya29\.(?:c\.)?[\w-]{50}"),
    ("a GitHub token", rb"gh[pousr]_[A-Za-z0-9]{36}|github_pat_\w{82}"),
    ("a GitLab token", rb"gl(?:pat|dt|rtr?|ptt|oas|cbt|ffct|ft|imt|agent|soat)-[\w-]{20}"),
    ("a GitLab token", rb"GR1348941[\w-]{20}"),
    ("a Slack token", rb"xox[abeoprs]-\d{1,14}-[A-Za-z0-9-]{20}|xapp-\d-[A-Za-z0-9-]{40}"),
    ("a Slack webhook", rb"hooks\.slack\.com/(?:services|workflows|triggers)/(?:\w++/){2,3}\w{18}"),
    ("an Anthropic key", rb"sk-ant-[a-z]{3,5}\d\d-[\w-]{80}"),
    ("an OpenAI key", rb"sk-[\w-]{20,100}?T3BlbkFJ[\w-]{20}"),
    ("an OpenRouter key", rb"sk-or-v1-[0-9a-f]{64}"),
    ("a Groq key", rb"gsk_[A-Za-z0-9]{52}"),
    ("a Perplexity key", rb"pplx-[A-Za-z0-9]{48}"),
    ("a Hugging Face token", rb"hf_[A-Za-z]{34}(?![A-Za-z])|_org_(?<=api_org_)[A-Za-z]{34}"),
    ("a Stripe key", rb"k_(?<=[sr]k_)(?:live|prod)_[A-Za-z0-9]{24}"),
    ("a Shopify token", rb"shp(?:at|ca|pa|ss)_[0-9a-fA-F]{32}"),
    ("a SendGrid key", rb"SG\.[\w-]{22}\.[\w-]{43}"),
    ("an npm token", rb"npm_[A-Za-z0-9]{36}"),
    ("a PyPI token", rb"pypi-AgE[\w-]{50}"),
    ("a RubyGems key", rb"rubygems_[0-9a-f]{48}"),
    ("an Atlassian token", rb"ATATT3[\w=-]{100}"),
    ("a Linear key", rb"lin_api_[A-Za-z0-9]{40}"),
    ("a Notion token", rb"ntn_\d{11}[A-Za-z0-9]{35}"),
    ("a Sentry token", rb"sntrys_eyJ[A-Za-z0-9+/]{40}|sntryu_[0-9a-f]{64}"),
    ("a Grafana token", rb"gl(?:c|sa)_[A-Za-z0-9+/]{32}"),
    ("a Databricks token", rb"dapi[0-9a-f]{32}"),
    ("a DigitalOcean token", rb"do[opr]_v1_[0-9a-f]{64}"),
    ("a Heroku key", rb"HRKU-AA[\w-]{58}"),
    ("a Terraform token", rb"\.atlasv1\.[\w=-]{60}"),
    ("a Vault token", rb"hv[sbr]\.[\w-]{24}"),
    ("a 1Password token", rb"ops_eyJ[A-Za-z0-9+/]{100}"),
    ("a Doppler token", rb"dp\.(?:pt|st|sa|ct)\.(?:[\w-]{1,35}\.)?[A-Za-z0-9]{40}"),
    ("an age key", rb"AGE-SECRET-KEY-1[A-Z0-9]{58}"),
    ("a JWT", rb"\.eyJ[\w-]{10,}+\.[\w-]{40}"),
    ("a hive token", rb"hive_(?:[0-9a-f]{64}|task_[a-z2-7]{64})"),
)
"""Each alternative starts with a literal, so that the search skips most positions."""
_ALPHABET: Final = (string.ascii_letters + string.digits + "_-+/~").encode()
_MASK: Final = bytes(byte in _ALPHABET for byte in range(256))
_RUN_LENGTH: Final = 20
_RUN: Final = b"\1" * _RUN_LENGTH
"""A token has this many characters of `_ALPHABET` in a row, which prose seldom has."""
_BEFORE_RUN: Final = 26
_FROM_RUN: Final = 32
"""How far a match can extend before the start of its first run, and from that of its last."""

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
    if (first := mask.find(_RUN)) < 0:
        return ""
    if not _any_token().search(data, first - _BEFORE_RUN, mask.rfind(_RUN) + _FROM_RUN):
        return ""
    for kind, pattern in _TOKENS:
        if not all(map(_is_placeholder, re.finditer(pattern, data))):
            return kind
    return ""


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
    return re.compile(b"|".join(pattern for _, pattern in _TOKENS))


def _is_placeholder(match: re.Match[bytes]) -> bool:
    """Manuals show tokens that end in EXAMPLE, in one repeated character, or in several words."""
    end = match[match.lastindex or 0][-_RUN_LENGTH:]
    return end.endswith(b"EXAMPLE") or len(set(end[-12:])) == 1 or bool(re.fullmatch(_WORDS, end))
