"""The arguments `namespace`, `scope_id` and `project`, which every operation resolves alike."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import cache, partial
from typing import Any

from hive.api import projects
from hive.api.calls.arguments import require_namespace
from hive.api.calls.call import Call, CallScope
from hive.api.calls.operation import Operation
from hive.errors import ConfigError
from hive.memory.erasure.subject_requests import has_only_requests
from hive.memory.namespaces import SEGMENT_COUNT_MAX, is_namespace
from hive.memory.projects import CONVERSATIONS, Project, has_own_records
from hive.memory.scopes import RESERVED_IDS, segment_of
from hive.node.config import NodeConfig
from hive.node.memories.admission import IMPLICIT, Naming
from hive.node.namespace_aliases import alias_notice, hidden_namespaces, is_hidden, real_namespace
from hive.node.node import Node
from hive.trust.capability import covers_namespace
from hive.wire.ids import NAMESPACE_BYTES_MAX


def resolve_aliases(node: Node, arguments: dict[str, Any], settings: NodeConfig) -> None:
    """Replaces the namespace aliases among an agent operation's arguments."""
    for place in ("namespace", "prefix"):
        if name := arguments.get(place):
            arguments[place] = real_namespace(node, name, settings)


def alias_warnings(node: Node, operation: Operation, given: Mapping[str, Any]) -> list[str]:
    """Names the shared namespaces that an alias kept a call from. Every member knows the names."""
    name = given.get("prefix") or given.get("namespace")
    if not name or node.settings.real_namespace(name) == name:
        return []
    if is_hidden(node, name):
        hidden = [name]
    else:
        hidden = hidden_namespaces(node, name) if operation.place == "prefix" else []
    return [" ".join(alias_notice(shared, real_namespace(node, shared))) for shared in hidden]


def resolve_scope(call: Call, operation: Operation, given: Mapping[str, Any]) -> dict[str, Any]:
    """Sets the call's scope, and returns the arguments as the handler declares them."""
    arguments = dict(given)
    project = None
    if operation.is_read and (name := arguments.pop("project", None)) is not None:
        project = projects.project_named(call, name)
    if not (operation.place or operation.confines_ids):
        call.scope = CallScope(project=project)
        return arguments
    place, base = operation.place or "namespace", ""
    is_named = bool(arguments.get("namespace"))
    named_at_ms = arguments.pop("named_at_ms", IMPLICIT.at_ms)
    if place == "prefix" and (namespace := arguments.pop("namespace", None)) is not None:
        if arguments.get("prefix") and arguments["prefix"] != namespace:
            raise ConfigError("`namespace` and `prefix` differ", hint="give only one of them")
        arguments["prefix"] = namespace
    if arguments.get("scope_id", ()) is None and (operation.selects or operation.confines_ids):
        raise ConfigError(
            "`scope_id` is null, which would reach every user's memories",
            hint="give the id, or leave the argument out",
        )
    if (ids := arguments.pop("scope_id", None)) is not None:
        base = arguments.get(place) or call.default_namespace
        arguments[place] = _scoped(base, [ids] if isinstance(ids, str) else ids)
    if project and place == "prefix" and _spans_two_trees(project, arguments):
        project, arguments[place] = project._replace(is_exclusive=True), ""
    is_listing = place == "prefix" or operation.name == "log"
    is_local = arguments.get("reach", "local") == "local"
    is_followed = place == "prefix" or operation.confines_ids
    follows_project = is_followed and operation.is_read and is_local
    call.scope = CallScope(
        arguments.get(place) or "",
        base if operation.is_read else "",
        operation.confines_ids,
        ids is not None,
        project,
        naming=Naming(arguments[place], named_at_ms) if is_named else IMPLICIT,
        is_project=partial(projects.exists, call) if is_named else None,
        is_internal=internal_namespaces(call) if is_listing else None,
        moved_to=projects.present_name(call, arguments.get(place) or "") if follows_project else "",
    )
    # Not for `forget_matching`, which must still refuse a call without any filter.
    if place == "prefix" and call.caller.task and operation.read_only:
        arguments[place] = call.confine(call.scope.name)
    if not operation.place:
        arguments.pop(place, None)
    return arguments


def internal_namespaces(call: Call) -> Callable[[str], bool]:
    """The test of whether a namespace has hive's records about projects or subject requests."""
    store = call.node.store
    return cache(lambda name: has_own_records(name) or has_only_requests(store, name))


def _spans_two_trees(project: Project, arguments: Mapping[str, Any]) -> bool:
    """Whether a local read of the personal tree must also cover a project that is outside it."""
    is_plain = arguments.get("prefix") == project.personal
    is_local = arguments.get("reach", "local") == "local"
    read = (*project.namespaces, *project.former_personal)
    is_inside = all(covers_namespace(project.personal, name) for name in read)
    return is_plain and is_local and not is_inside


def _scoped(namespace: str, ids: list[str]) -> str:
    if not (ids and all(ids)):  # ignoring it would widen a read or a forget to every user
        raise ConfigError("`scope_id` is empty", hint="give the id, or leave the argument out")
    require_namespace(namespace)
    name = "/".join((namespace, *map(segment_of, ids)))
    # Requests are below any namespace, but conversations only directly below a person's own.
    if reserved := [id for id in RESERVED_IDS if id in (ids[:1] if id == CONVERSATIONS else ids)]:
        raise ConfigError(
            f"the scope id {reserved[0]!r} is the name of one of hive's own namespaces",
            hint=f"give the id a prefix, as in 'user:{reserved[0]}'. To reach what is already "
            f"stored there, pass the namespace {name} without `scope_id`",
        )
    if not is_namespace(name):
        raise ConfigError(
            f"{namespace} has no room for these {len(ids)} ids",
            hint=f"each id takes one of a namespace's {SEGMENT_COUNT_MAX} segments and up to 65 of "
            f"its {NAMESPACE_BYTES_MAX} characters: join some ids into one",
        )
    return name
