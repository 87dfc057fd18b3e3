"""The format of server-sent events."""

from __future__ import annotations

import json
from typing import Final

from starlette.responses import Response

from hive.node import clocks

EVENT_STREAM: Final = "text/event-stream"
RETRY_MS_MIN: Final = 1_000
RETRY_MS_STEP: Final = 16


def format_event(name: str, data: object, fields: str = "") -> str:
    return f"event: {name}\ndata: {json.dumps(data)}\n{fields}\n"


def retry_field() -> str:
    """A random delay for reconnecting, of 1 to 5 s, so that clients spread out."""
    return f"retry: {RETRY_MS_MIN + RETRY_MS_STEP * clocks.entropy(1)[0]}\n"


def as_event_stream(problem: Response) -> Response:
    """A retryable refusal for an `EventSource`, which gives up at any status but 200."""
    body = format_event("error", json.loads(bytes(problem.body)), retry_field())
    return Response(body, media_type=EVENT_STREAM)
