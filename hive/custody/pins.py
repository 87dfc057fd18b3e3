"""Reads the PIN of a token, or a Vault token, from a descriptor, a prompt or a file."""

from __future__ import annotations

import os
import stat
from collections.abc import Callable
from typing import Final

from hive.decoding import decode_text
from hive.errors import ConfigError

VARIABLE: Final = "HIVE_PIN_FD"
PIN_BYTES_MAX: Final = 4_096

prompt: Callable[[str], str] | None = None
"""Asks the user for a secret. The CLI sets it; as a library, hive never prompts."""
descriptor = ""
"""The value of `HIVE_PIN_FD`, which the CLI sets."""


def ask(question: str) -> str:
    """The secret in `HIVE_PIN_FD`, else from the prompt; empty if there is neither.

    The descriptor is used once, so that one device's secret never goes to a second device.
    """
    global descriptor
    number, descriptor = descriptor, ""
    if not number:
        typed = prompt(question) if prompt else ""
        return checked(typed, "the input") if typed else ""
    try:
        with open(int(number), "rb", closefd=False) as file:
            return _decoded(file.read(PIN_BYTES_MAX + 3), VARIABLE)
    except OSError, ValueError, TypeError, OverflowError:
        raise ConfigError(
            f"{VARIABLE} is not the number of a readable file descriptor",
            hint=f"never set it to the PIN itself; use {VARIABLE}=3 hive up 3<pin-file",
        ) from None


def from_file(path: str) -> tuple[str, str]:
    """The secret in a file, and a version that changes when the file is written."""
    try:
        status = os.stat(path)
        if not stat.S_ISREG(status.st_mode):
            raise ConfigError(f"{path} is not a regular file", hint=f"use {VARIABLE} for a pipe")
        if status.st_mode & stat.S_IRWXO:
            raise ConfigError(f"every user can access {path}", hint=f"chmod 600 {path}")
        with open(path, "rb") as file:
            secret = _decoded(file.read(PIN_BYTES_MAX + 3), path)
    except OSError as error:
        hint = "put the PIN or token in this file"
        raise ConfigError(f"{path} cannot be read: {error.strerror}", hint=hint) from None
    return secret, f"{status.st_ino}-{status.st_mtime_ns}"


def checked(secret: str, source: str) -> str:
    """Raises `ConfigError` for text that cannot be a PIN, before it costs a login attempt."""
    if not secret.isprintable() or not 0 < len(secret.encode()) <= PIN_BYTES_MAX:
        hint = f"give one line of UTF-8, of 1 to {PIN_BYTES_MAX} bytes"
        raise ConfigError(f"{source} does not contain a PIN or token", hint=hint)
    return secret


def _decoded(content: bytes, source: str) -> str:
    try:
        secret = decode_text(content).rstrip("\r\n")
    except UnicodeDecodeError:
        secret = ""  # refused below, without the error, which quotes the content
    return checked(secret, source)
