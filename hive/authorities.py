"""Verifies HTTPS servers against the certificate authorities that the user has chosen."""

from __future__ import annotations

import ssl
from pathlib import Path

from hive.paths import read_path


def client_context(ca_file: Path | str | None, base: Path | None = None) -> ssl.SSLContext:
    """Trusts the authorities in `ca_file`, or else the system's. Raises `OSError`."""
    path = read_path(ca_file, base) if ca_file else None
    return accepting_private_authorities(ssl.create_default_context(cafile=path))


def accepting_private_authorities(context: ssl.SSLContext) -> ssl.SSLContext:
    """Makes the context verify as curl does: the chain, the dates and the name.

    By default Python also checks the certificates' form, which refuses many private authorities,
    such as one without a key usage. An intermediate authority may be the anchor.
    """
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context
