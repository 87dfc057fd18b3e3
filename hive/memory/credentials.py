"""Recognises private keys and tokens by their published formats.

It prevents accidents, and does not stop a writer who disguises a secret. There is no entropy test,
because memories are full of hashes and ids. The input is an encoded body, so every field is covered
in one pass; a length byte can precede a token, so no pattern requires a boundary on its left.
"""

from __future__ import annotations

import re
import string
from functools import cache
from typing import Final

_TOKENS: Final = (
    ("an AWS access key", rb"A[KS]IA[A-Z2-7]{16}(?![A-Za-z0-9])"),
    ("a GitHub token", rb"gh[pousr]_[A-Za-z0-9]{36}"),
    ("a GitHub token", rb"github_pat_\w{82}"),
    ("a GitLab token", rb"glpat-[\w-]{20}"),
    ("a Slack token", rb"xox[abeprs]-\d{8,14}-[A-Za-z0-9-]{20}"),
    ("a Slack webhook", rb"hooks\.slack\.com/services/T\w{8,12}/B\w{8,12}/(\w{24})"),
    ("an Anthropic key", rb"sk-ant-[a-z]{3,5}\d\d-[\w-]{80}"),
    ("an OpenAI key", rb"T3BlbkFJ[\w-]{20}"),
    ("a Google API key", rb"AIzaSy[\w-]{33}"),
    ("a Google client secret", rb"GOCSPX-[\w-]{28}"),
    ("an Azure storage key", rb"AccountKey=([A-Za-z0-9+/]{86})=="),
    ("a Stripe key", rb"k_live_(?<=[sr]k_live_)[A-Za-z0-9]{24}"),
    ("a SendGrid key", rb"SG\.[\w-]{22}\.[\w-]{43}"),
    ("a Hugging Face token", rb"hf_[A-Za-z]{34}(?![A-Za-z])"),
    ("an npm token", rb"npm_[A-Za-z0-9]{36}"),
    ("a PyPI token", rb"pypi-AgE[\w-]{50}"),
    ("a Vault token", rb"hv[sb]\.[\w-]{90}"),
    ("an age key", rb"AGE-SECRET-KEY-1[A-Z0-9]{58}"),
    ("a JWT", rb"\.eyJ[\w-]{10,}+\.[\w-]{40}"),
    ("a hive token", rb"hive_(?:[0-9a-f]{64}|task_[a-z2-7]{64})"),
)
_PRIVATE_KEY: Final = (
    rb"-----BEGIN [A-Z0-9 ]{0,20}PRIVATE KEY(?: BLOCK)?-----(?:\\{1,4}[rn]|\s){0,64}+"
    rb"(?:[A-Za-z0-9+/]{40}|Proc-Type:|Version:|Comment:|[^ -~]|\Z)"
)
"""The header before key material, or at the end of a field, where an import split the key."""
_ALPHABET: Final = (string.ascii_letters + string.digits + "_-+/").encode()
_MASK: Final = bytes(byte in _ALPHABET for byte in range(256))
_RUN: Final = b"\1" * 20
"""Every token has this many characters of `_ALPHABET` in a row, which prose seldom has."""
_BEFORE_RUN: Final = 21
_FROM_RUN: Final = 22
"""How far a match can extend before the start of its first run, and from that of its last."""


def credential_in(data: bytes) -> str:
    """The kind of a credential in the data, such as "a GitHub token"; empty if there is none."""
    if data.find(b"PRIVATE KEY") >= 0 and re.search(_PRIVATE_KEY, data):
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


@cache
def _any_token() -> re.Pattern[bytes]:
    return re.compile(b"|".join(pattern for _, pattern in _TOKENS))


def _is_placeholder(match: re.Match[bytes]) -> bool:
    """Manuals show tokens that end in EXAMPLE or in one repeated character."""
    secret = match[match.lastindex or 0]
    return secret.endswith(b"EXAMPLE") or len(set(secret[-12:])) == 1
