"""Plans a write with a dry run, also where the write itself would have to wait."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from hive.errors import Refused


def is_blocked(error: Refused) -> bool:
    """Whether the write only lacks an approval, or the end of an outage."""
    return error.reason == "approval_required" or error.is_retryable


def preview(
    call: Callable[..., dict[str, Any]], verb: str, **arguments: Any
) -> tuple[dict[str, Any], Refused | None]:
    """The result of a dry run, and the error with which the real call would be blocked."""
    arguments["dry_run"] = True
    try:
        return call(verb, **arguments), None
    except Refused as error:
        if not is_blocked(error):
            raise
        return call(verb, allow_blocked=True, **arguments), error
