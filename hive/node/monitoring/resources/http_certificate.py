"""Warns before clients refuse the HTTP listener's certificate."""

from __future__ import annotations

from typing import Final

from hive.node.assembly.parts import NodeParts
from hive.node.reporting.findings import Code, Finding
from hive.wire.clock import iso_time

NOTICE_MS_MIN: Final = 86_400_000
NOTICE_MS_MAX: Final = 14 * 86_400_000
LIFETIME_DIVISOR: Final = 4
"""ACME clients renew when a third of the lifetime is left, so a quarter means that one is late."""


def findings(node: NodeParts, now_ms: int) -> list[Finding]:
    if node.metrics.http_certificate_ms is None:
        return []
    start_ms, end_ms = node.metrics.http_certificate_ms
    notice_ms = min(max((end_ms - start_ms) // LIFETIME_DIVISOR, NOTICE_MS_MIN), NOTICE_MS_MAX)
    if not start_ms <= now_ms <= end_ms:
        code = Code.HTTP_CERTIFICATE_INVALID
        cause = "The HTTPS certificate has expired or is not valid yet, so clients refuse it."
    elif end_ms - now_ms <= notice_ms:
        code = Code.HTTP_CERTIFICATE_EXPIRING
        cause = "The HTTPS certificate expires soon. Clients will then refuse it."
    else:
        return []
    remedy = (
        f"Put a current certificate in {node.settings.http_cert_file}, then send the node SIGHUP "
        "or restart it."
    )
    return [code.finding(cause, remedy, f"valid from {iso_time(start_ms)} to {iso_time(end_ms)}")]
