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
        self._target = target

    def __get__(self, instance: object, owner: type) -> Any:
        return _resolve(self._target).__get__(instance, owner)

    def __set__(self, instance: object, value: object) -> None:
        if isinstance(descriptor := _resolve(self._target), property):
            descriptor.__set__(instance, value)
        else:
            raise AttributeError(f"the released method {descriptor.__name__} cannot be replaced")


def _accepting(function: Callable[..., Any], old: str, new: str) -> Any:
    if isinstance(function, classmethod | staticmethod):
        return type(function)(_accepting(function.__func__, old, new))

    @wraps(function)
    def call(*arguments: Any, **keywords: Any) -> Any:
        if old in keywords:
            keywords[new] = keywords.pop(old)
        return function(*arguments, **keywords)

    vars(call)["released_keywords"] = {**getattr(function, "released_keywords", {}), old: new}
    return call


def _overloaded(function: Callable[..., Any], target: str) -> Any:
    """Passes the calls that do not fit the current signature to an adapter."""

    @wraps(function)
    def call(*arguments: Any, **keywords: Any) -> Any:
        try:
            return function(*arguments, **keywords)
        except TypeError as error:
            if _is_from_inside(error):
                raise
            try:
                return _resolve(target)(*arguments, **keywords)
            except TypeError as other:
                if _is_from_inside(other):
                    raise
                raise error from None  # it fits neither, so describe the current signature

    vars(call)["released_form"] = target
    return call


def _is_from_inside(error: TypeError) -> bool:
    """Whether the called function raised it, as opposed to the binding of its arguments."""
    return bool(error.__traceback__ and error.__traceback__.tb_next)


def _wrapped(function: Callable[..., Any], target: str) -> Any:
    @wraps(function)
    def call(*arguments: Any, **keywords: Any) -> Any:
        return _resolve(target)(function, *arguments, **keywords)

    return call


def _resolve(target: str) -> Any:
    module, _, name = target.partition(":")
    return getattr(import_module(module), name)


def apply(module: ModuleType, member: str, target: str) -> None:
    """Applies the row `MODULE:member -> target` to a module that has just been executed."""
    path, _, keyword = member.removesuffix(")").partition("(")
    *parents, name = path.split(".")
    owner: Any = reduce(getattr, parents, module)
    if keyword in ("...", "*"):
        adapt = _overloaded if keyword == "..." else _wrapped
        setattr(owner, name, adapt(getattr(owner, name), target))
    elif keyword:
        function: Any = vars(owner).get(name)
        if not isinstance(function, classmethod | staticmethod):
            function = getattr(owner, name)  # also an inherited, renamed or deferred method
        setattr(owner, name, _accepting(function, keyword, target))
    else:
        setattr(owner, name, Replaced(target) if ":" in target else Renamed(target))
