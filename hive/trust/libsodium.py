"""Direct access to libsodium, which saves the copies that PyNaCl's public bindings make.

`nacl._sodium` is private. If it is missing or lacks a function, `lib` is None and callers use
`nacl.bindings`, with the same results.
"""

from __future__ import annotations

from typing import Any, Final

_USED: Final = ("crypto_sign_open", "crypto_box_easy_afternm", "crypto_box_open_easy_afternm")


def _load() -> tuple[Any, Any]:
    try:
        from nacl._sodium import ffi, lib
    except ImportError:
        return None, None
    return (ffi, lib) if all(hasattr(lib, name) for name in _USED) else (None, None)


ffi, lib = _load()
