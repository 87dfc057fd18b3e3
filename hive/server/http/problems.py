"""Error responses in the format of RFC 9457."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Final

from starlette.responses import Response

from hive.api.errors import to_problem
from hive.errors import HiveError
from hive.node.concurrency.turns import Overloaded

JSON: Final = "application/json"
PROBLEM_JSON: Final = "application/problem+json"
_HEADERS: Final = {401: {"WWW-Authenticate": 'Bearer realm="hive"'}, 429: {"Retry-After": "1"}}


class Rejected(Exception):
    """An error that is sent with another status than the usual one for its class."""

    def __init__(self, status: int, error: HiveError) -> None:
        self.status = status
        self.error = error


def problem(error: HiveError | Rejected, headers: Mapping[str, str] | None = None) -> Response:
    """The response for an error."""
    if isinstance(error, Rejected):
        body = to_problem(error.error, error.status)
    elif isinstance(error, Overloaded):
        body = to_problem(error, 429 if error.is_over_share else 503)
        headers = _HEADERS[429]
    else:
        body = to_problem(error)
    status = body["status"]
    return Response(json.dumps(body), status, headers or _HEADERS.get(status), PROBLEM_JSON)
