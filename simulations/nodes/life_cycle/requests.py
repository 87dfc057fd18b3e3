"""Turns a step into a call of the API, with the outcome that the model predicts."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any, Final

from ..reference.model import REMOVED, Memory, Model, Write
from ..reference.ordered_keys import Key, OrderedKeys
from ..script import GRANTED, Step

EDITS: Final = ("update", "tag", "remove")
CREDENTIAL: Final = "ghp_" + "a1B2c3" * 6
"""It only has the shape of a token."""
STALE_ID: Final = "f" * 64
OVER_QUOTA_ITEMS: Final = [{"text": "filler".ljust(12_000), "indexed": False}] * 90
"""More than the 1 MiB that a namespace may take. The first part that ingress commits would fit."""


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
    namespace: str = ""
    key: Key | None = None
    """The coordinated key that it changes."""
    current: Write | None = None
    """The version that it replaces or removes. In a coordinated key, any organisation's."""


def request_of(step: Step, id: str, model: Model, keys: OrderedKeys) -> Request | None:
    """`id` is the step's target. None if the node lacks that, or may not write in the namespace."""
    target = model.find(id)
    if (target or step).namespace.startswith(GRANTED) and step.org != "acme":
        return None
    if "of" not in step.options:
        is_addition = step.verb in ("remember", "put", "link")
        request = (_addition if is_addition else _erasure)(step, model, keys)
    elif target and target in model.holdings.logged:
        # Only the nodes of its own organisation know a provisional id.
        request = _change(step, id if target.org == step.org else target.id, target, model, keys)
    else:
        return None
    request.namespace = (target or step).namespace
    if "if" in step.options and step.verb in ("put", "forget-key"):
        request.arguments["check_locally"] = True  # the model judges a condition on its own node
    if "queue" in step.options and request.operation != "link_many":
        request.arguments["queue"] = True
    if "secret" in step.options and request.erases is not None:
        request.arguments["reason"] = f"leaked {CREDENTIAL}"
    return request


def _place(step: Step) -> dict[str, Any]:
    scope = {"scope_id": step.options["scope"]} if "scope" in step.options else {}
    return {"namespace": step.options["in"], **scope}


def _text(step: Step) -> str:
    return f"{step.text} {CREDENTIAL}" if "secret" in step.options else step.text


def _addition(step: Step, model: Model, keys: OrderedKeys) -> Request:
    options = step.options
    content: dict[str, object] = {"text": step.text, "namespace": step.namespace}
    if step.verb == "link":
        fact = {"subject": _text(step), "relation": "likes", "object": "note"}
        if "via" in options:
            return Request("link_many", {"links": [fact], **_place(step)}, content=content)
        return Request("link", _place(step) | fact, content=content)
    fields = {"tags": (options["tag"],) if "tag" in options else (), "key": options.get("key")}
    request = Request("remember", {"text": _text(step), **fields}, content=content | fields)
    _set_expiry(step, request, 0)
    if step.verb == "put":
        _set_key(step, request, model, keys)
    if "via" in options or "size" in options:
        items = [request.arguments, *(OVER_QUOTA_ITEMS if "size" in options else ())]
        request.operation, request.arguments = "remember_many", {"items": items}
        request.errors += ("over_quota", "DeltaTooLarge") * ("size" in options)
    request.arguments |= _place(step)
    return request


def _set_key(step: Step, request: Request, model: Model, keys: OrderedKeys) -> None:
    """Finds what the step's key holds, and adds the step's condition."""
    key, condition = (step.namespace, step.options["key"]), step.options.get("if")
    request.memory = model.memory_at(step.org, *key)
    request.current = request.memory.current if request.memory else None
    if keys.covers(step.namespace):
        request.key = key
        request.current = keys.value(key, model) if keys.is_known(key) else None
    if condition == "absent" and step.verb == "put":
        request.arguments["if_absent"] = True
        request.errors = ("Conflict",) if request.current else ()
    elif condition == "current" and request.current:
        request.arguments["if_version"] = request.current.id
    elif condition == "stale":
        request.arguments["if_version"], request.errors = STALE_ID, ("Conflict",)


def _set_expiry(step: Step, request: Request, kept_ms: int) -> None:
    if "ttl" not in step.options:
        request.content["expires_at_ms"] = kept_ms
    elif ttl_s := int(step.options["ttl"]):
        request.arguments["ttl_s"] = ttl_s
    else:
        request.arguments["expires_at_ms"] = request.content["expires_at_ms"] = 0


def _change(step: Step, id: str, target: Write, model: Model, keys: OrderedKeys) -> Request:
    """A step that names a version or a link by its id."""
    memory = model.memory_of(id)
    if step.verb in EDITS and memory and memory.current and target.org != step.org:
        value = _known_value(memory.current, model, keys)
        if value and value.org == step.org:  # any version of a coordinated key names its value
            target, memory = value, model.memory_of(value.id)
    current = memory.current if memory else target if target in model.readable else None
    errors = ("NotPermitted",) * (target.org != step.org and step.verb != "dispute")
    if step.verb == "forget":
        erases = memory.history if memory else [current] if current else []
        return Request("forget", {"ids": [id]}, errors, memory, erases=erases)
    if current is None or (step.verb in EDITS and memory is None):
        errors += ("NotFound", "StateError")
    content: dict[str, object] = {"text": step.text}
    if step.verb == "invalidate":
        return Request("kg_invalidate", {"id": id, "reason": _text(step)}, errors, memory, content)
    if step.verb == "dispute":
        return Request("dispute", {"id": id, "because": _text(step)}, errors, memory, content)
    if step.verb != "update":
        content = {"tags": (step.options["tag"],)} if step.verb == "tag" else {"text": REMOVED}
    text = {"text": _text(step)} if step.verb == "update" else {}
    request = Request("update", {"id": id, **content, **text}, errors, memory, current=current)
    if current:
        request.content = {"text": current.text, "tags": current.tags, "key": current.key} | content
        _set_expiry(step, request, current.expires_at_ms)
        if key := keys.key_of(current):
            request.key, value = key, keys.value(key, model) if keys.is_known(key) else current
            if value != current:  # another organisation has replaced or removed the key
                request.errors += ("NotPermitted", "Conflict", "NotFound")
    return request


def _known_value(version: Write, model: Model, keys: OrderedKeys) -> Write | None:
    """The value of a version's key, if that is coordinated and known."""
    key = keys.key_of(version)
    return keys.value(key, model) if key and keys.is_known(key) else None


def _erasure(step: Step, model: Model, keys: OrderedKeys) -> Request:
    """A step that forgets by key, tag, scope or person."""
    options, others = step.options, model.statements("link", "dispute", "invalidation")
    if step.verb == "forget-key":
        request = Request("forget", {"key": options["key"], **_place(step)})
        _set_key(step, request, model, keys)
        selected = request.memory.history if request.memory else []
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
