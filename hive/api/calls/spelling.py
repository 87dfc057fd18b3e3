"""Guesses the namespace that a caller meant, for reads and writes alike."""

from __future__ import annotations

from hive.memory.namespaces import COMMONS


def likely_namespace(typed: str, default: str) -> str | None:
    """Corrects a misspelt first segment, as in `comons`, or adds a missing one, as in `shop`."""
    from difflib import get_close_matches  # only a mistake needs it

    first, slash, rest = typed.partition("/")
    roots = [COMMONS, default.partition("/")[0]]
    if first not in roots and (similar := get_close_matches(first, roots, cutoff=0.85)):
        return similar[0] + slash + rest
    return f"{default}/{typed}" if default and not slash else None
