"""The decorator that compiles kernels with numba, and the error that they raise.

Only this package imports numba, which the extra `[kernels]` installs. Compiled code has no bounds
checks. So every table that can fill up is checked explicitly, and `Overflow` ends the run instead
of producing a plausible but wrong history.

Compiling takes a minute or two, so the result is cached in `~/.cache/hive` or in numba's configured
folder, under a hash of this package's name and sources. Numba's own cache key is not enough. It
ignores changes to constants in other files, and code that was cached for `hive.simulations` fails
to load in a program that imports `simulations`.
"""

from __future__ import annotations

import functools
import hashlib
from collections.abc import Callable
from pathlib import Path
from typing import Any, TypeVar, cast

from hive.errors import ConfigError, StateError, extra_hint

try:
    import numba
    import numba.extending
except ImportError:
    raise ConfigError("the kernels need numba", hint=extra_hint("kernels")) from None

_SETTINGS: Any = numba.config
IS_COMPILED = not _SETTINGS.DISABLE_JIT
"""Whether kernels are compiled.

With `NUMBA_DISABLE_JIT=1` they run as Python, with bounds checks.
"""

Kernel = TypeVar("Kernel", bound=Callable[..., Any])


class Overflow(StateError):
    """A kernel's table is full, or the run reached a situation that the kernel does not support."""


def _cache() -> str:
    """The cache folder for these sources under this package name."""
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
