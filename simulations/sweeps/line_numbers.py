"""Finds the line of a key in a TOML or JSON file."""

from __future__ import annotations

import re
from collections import Counter
from typing import Final

_NAME: Final = re.compile(r'^\s*"((?:[^"\\]|\\.)*)":')


def line_of(text: str, section: str, *keys: str) -> int:
    """The line of the first of `keys` in a section ("" for none), else of the section, else 0.

    The second table of the TOML array `[[events]]` is the section `events.2`.
    """
    is_json = text.lstrip().startswith("{")
    return (_in_json if is_json else _in_toml)(text, section, keys)


def _in_toml(text: str, section: str, keys: tuple[str, ...]) -> int:
    here, found = "", 0
    counts: Counter[str] = Counter()
    dotted = tuple(f"{section}.{key}" for key in keys)
    for number, line in enumerate(text.splitlines(), 1):
        bare = line.split("#")[0].strip()
        name = bare.split("=")[0].strip().strip("\"'")
        if bare.startswith("["):
            here = bare.strip("[]").strip().strip("\"'")
            is_named = here == section if section else here in keys
            if bare.startswith("[["):
                counts[here] += 1
                here = f"{here}.{counts[here]}"
                is_named |= here == section
            found = found or (number if is_named else 0)
        elif name in (keys if here == section else () if here else dotted):
            return number
        elif section and not here and name == section:
            found = found or number
    return found


def _in_json(text: str, section: str, keys: tuple[str, ...]) -> int:
    found, top, inside = 0, None, None
    for number, line in enumerate(text.splitlines(), 1):
        named = _NAME.match(line)
        if named is None:
            continue
        indent, name = len(line) - len(line.lstrip()), named[1]
        top = indent if top is None else top
        if inside is not None and indent <= inside:
            inside = None
        if name in keys and (inside is not None if section else indent == top):
            return number
        if section and name == section:
            found, inside = number, indent
    return found
