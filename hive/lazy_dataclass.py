"""`dataclasses.dataclass`, but a slotted class gets its methods and fields on first use.

The standard decorator compiles six methods for each frozen class. A node imports about 700 such
classes and a command uses few of them, so that was nearly half of a command's CPU time.

The result is a real dataclass, and its members are the standard library's own: each is taken from
a throwaway class with the same fields. After its first use, a member has no extra cost.

The decorator builds the slotted class itself, so a test compares its classes with the standard
ones.
"""

from __future__ import annotations

import dataclasses
import inspect
import re
from collections.abc import Callable
from functools import cache, partial
from typing import TYPE_CHECKING, Any, Final

__all__ = ["dataclass"]

_GENERATED_BY: Final = {
    "__init__": "init",
    "__repr__": "repr",
    "__eq__": "eq",
    "__hash__": "eq",
    "__getstate__": "slots",
    "__setstate__": "slots",
    "__match_args__": "match_args",
    "__dataclass_fields__": "match_args",
}
"""The option of `dataclasses.dataclass` that is enough to generate a member. Others need all."""
_NOTHING: Final = {"init": False, "repr": False, "eq": False, "slots": False}
_PSEUDO_FIELD: Final = re.compile(r"(\w+\.)?(ClassVar|InitVar|KW_ONLY)\b")


class _DeferredMember:
    """A descriptor that replaces itself with the generated member."""

    def __init__(self, cls: type, name: str, generate: Callable[[str], Any]) -> None:
        self._cls, self._name, self._generate = cls, name, generate

    def __get__(self, instance: object, owner: type | None = None) -> Any:
        member = self._generate(self._name)
        if vars(self._cls).get(self._name) is self:
            setattr(self._cls, self._name, member)
        return member.__get__(instance, owner) if callable(member) else member


def _generate(body: dict[str, Any], options: dict[str, bool], name: str) -> Any:
    template = type(body["__qualname__"], (), body)
    if option := _GENERATED_BY.get(name):
        options = options | _NOTHING | {option: True}
        options["slots"] |= option == "init"  # without slots, defaults stay in the class
        if option == "match_args":
            options["frozen"] = False
    return vars(dataclasses.dataclass(**options)(template))[name]


def _refuse_assignment(self: object, name: str, value: object) -> None:
    raise dataclasses.FrozenInstanceError(f"cannot assign to field {name!r}")


def _refuse_deletion(self: object, name: str) -> None:
    raise dataclasses.FrozenInstanceError(f"cannot delete field {name!r}")


@cache
def _standard_members(**options: bool) -> dict[str, Any]:
    """What the standard decorator adds to a class without fields, in this version of Python."""
    probe = type("Probe", (), {"__doc__": "A probe."})
    own = {*vars(probe), "__slots__"}
    made: type = dataclasses.dataclass(**options)(probe)
    return {
        name: member
        for name, member in vars(made).items()
        if name not in own and not name.startswith("__annotat")
    }


def _can_defer(cls: type, options: dict[str, bool]) -> bool:
    """Other options, inherited fields and hand-written methods are left to the standard code."""
    return (
        options.get("slots", False)
        and options.keys() <= {"frozen", "slots", "kw_only", "eq"}
        and not dataclasses.is_dataclass(cls)
        and vars(cls).keys().isdisjoint(_standard_members(frozen=True, slots=True))
    )


def _decorate(cls: type, options: dict[str, bool]) -> type:
    if not _can_defer(cls, options):
        return dataclasses.dataclass(**options)(cls)
    cls.__doc__ = cls.__doc__ or cls.__name__  # the default docstring needs `__init__`
    annotations = inspect.get_annotations(cls)
    copied = (*annotations, "__module__", "__qualname__", "__doc__", "__post_init__")
    body = {name: getattr(cls, name) for name in copied if hasattr(cls, name)}
    generate = partial(_generate, body | {"__annotations__": annotations}, options)

    slots = tuple(name for name, hint in annotations.items() if not _PSEUDO_FIELD.match(str(hint)))
    members = {**vars(cls), "__slots__": slots, "__qualname__": cls.__qualname__}
    for name in (*slots, "__dict__", "__weakref__"):
        members.pop(name, None)
    standard = _standard_members(**options)
    members["__dataclass_params__"] = standard["__dataclass_params__"]
    if options.get("frozen", False):
        members |= {"__setattr__": _refuse_assignment, "__delattr__": _refuse_deletion}
    elif options.get("eq", True):
        members["__hash__"] = None
    made: type = type(cls)(cls.__name__, cls.__bases__, members)
    for name in standard.keys() - members:
        setattr(made, name, _DeferredMember(made, name, generate))
    return made


if TYPE_CHECKING:
    from dataclasses import dataclass
else:

    def dataclass(cls=None, /, **options):
        """Takes the arguments of `dataclasses.dataclass`."""
        return partial(_decorate, options=options) if cls is None else _decorate(cls, options)
