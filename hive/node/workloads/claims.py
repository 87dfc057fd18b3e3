"""Conditions on a JWT's claims, each written `NAME=VALUE`."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from typing import Any, Final

_SPACE_SEPARATED: Final = ("scope", "scp")


def claim_of(claims: Mapping[str, Any], name: str) -> object:
    """A claim by name or dotted path. An email address that is marked unverified is absent."""
    if name == "email" and claims.get("email_verified", True) not in (True, "true"):
        return None
    if name in claims:
        return claims[name]
    for at, character in enumerate(name):  # a name can contain dots, as `kubernetes.io` does
        if character == "." and isinstance(inner := claims.get(name[:at]), dict):
            return claim_of(inner, name[at + 1 :])
    return None


def by_name(conditions: Sequence[str]) -> dict[str, list[str]]:
    """The accepted patterns of each claim."""
    found: dict[str, list[str]] = {}
    for each in conditions:
        name, _, pattern = each.partition("=")
        found.setdefault(name, []).append(pattern)
    return found


def unmet_claim(conditions: Sequence[str], claims: Mapping[str, Any]) -> str | None:
    """The name of the first claim that matches none of its patterns."""
    for name, patterns in by_name(conditions).items():
        if not any(_matches(each, value) for value in _values(claims, name) for each in patterns):
            return name
    return None


def _values(claims: Mapping[str, Any], name: str) -> list[str]:
    found = claim_of(claims, name)
    if isinstance(found, str) and name in _SPACE_SEPARATED:
        return found.split(" ")
    listed = found if isinstance(found, list) else [found]
    return [x if isinstance(x, str) else json.dumps(x) for x in listed if isinstance(x, str | int)]


def _matches(pattern: str, value: str) -> bool:
    before, star, after = pattern.partition("*")
    if not star:
        return value == pattern
    return len(value) >= len(pattern) and value.startswith(before) and value.endswith(after)
