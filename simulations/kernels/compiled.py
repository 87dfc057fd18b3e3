"""The compiler of the kernels, and how they refuse to go on.

Only this package imports numba, which the extra `[kernels]` brings. A kernel checks no bound by
itself: every table that may fill up is guarded, and `Overflow` ends the run, for a history that
went on beyond a full table would look right and be wrong.

Compiling takes a minute or two, so what was compiled is kept in `~/.cache/hive`, or the folder that
numba's own settings name, under the digest of this package's name and sources. Numba looks only at
the file of each function: it would go on with a stale one where a constant of another file changed,
and what it kept for `hive.simulations` does not load in a program that says `simulations`.
"""

from __future__ import annotations

import functools
import hashlib
from collections.abc import Callable
from pathlib import Path
from typing import Any, TypeVar, cast

from hive.errors import ConfigError, StateError

try:
    import numba
    import numba.extending
except ImportError:
    raise ConfigError(
        "the kernels need numba", hint="run `pip install '.[kernels]'` in hive's source directory"
    ) from None

_SETTINGS: Any = numba.config
IS_COMPILED = not _SETTINGS.DISABLE_JIT
"""Whether kernels run compiled; with `NUMBA_DISABLE_JIT=1` they are plain Python, and checked."""

Kernel = TypeVar("Kernel", bound=Callable[..., Any])


class Overflow(StateError):
    """A table of a kernel is full, or something happened that it does not cover."""


def _cache() -> str:
    """The folder of what these sources, imported by this name, compile to."""
    sources = hashlib.sha256(__name__.encode() + b"\0")
    for path in sorted(Path(__file__).parent.glob("*.py")):
        sources.update(path.name.encode() + b"\0" + path.read_bytes())
    kept = Path(_SETTINGS.CACHE_DIR or Path.home() / ".cache" / "hive")
    return str(kept / f"kernels-{sources.hexdigest()[:16]}")


_SETTINGS.CACHE_DIR = _cache()


def compiled(function: Kernel) -> Kernel:
    """Compiles the function at its first call, and caches the result for the next process.

    A call from another kernel uses an overload. Unlike a call from Python, it needs no code to
    unpack its arguments, and constant arguments do not each get their own compiled copy.
    """
    entry = numba.njit(cache=True, nogil=True, error_model="numpy")(function)
    if not IS_COMPILED:
        return cast(Kernel, entry)

    @functools.wraps(function)
    def call(*arguments: Any, **keywords: Any) -> Any:
        return entry(*arguments, **keywords)

    implements = numba.extending.overload(call, jit_options={"error_model": "numpy"}, strict=False)
    implements(lambda *arguments, **keywords: function)
    return cast(Kernel, call)
