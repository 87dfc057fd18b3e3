"""`POST /v1/OPERATION`: a JSON object of arguments in, the operation's result out."""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any, Final

from starlette.requests import Request
from starlette.responses import Response

from hive.api.calls.operation import validate
from hive.api.calls.pacing import encode_result
from hive.api.calls.schema import ECHO_MAX
from hive.api.idempotency_keys import IdempotentCalls, KeyTable
from hive.api.registry import find_operation
from hive.api.service import Api
from hive.errors import ConfigError, NotFound, TransportError
from hive.node.concurrency.turns import Patience
from hive.server.hangup import while_connected
from hive.server.http.admission import mark_idle
from hive.server.http.idempotency import KEY_PATTERN, to_response
from hive.server.http.problems import JSON, Rejected

WAIT_S_MAX: Final = 0.5
"""The longest wait for a turn under overload, without `Prefer: wait=SECONDS` (RFC 7240)."""
_PREFERRED_WAIT: Final = re.compile(r'(?:^|,)\s*wait\s*=\s*"?([0-9]{1,9})\b', re.IGNORECASE)


def endpoint(api: Api, keys: KeyTable) -> Callable[[Request], Awaitable[Response]]:
    """The handler for every operation in the registry. `Api.call` authorises and validates."""
    idempotent_calls = IdempotentCalls(api)

    async def call(request: Request) -> Response:
        name = request.path_params["name"]
        operation = find_operation(name)
        if operation is None:
            raise NotFound(f"unknown operation {name[:ECHO_MAX]!r}", hint="/docs lists them")
        arguments = await read_arguments(request)
        patience = _patience(request)
        key = request.headers.get("idempotency-key")
        if key is not None and not re.fullmatch(KEY_PATTERN, key):
            raise ConfigError(
                "invalid Idempotency-Key", hint="use 1 to 255 visible ASCII characters"
            )
        if key is not None and not (operation.read_only or arguments.get("dry_run")):
            await validate(operation, arguments)
            await api.prepare(request.auth)
            api.authorise(request.auth)
            if task := request.auth.task:  # a task must not replay another caller's response
                key = f"{task.name} {task.prefix} {task.actions} {key}"
            if api.router:
                response = api.router.at_primary(operation, arguments, request.auth, patience, key)
            else:
                run_as = partial(api.call, name, arguments, patience=patience)
                response = idempotent_calls.respond(
                    keys, key, operation, arguments, request.auth, run_as
                )
            return await to_response(await response)
        run = partial(api.call, name, arguments, request.auth, patience)
        is_long_poll = operation.read_only and arguments.get("wait_s")
        if is_long_poll:
            mark_idle(request.scope)
        result = await (while_connected(request.receive, run) if is_long_poll else run())
        if result is None:
            raise TransportError("the client disconnected")
        return Response(await encode_result(result), media_type=JSON)

    return call


def _patience(request: Request) -> Patience:
    preferred = _PREFERRED_WAIT.search(request.headers.get("prefer", ""))
    wait_s_max = int(preferred[1]) if preferred else WAIT_S_MAX
    return Patience(wait_s_max, request.scope["state"]["connection"].has_hung_up)


async def read_arguments(request: Request) -> dict[str, Any]:
    """The JSON object in the body; an empty body means no arguments."""
    hint = "send the arguments as one JSON object in the body"
    if request.scope["query_string"]:  # ignoring `?dry_run=true` would erase data
        name = next(iter(request.query_params), "")[:ECHO_MAX]
        raise ConfigError(f"unexpected query parameter {name!r}", hint=hint)
    body = await request.body()
    if body and request.headers.get("content-type", JSON).partition(";")[0].strip().lower() != JSON:
        raise Rejected(415, ConfigError(f"the Content-Type must be {JSON}", hint=hint))
    try:
        arguments = json.loads(body or b"{}", object_pairs_hook=_without_duplicates)
    except RecursionError:
        raise ConfigError("the body is nested too deeply", hint=hint) from None
    except ValueError as error:
        raise ConfigError(f"the body is not valid JSON: {error}", hint=hint) from None
    if not isinstance(arguments, dict):
        raise ConfigError("the body is not a JSON object", hint=hint)
    return arguments


def _without_duplicates(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    found = dict(pairs)
    if len(found) < len(pairs):
        name = Counter(name for name, _ in pairs).most_common(1)[0][0]
        raise ValueError(f"the key {name[:ECHO_MAX]!r} is repeated")
    return found
