"""Encodes requests and decodes responses, for the sync and async clients alike."""

from __future__ import annotations

import json
import sys
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import field
from datetime import date, datetime, timedelta
from pathlib import Path
from typing import Any, Final, TypeAlias

from hive.api.errors import from_plain
from hive.errors import ConfigError
from hive.lazy_dataclass import dataclass
from hive.node.outdated import NOT_A_REQUEST, RELEASE, OutdatedNode

Token: TypeAlias = str | Callable[[], str]
"""A bearer token. For a URL, also a function that is called for each request, as JWTs expire."""


@dataclass(frozen=True, slots=True)
class Credentials:
    """A bearer token, or the agent to which an operator restricts itself, or neither."""

    token: str | None = field(default=None, repr=False)
    agent: str | None = None

    def __post_init__(self) -> None:
        if self.token is not None and self.agent is not None:
            raise ConfigError("a token already names its agent", hint="pass `token` or `agent`")


def credentials_for(target: object, token: Token | None, agent: str | None) -> Credentials:
    """The credentials for a home. Raises `ConfigError` for a combination that no link accepts."""
    if callable(token) and not (isinstance(target, str) and is_url(target)):
        raise ConfigError("only a URL takes a function as its token", hint="pass a string")
    return Credentials("" if callable(token) else token, agent)


AS_OPERATOR: Final = Credentials()


def is_url(target: Path | str) -> bool:
    """Whether a client's target is a URL rather than a home."""
    return isinstance(target, str) and "://" in target


def is_long_poll(verb: str, arguments: Mapping[str, Any]) -> bool:
    """Such a call is idle, so it does not count among those that a client runs at once."""
    return verb == "changes" and bool(arguments.get("wait_s"))


def to_json(verb: str, value: Mapping[str, Any]) -> bytes:
    """Raises `ConfigError` for a value that JSON cannot carry."""
    try:
        return json.dumps(value, allow_nan=False, default=_plain_time).encode()
    except (TypeError, ValueError, RecursionError) as error:
        hint = "pass only strings, numbers, datetimes, lists and dictionaries"
        raise ConfigError(f"{verb}: {error}", hint=hint) from None


def _plain_time(value: object) -> str | float:
    """ISO 8601, or seconds for a duration. A naive datetime is local time, as Python defines it."""
    if isinstance(value, datetime):
        return (value if value.tzinfo else value.astimezone()).isoformat()
    if isinstance(value, date):
        return value.isoformat()
    if isinstance(value, timedelta):
        return value.total_seconds()
    raise TypeError(f"Object of type {type(value).__name__} is not JSON serializable")


def with_plain_times(value: Any, depth: int = 24) -> Any:
    """Converts times as `to_json` does, for a node in this process."""
    if isinstance(value, str):  # most values of a bulk write
        return value
    if isinstance(value, date | timedelta):
        return _plain_time(value)
    if depth and isinstance(value, Mapping):
        return {name: with_plain_times(each, depth - 1) for name, each in value.items()}
    if depth and isinstance(value, list | tuple):
        return [with_plain_times(each, depth - 1) for each in value]
    return value


def request_line(verb: str, arguments: Mapping[str, Any], credentials: Credentials) -> bytes:
    """A request of the control socket, as `hive.server.control` describes it."""
    return to_json(verb, {**_head(verb, credentials), "arguments": dict(arguments)}) + b"\n"


def _head(verb: str, credentials: Credentials) -> dict[str, Any]:
    head = {"call": verb, "release": RELEASE}
    if credentials != AS_OPERATOR:
        return head | {"token": credentials.token, "as_agent": credentials.agent}
    return {"verb": verb} if verb == "stop" else head


def parse_response(line: bytes) -> dict[str, Any]:
    """The result in a response of the control socket; raises the node's error."""
    response = _from_json(line)
    if "error" in response:
        error = from_plain(response["error"])
        raise OutdatedNode() if str(error) == NOT_A_REQUEST else error
    result: dict[str, Any] = response["ok"]
    return result


def _from_json(line: bytes) -> Any:
    """Pydantic's parser is twice as fast, but the client neither requires it nor imports it."""
    if from_json := getattr(sys.modules.get("pydantic_core"), "from_json", None):
        with suppress(ValueError):  # it refuses lone surrogates
            return from_json(line)
    return json.loads(line)
