"""The released names `ffi` and `lib`. They are None if PyNaCl lacks its private module."""

from __future__ import annotations

__all__ = ["ffi", "lib"]

try:
    from nacl._sodium import ffi, lib
except ImportError:
    ffi = lib = None
