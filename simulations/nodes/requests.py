"""Turns a step into a call of the API, with the outcome that the model predicts."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any, Final

from .model import REMOVED, Memory, Model, Write
from .script import GRANTED, Step

EDITS: Final = ("update", "tag", "remove")


@dataclass(slots=True)
class Request:
    """A call, and what the model expects of it."""

    operation: str
    arguments: dict[str, Any]
    errors: tuple[str, ...] = ()
    """If any, the call must fail with one of these."""
    memory: Memory | None = None
    content: dict[str, object] = field(default_factory=dict)
    """The fields of the write that it must make."""
    erases: list[Write] | None = None


def request_of(step: Step, id: str, model: Model) -> Request | None:
    """`id` is the step's target. None if the node lacks that, or may not write in the namespace."""
    target = model.find(id)
    if (target or step).namespace.startswith(GRANTED) and step.org != "acme":
        return None
    if "of" in step.options:
        is_logged = target in model.holdings.logged
        return _change(step, id, target, model) if target and is_logged else None
    return (_addition if step.verb in ("remember", "put", "link") else _erasure)(step, model)


def _place(step: Step) -> dict[str, Any]:
    scope = {"scope_id": step.options["scope"]} if "scope" in step.options else {}
    return {"namespace": step.options["in"], **scope}


def _addition(step: Step, model: Model) -> Request:
    options = step.options
    content: dict[str, object] = {"text": step.text, "namespace": step.namespace}
    if step.verb == "link":
        fact = {"subject": step.text, "relation": "likes", "object": "note"}
        return Request("link", _place(step) | fact, content=content)
    fields = {"tags": (options["tag"],) if "tag" in options else (), "key": options.get("key")}
    request = Request(
        "remember", {"text": step.text, **_place(step), **fields}, content=content | fields
    )
    _set_expiry(step, request, 0)
    if step.verb == "put":
        request.memory = model.memory_at(step.org, step.namespace, options["key"])
        current = request.memory.current if request.memory else None
        if options.get("if") == "absent":
            request.arguments["if_absent"] = True
            request.errors = ("Conflict",) if current else ()
        elif options.get("if") == "current" and current:
            request.arguments["if_version"] = current.id
    return request


def _set_expiry(step: Step, request: Request, kept_ms: int) -> None:
    if "ttl" not in step.options:
        request.content["expires_at_ms"] = kept_ms
    elif ttl_s := int(step.options["ttl"]):
        request.arguments["ttl_s"] = ttl_s
    else:
        request.arguments["expires_at_ms"] = request.content["expires_at_ms"] = 0


def _change(step: Step, id: str, target: Write, model: Model) -> Request:
    """A step that names a version or a link by its id."""
    memory = model.memory_of(id)
    current = memory.current if memory else target if target in model.readable else None
    errors = ("NotPermitted",) * (target.org != step.org and step.verb != "dispute")
    if step.verb == "forget":
        erases = memory.history if memory else [current] if current else []
        return Request("forget", {"ids": [id]}, errors, memory, erases=erases)
    if current is None or (step.verb in EDITS and memory is None):
        errors += ("NotFound", "StateError")
    content: dict[str, object] = {"text": step.text}
    if step.verb == "invalidate":
        return Request("kg_invalidate", {"id": id, "reason": step.text}, errors, memory, content)
    if step.verb == "dispute":
        return Request("dispute", {"id": id, "because": step.text}, errors, memory, content)
    if step.verb != "update":
        content = {"tags": (step.options["tag"],)} if step.verb == "tag" else {"text": REMOVED}
    request = Request("update", {"id": id, **content}, errors, memory)
    if current:
        request.content = {"text": current.text, "tags": current.tags, "key": current.key} | content
        _set_expiry(step, request, current.expires_at_ms)
    return request


def _erasure(step: Step, model: Model) -> Request:
    """A step that forgets by key, tag, scope or person."""
    options, others = step.options, model.statements("link", "dispute", "invalidation")
    if step.verb == "forget-key":
        request = Request("forget", {"key": options["key"], **_place(step)})
        memory = model.memory_at(step.org, step.namespace, options["key"])
        selected = memory.history if memory else []
    elif step.verb == "forget-tag":
        request = Request("forget_matching", {"tags": [options["tag"]], **_place(step)})
        selected = [x for each in model.tagged(options["tag"]) for x in each.history]
    elif step.verb == "forget-scope":
        request = Request("forget_matching", _place(step))
        selected = others + model.statements("version")
    else:
        request = Request("subject_erase", {"term": options["about"], "allow_broad": True})
        selected = model.concerning(options["about"])
    request.erases = [x for x in selected if x.org == step.org and x.is_under(step.namespace)]
    return request
