"""The names of `hive.wire.brisk`, a class decorator that changed only speed."""

from typing import Final, TypeVar

T = TypeVar("T")
FEW_COUNT: Final = 4


def brisk(cls: type[T]) -> type[T]:
    return cls
