"""Verifies HTTPS servers against the certificate authorities that the user has chosen."""

from __future__ import annotations

import ssl
from pathlib import Path

from hive.paths import read_path


def client_context(ca_file: Path | str | None, base: Path | None = None) -> ssl.SSLContext:
    """Trusts the authorities in `ca_file`, or else the system's. Raises `OSError`.

    Python 3.13 added strict checks of the certificates' form. They refuse many private
    authorities, such as one without a key usage, so they are left out, as in curl. The chain, the
    dates and the host name are still verified.
    """
    context = ssl.create_default_context(cafile=read_path(ca_file, base) if ca_file else None)
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context
