"""Validates an operation's arguments against its signature."""

from __future__ import annotations

import inspect
import re
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final, get_type_hints

from hive.errors import ConfigError
from hive.memory.namespaces import GRAMMAR_HINT, is_namespace

PREFIX_DIGITS_MIN: Final = 6
_DIGITS: Final = re.compile("[0-9A-Fa-f]+")
HINT: Final = "see `hive --help`"
_ITEM_TYPES: Final[Mapping[str, Any]] = {"text": str, "source": str, "tags": Sequence[str]}


def require_fitting(verb: str, function: Callable[..., object], arguments: object) -> None:
    """Raises `ConfigError` where a verb cannot be called so."""
    if not isinstance(arguments, Mapping):
        raise ConfigError(f"{verb}: arguments must be named", hint=HINT)
    hints = get_type_hints(function)
    parameters = inspect.signature(function).parameters
    for name, value in arguments.items():
        if name not in parameters:
            known = ", ".join(parameters) or "none"
            raise ConfigError(f"{verb}: unknown argument {name!r}", hint=f"known: {known}")
        if not _fits(value, hints[name]):
            raise ConfigError(f"{verb}: {name} is not {_said(hints[name])}", hint=HINT)
    for name, parameter in parameters.items():
        if parameter.default is parameter.empty and name not in arguments:
            raise ConfigError(f"{verb}: the argument {name!r} is missing", hint=HINT)


def require_namespace(name: str) -> None:
    """Raises `ConfigError` where no namespace can have this name."""
    if not is_namespace(name):
        raise ConfigError(f"{name!r} is not a valid namespace", hint=GRAMMAR_HINT)


def require_count(count: int, count_max: int) -> None:
    """Raises `ConfigError` where so many cannot be asked for."""
    if not 1 <= count <= count_max:
        raise ConfigError(f"count is out of range: {count}", hint=f"1 to {count_max}")


def digits_of(prefix: str) -> str:
    """An id, or how one begins, as it is looked for; raises `ConfigError` where none is so."""
    if len(prefix) < PREFIX_DIGITS_MIN:
        raise ConfigError(
            f"{prefix!r} is too short", hint=f"use at least {PREFIX_DIGITS_MIN} digits"
        )
    if not _DIGITS.fullmatch(prefix):
        raise ConfigError(f"{prefix!r} is not a valid id", hint="ids are hexadecimal")
    return prefix.lower()


def require_items(items: Sequence[Mapping[str, Any]]) -> None:
    """Raises `ConfigError` where an item of `remember_many` is not one."""
    for position, item in enumerate(items):
        wrong = [name for name in item if not _fits(item[name], _ITEM_TYPES.get(name, None))]
        if wrong or "text" not in item:
            what = f"invalid field {wrong[0]!r}" if wrong else "the text field is missing"
            raise ConfigError(f"item {position}: {what}", hint="expected text, source and tags")


def _fits(value: object, expected: Any) -> bool:
    if expected is str:
        return isinstance(value, str) and _is_text(value)
    if expected in (int, bool):
        return type(value) is expected
    if expected == str | None:
        return value is None or _fits(value, str)
    if expected == Sequence[str]:
        return isinstance(value, list | tuple) and all(_fits(each, str) for each in value)
    if expected == Sequence[Mapping[str, Any]]:
        return isinstance(value, list | tuple) and all(isinstance(m, Mapping) for m in value)
    return False


def _is_text(value: str) -> bool:
    """Half a surrogate pair is no text: no encoding can say it."""
    try:
        value.encode()
    except UnicodeEncodeError:
        return False
    return True


def _said(expected: Any) -> str:
    if expected in (str, str | None):
        return "a string"
    if expected == Sequence[str]:
        return "a list of strings"
    return {int: "an integer", bool: "true or false"}.get(expected, "a list of objects")
