"""Errors as JSON, for the control socket and for HTTP (RFC 9457), and back into exceptions."""

from __future__ import annotations

from collections.abc import Mapping
from http import HTTPStatus
from typing import Any, Final

from hive import errors
from hive.errors import HiveError, Refused

_CLASSES: Final[dict[str, type[HiveError]]] = {
    cls.__name__: cls for cls in (HiveError, Refused, *errors.FAMILY)
}
_COARSE: Final = {
    "NotFound": "StateError",
    "Conflict": "StateError",
    "Unauthenticated": "NotPermitted",
    "BudgetSpent": "NotPermitted",
    "CustodyUnavailable": "ResourceError",
    "NotYetDurable": "QuorumNotMet",
    "NotYetReplicated": "ResourceError",
    "DamagedMetadata": "StoreError",
}
"""Base classes, sent as `type` for clients of version 0.1, which do not read `code`."""
_STATUS: Final[dict[type, HTTPStatus]] = {
    errors.Unauthenticated: HTTPStatus.UNAUTHORIZED,
    errors.NotPermitted: HTTPStatus.FORBIDDEN,
    errors.Refused: HTTPStatus.FORBIDDEN,
    errors.NotFound: HTTPStatus.NOT_FOUND,
    errors.StateError: HTTPStatus.CONFLICT,
    errors.DeltaTooLarge: HTTPStatus.REQUEST_ENTITY_TOO_LARGE,
    errors.LocalError: HTTPStatus.BAD_REQUEST,
    errors.RemoteError: HTTPStatus.BAD_REQUEST,
    errors.NotYetDurable: HTTPStatus.CONFLICT,  # proxies retry a 5xx, which would write twice
    errors.ResourceError: HTTPStatus.SERVICE_UNAVAILABLE,
    HiveError: HTTPStatus.INTERNAL_SERVER_ERROR,
}


def to_plain(error: HiveError) -> dict[str, Any]:
    """The `error` object of the control socket."""
    fields = _fields(error)
    if isinstance(error, errors.LineError):  # clients expect the code `ConfigError`
        fields["has_line"] = True
    return {"type": _COARSE.get(fields["code"], fields["code"]), "message": str(error), **fields}


def to_problem(error: HiveError, status: int | None = None) -> dict[str, Any]:
    """An `application/problem+json` body; `status` overrides the error's usual HTTP status."""
    http = HTTPStatus(status or next(_STATUS[cls] for cls in type(error).__mro__ if cls in _STATUS))
    standard = {"type": "about:blank", "title": http.phrase, "status": http.value}
    return {**standard, "detail": str(error), **_fields(error)}


def from_plain(plain: Mapping[str, Any]) -> HiveError:
    """The exception that `to_plain` or `to_problem` described."""
    error = _exception(plain)
    if plain.get("retryable", error.is_retryable) != error.is_retryable:
        error.is_retryable = not error.is_retryable
    return error


def _exception(plain: Mapping[str, Any]) -> HiveError:
    cls = _CLASSES.get(plain.get("code", "")) or _CLASSES.get(plain.get("type", ""), HiveError)
    message = plain.get("message") or plain.get("detail", "")
    hint = plain.get("hint", "")
    if plain.get("has_line"):
        return errors.LineError(message, hint=hint)
    if cls is errors.NotYetDurable:
        return errors.NotYetDurable(message, hint=hint, ids=plain.get("ids", ()))
    if cls is not Refused:
        return cls(message, hint=hint)
    refused = Refused(plain["reason"], plain["step"], hint=hint, message=message)
    refused.ids = list(plain.get("ids", ()))
    return refused


def _fields(error: HiveError) -> dict[str, Any]:
    code = next(cls.__name__ for cls in type(error).__mro__ if cls in _CLASSES.values())
    refusal = {"reason": error.reason, "step": error.step} if isinstance(error, Refused) else {}
    stored = {}
    if isinstance(error, errors.NotYetDurable) or (isinstance(error, Refused) and error.ids):
        stored = {"ids": error.ids}
    return {"code": code, "hint": error.hint, "retryable": error.is_retryable, **refusal, **stored}
