"""Constructors of frozen dataclasses at half of their price and less.

The constructor that `dataclass` makes for a frozen class goes round the lock field by field, up to
seven times what an open class pays; each datagram and delta makes a dozen such values. A brisk
class of few fields hands each to its slot. One of many fills them while the new instance belongs to
an open twin of the same layout, then closes it. Nobody sees it open, and everything else about the
class stays as it was.
"""

from __future__ import annotations

from dataclasses import MISSING, fields, make_dataclass
from typing import Any, Final, TypeVar

T = TypeVar("T")

FEW_COUNT: Final = 4
"""With so many fields both ways cost the same."""


def brisk(cls: type[T]) -> type[T]:
    """Completes a frozen slotted dataclass whose constructor only fills its fields."""
    found = fields(cls)  # type: ignore[arg-type]
    if hasattr(cls, "__post_init__") or any(
        not each.init or each.default_factory is not MISSING for each in found
    ):
        raise TypeError(f"{cls.__name__} needs its own constructor")
    placed = [each.name for each in found if not each.kw_only]
    named = [each.name for each in found if each.kw_only]
    lines, scope = _filling(cls, [each.name for each in found])
    parameters = ", ".join(["self", *placed, *(["*", *named] if named else [])])
    exec(f"def __init__({parameters}): {'; '.join(lines) or 'pass'}", scope)  # names of fields only
    for kept in ("__defaults__", "__kwdefaults__", "__qualname__"):
        setattr(scope["__init__"], kept, getattr(cls.__init__, kept))
    cls.__init__ = scope["__init__"]  # type: ignore[method-assign]
    return cls


def _filling(cls: type, names: list[str]) -> tuple[list[str], dict[str, Any]]:
    """The statements that fill an instance, and what they refer to."""
    if len(names) <= FEW_COUNT:
        slots = {f"_set_{name}": getattr(cls, name).__set__ for name in names}
        return [f"_set_{name}(self, {name})" for name in names], slots
    twin = make_dataclass(cls.__name__, names, bases=cls.__bases__, eq=False, slots=True)
    fills = [f"self.{name} = {name}" for name in names]
    lines = ["_set(self, '__class__', _open)", *fills, "self.__class__ = _closed"]
    return lines, {"_set": object.__setattr__, "_open": twin, "_closed": cls}
