"""Checks `postgres_url` without importing psycopg. No message here may quote the URL."""

from __future__ import annotations

import importlib.util
import re
from typing import Final

from hive.errors import ConfigError, extra_hint

# After an unescaped @ or / libpq takes part of the password for a host, and prints it in errors.
_URL: Final = re.compile(r"postgres(?:ql)?://(?:[^@/\0]*@)?[^@\0]*")


def invalid_url() -> ConfigError:
    """The error for a URL that does not parse."""
    return ConfigError(
        "postgres_url is not a valid URL",
        hint="write postgresql://USER:PASSWORD@HOST:PORT/DATABASE, and percent-encode "
        "spaces, @, / and % in the password",
    )


def require_usable(url: str) -> None:
    """Raises `ConfigError` if the URL is malformed or the extra is not installed."""
    if not _URL.fullmatch(url):
        raise invalid_url()
    if importlib.util.find_spec("psycopg") is None:
        raise ConfigError(
            "postgres_url is set, but psycopg is not installed",
            hint=extra_hint("postgres"),
        )
