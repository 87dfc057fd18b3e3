"""The OpenAPI 3.1 document, built from the schemas that validate the operations."""

from __future__ import annotations

from typing import Annotated, Any, Final, NotRequired, TypedDict

from hive.api.calls.operation import Operation
from hive.api.calls.schema import Schema, compile_type
from hive.api.registry import operations
from hive.server.http.changes import StreamQuery
from hive.server.http.direct import STREAM_PATH
from hive.server.http.idempotency import KEY_PATTERN
from hive.server.http.openapi_schemas import request_schema, with_hints
from hive.server.http.openapi_tags import tag_of
from hive.server.http.problems import JSON, PROBLEM_JSON

ERRORS: Final = {
    "400": "An argument is unknown, missing or invalid.",
    "401": "The token is missing, unknown, revoked or expired.",
    "403": "The agent lacks the right, the write was refused, or the Origin is foreign.",
    "404": "It does not exist, or the agent may not read it.",
    "408": "The body arrived too slowly.",
    "409": "The request conflicts with the current state, or is stored but not yet durable.",
    "413": "The body or a field is too large.",
    "415": "The body is not application/json.",
    "421": "The Host is not one of the node's names.",
    "422": "The Idempotency-Key was used for a different request.",
    "429": "Too many requests; see Retry-After.",
    "503": "The disk, the network or a quorum is unavailable; with Retry-After, overload.",
}
_TEXT: Final = {"type": "string"}
_IDEMPOTENCY_KEY: Final = {
    "name": "Idempotency-Key",
    "in": "header",
    "description": "A retry with the same key returns the first response and writes nothing.",
    "schema": {"type": "string", "pattern": KEY_PATTERN},
}


class _Problem(TypedDict):
    type: str
    title: str
    status: int
    detail: str
    code: Annotated[str, "The error's class, such as NotFound."]
    hint: Annotated[str, "What to do about it."]
    retryable: bool
    reason: NotRequired[Annotated[str, "The refusal code, if `code` is Refused."]]
    step: NotRequired[Annotated[int, "The ingress step that refused it."]]
    ids: NotRequired[Annotated[list[str], "What was stored, with NotYetDurable or Refused."]]


def document() -> dict[str, Any]:
    """Describes every operation that an agent may call, the change stream and monitoring."""
    paths = {f"/v1/{name}": {"post": _post(op)} for name, op in operations().items() if op.agents}
    arguments = operations()["changes"].request_schema["properties"]
    fields = {name: with_hints(field) for name, field in arguments.items()}
    fields["where"] = _TEXT | {"description": "A filter on metadata, as JSON."}
    query = [{"name": n, "in": "query", "schema": fields[n]} for n in StreamQuery.model_fields]
    resume = {"name": "Last-Event-ID", "in": "header", "schema": fields["cursor"]}
    about = "Follow `changes` as server-sent events: change, checkpoint and error."
    stream = _route("changes_stream", about, "log", _TEXT, "text/event-stream")
    paths[STREAM_PATH] = {"get": stream | {"parameters": [*query, resume]}}
    status = {"type": "object", "properties": {"status": _TEXT}, "required": ["status"]}
    for name, about in (("healthz", "is running"), ("readyz", "has its data and accepts writes")):
        route = _route(name, f"Check that the node {about}.", "monitoring", status)
        paths[f"/{name}"] = {"get": route | {"security": []}}
    about = "With `reads`, a node that has its data is ready even while it refuses writes."
    purpose = {"name": "for", "in": "query", "description": about, "schema": _TEXT}
    paths["/readyz"]["get"]["parameters"] = [purpose]
    about = "Prometheus metrics, for the agent named in http_metrics_agent."
    paths["/metrics"] = {"get": _route("metrics", about, "monitoring", _TEXT, "text/plain")}
    problem = {PROBLEM_JSON: {"schema": {"$ref": "#/components/schemas/Problem"}}}
    return {
        "openapi": "3.1.0",
        "info": {"title": "hive HTTP API", "version": "1"},
        "security": [{"token": []}],
        "paths": paths,
        "components": {
            "securitySchemes": {"token": {"type": "http", "scheme": "bearer"}},
            "schemas": {"Problem": with_hints(compile_type(_Problem).schema)},
            "responses": {
                f"Error{code}": {"description": text, "content": problem}
                for code, text in ERRORS.items()
            },
        },
    }


def _post(operation: Operation) -> dict[str, Any]:
    topic = tag_of(operation.name)
    schema = request_schema(operation)
    return _route(operation.name, operation.description, topic, operation.result_schema) | {
        "parameters": [] if operation.read_only else [_IDEMPOTENCY_KEY],
        "requestBody": {
            "required": bool(schema["required"]),
            "content": {JSON: {"schema": schema}},
        },
    }


def _route(name: str, about: str, tag: str, result: Schema, media: str = JSON) -> dict[str, Any]:
    success = {"description": "Success.", "content": {media: {"schema": with_hints(result)}}}
    errors = {code: {"$ref": f"#/components/responses/Error{code}"} for code in ERRORS}
    return {
        "operationId": name,
        "description": about,
        "tags": [tag],
        "responses": {"200": success, **errors},
    }
