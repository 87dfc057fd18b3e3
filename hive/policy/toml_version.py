"""Refuses the syntax that TOML 1.1 has added, in the text of a new policy.

Every node reads a stored policy as TOML 1.1. But an older node uses its interpreter's `tomllib`,
which on Python 3.14 reads only TOML 1.0, and it would ignore a policy that it cannot parse.
No library tells the two versions apart, so this module looks for the additions. One of them, a time
without seconds, needs no check because no setting takes a time.
"""

from __future__ import annotations

import re
from typing import Final

from hive.policy.model import PolicyError

_TOKEN: Final = re.compile(
    r"""
      \#[^\n]*                             # a comment
    | '{3}.*?'{3,5} | '[^']*'              # literal strings
    | "{3}(?:[^\\]|\\.)*?"{3,5} | "(?:[^"\\]|\\.)*"
    | ,[ \t]*\}                            # a last comma
    | [][{}\n]
    """,
    re.VERBOSE | re.DOTALL,
)
_ESCAPE: Final = re.compile(r"\\(.)", re.DOTALL)


def require_toml_1_0(source: str) -> None:
    """Raises `PolicyError` with the line. The source must be normalised, and valid TOML 1.1."""
    brackets: list[str] = []
    for token in _TOKEN.finditer(source):
        text = token[0]
        if text in ("[", "{"):
            brackets.append(text)
        elif text in ("]", "}"):
            brackets.pop()
        elif text == "\n" and brackets and brackets[-1] == "{":
            raise _error(source, token.start(), "a line break in `{...}`", "write it on one line")
        elif text.startswith(","):
            raise _error(source, token.start(), "a last comma in `{...}`", "remove the comma")
        elif text.startswith('"'):
            for escape in _ESCAPE.finditer(source, *token.span()):
                if escape[1] in "ex":
                    hint = r"write `\u` and four digits, such as `\u0041` for `\x41`"
                    raise _error(source, escape.start(), f"the escape `{escape[0]}`", hint)


def _error(source: str, position: int, syntax: str, hint: str) -> PolicyError:
    line = source.count("\n", 0, position) + 1
    return PolicyError(f"{syntax} needs TOML 1.1, which older nodes cannot read", line, hint=hint)
