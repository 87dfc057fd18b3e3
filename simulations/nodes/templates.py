"""Lets the processes of one sweep or test session share the federations that they have enrolled.

Enrolment is deterministic, so a stored template equals a new one while the source is unchanged.
The folder must therefore not outlive the session, and code that patches hive must not add to it.
"""

from __future__ import annotations

import fcntl
import hashlib
import marshal
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import is_dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Final, TypeAlias

from hive.files import replace_file

if TYPE_CHECKING:
    from .disk import Image

Template: TypeAlias = tuple[Mapping[str, "Image"], int]
"""The homes of a stopped federation, and the wall time at which it had stopped."""

_FOLDER: Final = ContextVar[Path | None]("template_folder", default=None)
_IS_READ_ONLY: Final = ContextVar("templates_are_read_only", default=False)


@contextmanager
def shared_in(folder: Path | None, *, is_read_only: bool = False) -> Iterator[None]:
    """Within the block, templates are kept in `folder`. None turns sharing off."""
    token = _FOLDER.set(folder)
    read_only_token = _IS_READ_ONLY.set(is_read_only)
    try:
        yield
    finally:
        _IS_READ_ONLY.reset(read_only_token)
        _FOLDER.reset(token)


def load_or_build(shape: object, setup: object, build: Callable[[], Template]) -> Template:
    """The stored template with this `repr(shape)` and set-up function, or else a new one."""
    folder = _FOLDER.get()
    setup_name = _global_name(setup) if setup else ""
    if folder is None or setup_name is None:
        return build()
    path = folder / f"world-{hashlib.sha256(repr((shape, setup_name)).encode()).hexdigest()}"
    if _IS_READ_ONLY.get() and not path.exists():
        return build()
    with path.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not path.exists():
            images, wall_us = build()
            replace_file(path, marshal.dumps((dict(images), wall_us)))
    images, wall_us = marshal.loads(path.read_bytes())
    return images, wall_us


def _global_name(function: object) -> str | None:
    """None for a closure, a method or a partial, whose name does not determine its behaviour."""
    if is_dataclass(function):
        return f"{type(function).__module__}:{function!r}"
    name = getattr(function, "__qualname__", "")
    module = getattr(function, "__globals__", {})
    return f"{module['__file__']}:{name}" if module.get(name) is function else None
