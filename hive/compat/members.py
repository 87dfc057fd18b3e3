"""Gives classes the attributes, methods and keyword arguments listed in `members.txt`."""

from __future__ import annotations

from collections.abc import Callable
from functools import reduce, wraps
from importlib import import_module
from types import ModuleType
from typing import Any


class Renamed:
    """Forwards reads and writes of a released attribute to the dotted path that replaced it."""

    def __init__(self, path: str) -> None:
        *self._parents, self._name = path.split(".")

    def __get__(self, instance: object, owner: type) -> Any:
        if instance is None:
            return self if self._parents else getattr(owner, self._name, self)
        return getattr(reduce(getattr, self._parents, instance), self._name)

    def __set__(self, instance: object, value: object) -> None:
        setattr(reduce(getattr, self._parents, instance), self._name, value)


class Replaced:
    """Serves a released attribute from a function or property that is imported on first use."""

    def __init__(self, target: str) -> None:
        self._module, _, self._name = target.partition(":")

    def _descriptor(self) -> Any:
        return getattr(import_module(self._module), self._name)

    def __get__(self, instance: object, owner: type) -> Any:
        return self._descriptor().__get__(instance, owner)

    def __set__(self, instance: object, value: object) -> None:
        if isinstance(descriptor := self._descriptor(), property):
            descriptor.__set__(instance, value)
        else:
            raise AttributeError(f"{self._name} is a released method and cannot be replaced")


def _accepting(function: Callable[..., Any], old: str, new: str) -> Any:
    if isinstance(function, classmethod | staticmethod):
        return type(function)(_accepting(function.__func__, old, new))

    @wraps(function)
    def call(*arguments: Any, **keywords: Any) -> Any:
        if old in keywords:
            keywords[new] = keywords.pop(old)
        return function(*arguments, **keywords)

    return call


def apply(module: ModuleType, member: str, target: str) -> None:
    """Applies the row `MODULE:member -> target` to a module that has just been executed."""
    path, _, keyword = member.removesuffix(")").partition("(")
    *parents, name = path.split(".")
    owner: Any = reduce(getattr, parents, module)
    if keyword:
        function = vars(owner).get(name) or getattr(owner, name)
        if isinstance(function, Renamed):  # wrap only the old name of a renamed method
            function = getattr(owner, name)
        setattr(owner, name, _accepting(function, keyword, target))
    else:
        setattr(owner, name, Replaced(target) if ":" in target else Renamed(target))
