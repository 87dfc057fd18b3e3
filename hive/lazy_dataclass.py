"""`dataclasses.dataclass`, but a slotted class gets its methods on first use.

The standard decorator compiles six methods for each frozen class. A node imports about 700 such
classes and a command uses few of them, so that was nearly half of a command's CPU time.

The result is a real dataclass, and its methods are the standard library's own: each is taken from
a throwaway class with the same fields. After its first use, a method has no extra cost.
"""

from __future__ import annotations

import dataclasses
import inspect
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Any, Final

__all__ = ["dataclass"]

_GENERATED_BY: Final = {
    "__init__": "init",
    "__repr__": "repr",
    "__eq__": "eq",
    "__hash__": "eq",
    "__getstate__": "slots",
    "__setstate__": "slots",
}
"""Each deferred method, with the option of `dataclasses.dataclass` that generates it."""
_NO_METHODS: Final = {"init": False, "repr": False, "eq": False}


class _DeferredMethod:
    """A descriptor that replaces itself with the generated method."""

    def __init__(self, cls: type, name: str, generate: Callable[[str], Any]) -> None:
        self._cls, self._name, self._generate = cls, name, generate

    def __get__(self, instance: object, owner: type | None = None) -> Any:
        method = self._generate(self._name)
        if vars(self._cls).get(self._name) is self:
            setattr(self._cls, self._name, method)
        return method.__get__(instance, owner)


def _generate(body: dict[str, Any], options: dict[str, bool], name: str) -> Any:
    template = type(body["__qualname__"], (), body)
    options = options | _NO_METHODS | {_GENERATED_BY[name]: True}
    return vars(dataclasses.dataclass(**options)(template))[name]


def _refuse_assignment(self: object, name: str, value: object) -> None:
    raise dataclasses.FrozenInstanceError(f"cannot assign to field {name!r}")


def _refuse_deletion(self: object, name: str) -> None:
    raise dataclasses.FrozenInstanceError(f"cannot delete field {name!r}")


def _has_writable_options() -> bool:
    """Whether this Python keeps a dataclass's options in the undocumented place used below."""
    probe: type = dataclasses.dataclass(**_NO_METHODS)(type("Probe", (), {"__doc__": "A probe."}))
    try:
        probe.__dataclass_params__.frozen = True  # type: ignore[attr-defined]
    except AttributeError:
        return False
    return True


_IS_SUPPORTED = _has_writable_options()


def _can_defer(cls: type, options: dict[str, bool]) -> bool:
    """Other options, inherited fields and hand-written methods are left to the standard code."""
    return (
        _IS_SUPPORTED
        and options.get("slots", False)
        and options.keys() <= {"frozen", "slots", "kw_only"}
        and not dataclasses.is_dataclass(cls)
        and vars(cls).keys().isdisjoint(_GENERATED_BY)
    )


def _decorate(cls: type, options: dict[str, bool]) -> type:
    if not _can_defer(cls, options):
        return dataclasses.dataclass(**options)(cls)
    cls.__doc__ = cls.__doc__ or cls.__name__  # the default docstring needs `__init__`
    annotations = inspect.get_annotations(cls)
    copied = (*annotations, "__module__", "__qualname__", "__doc__", "__post_init__")
    body = {name: getattr(cls, name) for name in copied if hasattr(cls, name)}
    generate = partial(_generate, body | {"__annotations__": annotations}, options)

    made: Any = dataclasses.dataclass(**(options | _NO_METHODS | {"frozen": False}))(cls)
    for option in _NO_METHODS:
        setattr(made.__dataclass_params__, option, True)
    made.__dataclass_params__.frozen = is_frozen = options.get("frozen", False)
    if is_frozen:
        made.__setattr__, made.__delattr__ = _refuse_assignment, _refuse_deletion
    else:
        made.__hash__ = None
    for name in _GENERATED_BY if is_frozen else ("__init__", "__repr__", "__eq__"):
        setattr(made, name, _DeferredMethod(made, name, generate))
    return made  # type: ignore[no-any-return]


if TYPE_CHECKING:
    from dataclasses import dataclass
else:

    def dataclass(cls=None, /, **options):
        """Takes the arguments of `dataclasses.dataclass`."""
        return partial(_decorate, options=options) if cls is None else _decorate(cls, options)
