"""Reads how long an HTTP server asks its client to wait."""

from __future__ import annotations

import math
import re
from collections.abc import Mapping
from datetime import UTC, datetime
from email.utils import parsedate_to_datetime
from typing import Final

RETRY_AFTER_S_MAX: Final = 300
_NUMBER: Final = re.compile(r"[0-9]+(\.[0-9]+)?")


def retry_after_s(headers: Mapping[str, str]) -> int | None:
    """Whole seconds, up to `RETRY_AFTER_S_MAX`; None if the headers name no pause.

    `Retry-After` has seconds or a date (RFC 9110 §10.2.3), and OpenAI adds `retry-after-ms`. A date
    is compared with the response's own `Date`, so that the two clocks need not agree.
    """
    asked = headers.get("retry-after", "")
    if _NUMBER.fullmatch(milliseconds := headers.get("retry-after-ms", "")):
        pause_s = float(milliseconds) / 1_000
    elif _NUMBER.fullmatch(asked):
        pause_s = float(asked)
    elif until := _http_date(asked):
        now = _http_date(headers.get("date", "")) or datetime.now(UTC)  # noqa: TID251 (a real server)
        pause_s = max(0, (until - now).total_seconds())
    else:
        return None
    return math.ceil(min(pause_s, RETRY_AFTER_S_MAX))


def _http_date(untrusted: str) -> datetime | None:
    try:
        date = parsedate_to_datetime(untrusted)
    except ValueError, OverflowError:
        return None
    return date if date.tzinfo else date.replace(tzinfo=UTC)
