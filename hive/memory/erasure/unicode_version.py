"""Hides the characters that Unicode added after version 16, which Python 3.14 has.

The digests of erased passages and terms are stored, and shared among standbys. They are made from
folded text, and folding depends on the interpreter's Unicode tables. For example, the riyal sign
U+20C1 is a word on Python 3.15 and nothing on 3.14. So new digests treat such characters as
unassigned on every Python. Unicode's stability rules keep the folding of the other characters.
"""

from __future__ import annotations

import re
from typing import Final

NEWEST_KNOWN_VERSION: Final = 17
"""A test fails on a Python with a later one. Add that version's characters below."""
_NEWER: Final = (
    "[\u088f\u0c5c\u0cdc\u1acf-\u1add\u1ae0-\u1aeb\u20c1\u2b96\ua7ce\ua7cf\ua7d2\ua7d4\ua7f1"
    "\ufbc3-\ufbd2\ufd90\ufd91\ufdc8-\ufdce\U00010940-\U00010959\U00010ec5-\U00010ec7"
    "\U00010ed0-\U00010ed8\U00010efa\U00010efb\U00011b60-\U00011b67\U00011db0-\U00011ddb"
    "\U00011de0-\U00011de9\U00016ea0-\U00016eb8\U00016ebb-\U00016ed3\U00016ff2-\U00016ff6"
    "\U000187f8-\U000187ff\U00018d09-\U00018d1e\U00018d80-\U00018df2\U0001ccfa-\U0001ccfc"
    "\U0001ceba-\U0001ced0\U0001cee0-\U0001cef0\U0001e6c0-\U0001e6de\U0001e6e0-\U0001e6f5"
    "\U0001e6fe\U0001e6ff\U0001f6d8\U0001f777-\U0001f77a\U0001f8d0-\U0001f8d8"
    "\U0001fa54-\U0001fa57\U0001fa8a\U0001fa8e\U0001fac8\U0001facd\U0001faea\U0001faef\U0001fbfa"
    "\U0002b73a-\U0002b73f\U0002cea2-\U0002cead\U000323b0-\U00033479]"
)
_UNASSIGNED: Final = "\uffff"


def has_newer(text: str) -> bool:
    return not text.isascii() and re.search(_NEWER, text) is not None


def without_newer(text: str) -> str:
    """Replaces each newer character by one that Unicode will never assign."""
    return text if text.isascii() else re.sub(_NEWER, _UNASSIGNED, text)


def split_at_newer(text: str) -> list[str]:
    """Splits a text so that the items at odd positions are its newer characters."""
    return [text] if text.isascii() else re.split(f"({_NEWER})", text)
