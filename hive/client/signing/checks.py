"""Decides whether the deltas that a node prepared say what the client asked for.

Each check builds the expected body from the request and compares. A target that the node chose,
such as the current version of a memory, is traced through the cited deltas to the id or key in the
request. A delta's id is the hash of its header, so the node cannot invent such a trace.

A node can still leave a write out, or choose an older version of the right memory. It also chooses
the time in a `first_created_field`, whose source may be in another namespace of a project.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import asdict, replace
from typing import Any, Final, TypeAlias, cast

from hive.api.calls.arguments import Item
from hive.api.calls.content import checked_content, normalised, with_metadata_field
from hive.api.calls.times import time_of
from hive.errors import ProtocolViolation
from hive.graph.marks import CONFIRMS, CONTRADICTS
from hive.graph.model import Fact, checked_fact, checked_name, fact_of
from hive.memory.deltas.bodies import (
    Content,
    EntityBody,
    ForgetBody,
    InvalidateBody,
    LinkBody,
    LinkBodyV2,
)
from hive.memory.deltas.delta import Delta, Kind
from hive.memory.deltas.expiry import expiry_marker
from hive.memory.deltas.metadata import parse_metadata
from hive.memory.parts import item_key
from hive.memory.reissue import origins_of
from hive.memory.scopes import segment_of
from hive.node import clocks
from hive.node.presentation.views import body_of, content_in
from hive.wire.clock import hlc_wall_ms

CLOCK_SKEW_MS_MAX: Final = 300_000
"""How far a timestamp, or a time derived from `now` or `ttl_s`, may be from the client's clock."""

Arguments: TypeAlias = Mapping[str, Any]


def mismatch(what: str) -> ProtocolViolation:
    return ProtocolViolation(
        f"the node prepared a write with {what}; nothing was signed",
        hint="the node is faulty or compromised: tell its operator",
    )


class RequestCheck:
    """One request, and the evidence that came with its deltas."""

    def __init__(
        self, arguments: Arguments, cited: Iterable[Delta], agent: str, default_namespace: str
    ) -> None:
        self._arguments, self._agent = arguments, agent
        self._default_namespace = default_namespace
        self._cited: dict[bytes, Delta] = {delta.id: delta for delta in cited}
        self._roots: dict[bytes, bytes] = {}
        self._keys = {
            self._root(delta.id): (delta.header.namespace, content.key)
            for delta in self._cited.values()
            if (content := content_in(delta)) and content.key is not None
        }
        self._items: dict[object, tuple[str, str]] = {
            (name, content.key): (name, key)
            for delta in self._cited.values()
            if (content := content_in(delta)) and (name := delta.header.namespace)
            if (key := item_key(name, content.kind, content.key)) is not None
        }
        """For the head and each part of an adapter's item, that item. A forget takes them all."""

    def require(self, operation: str, deltas: Sequence[Delta]) -> None:
        """Raises `ProtocolViolation` unless each delta matches its own item, in order."""
        matches, list_name = CHECKS[operation]
        items = iter(self._arguments[list_name] if list_name else [self._arguments])
        now_ms = clocks.read().wall_us // 1_000
        for delta in deltas:
            if abs(hlc_wall_ms(delta.header.hlc) - now_ms) > CLOCK_SKEW_MS_MAX:
                raise mismatch("a timestamp more than five minutes from this machine's clock")
            # A forget takes as many deltas as its targets need. `once` skips items of a list.
            candidates = [self._arguments] if operation == "forget" else items
            if not any(matches(self, item, delta) for item in candidates):
                raise mismatch("content, a target or a namespace that was not requested")

    # Namespaces, parents and versions.

    def _is_in_place(self, delta: Delta) -> bool:
        ids = self._arguments.get("scope_id") or ()
        segments = map(segment_of, [ids] if isinstance(ids, str) else ids)
        base = self._arguments.get("namespace") or self._default_namespace
        return delta.header.namespace == "/".join((base, *segments))

    def _cites(self, parents: Sequence[bytes], requested: Sequence[str]) -> bool:
        """A parent in a less widely held namespace is cited by its blinded id."""
        return len(parents) == len(requested) and all(
            parent.hex().startswith(prefix.lower())
            or any(parent == each.blinded_id for each in self._named(prefix))
            for parent, prefix in zip(parents, requested, strict=True)
        )

    def _named(self, prefix: str) -> list[Delta]:
        if len(prefix) == 64:
            return list(filter(None, [self._cited.get(bytes.fromhex(prefix))]))
        return [each for id, each in self._cited.items() if id.hex().startswith(prefix.lower())]

    def _root(self, id: bytes) -> bytes:
        """The id of a memory's first version."""
        path = [id]
        while path[-1] not in self._roots and (delta := self._cited.get(path[-1])):
            replaced = delta.header.parents[:1] if delta.header.kind == Kind.SUPERSEDE else ()
            earlier = [*replaced, *(origin.id for origin in origins_of(delta.header))]
            if not earlier:
                break
            path.append(earlier[0])
        root = self._roots.get(path[-1], path[-1])
        self._roots |= dict.fromkeys(path, root)
        return root

    def _memory(self, id: bytes) -> object:
        """Equal for all versions of one memory: its namespace and key, or else its first id."""
        return self._keys.get(root := self._root(id), root)

    def _are_versions(self, ids: Iterable[bytes], delta: Delta, item: Arguments) -> bool:
        """Whether all are versions, in the delta's namespace, of memories that the item names."""
        namespace, prefixes = delta.header.namespace, item.get("ids") or [item.get("id")]
        named = {self._memory(x.id) for each in prefixes if each for x in self._named(each)}
        if not any(prefixes) and self._is_in_place(delta):
            named.add((namespace, item.get("key")))
        if delta.header.kind == Kind.FORGET:
            items = {self._items.get(each) for each in named}
            named.update(piece for piece, whole in self._items.items() if whole in items)
        targets = [self._cited.get(id) for id in ids]
        return all(
            each and each.header.namespace == namespace and self._memory(each.id) in named
            for each in targets
        )

    # Memories.

    def remember(self, item: Arguments, delta: Delta) -> bool:
        if delta.header.kind == Kind.SUPERSEDE and item.get("if_absent"):
            return False
        return self._is_in_place(delta) and self._says(delta, item, item)

    def update(self, item: Arguments, delta: Delta) -> bool:
        found = content_in(delta)
        target = self._cited.get(found.supersedes) if found and found.supersedes else None
        if not (target and (old := content_in(target))):
            return False
        kept = asdict(old) | {"metadata": parse_metadata(old.metadata), "created_at_ms": 0}
        if item.get("ttl_s"):
            kept["expires_at_ms"] = 0
        return self._says(delta, kept | dict(item), item)

    def _says(self, delta: Delta, fields: Arguments, item: Arguments) -> bool:
        if (found := content_in(delta)) is None:
            return False
        wanted = _with_node_times(checked_content(cast("Item", fields)), found, fields)
        if field := item.get("first_created_field"):
            first_ms = parse_metadata(found.metadata).get(field)
            if type(first_ms) is int:
                wanted = with_metadata_field(wanted, field, first_ms)
        parents, requested = list(delta.header.parents), item.get("parents", ())
        replaced_count = max(0, len(parents) - len(requested) - bool(found.expires_at_ms))
        if found.expires_at_ms and parents[-1:] != [
            expiry_marker(found.expires_at_ms, replaced_count)
        ]:
            return False
        replaced, cited = parents[:replaced_count], parents[replaced_count:]
        if replaced[:1] != ([found.supersedes] if found.supersedes else []):
            return False
        if not self._are_versions(replaced, delta, item):
            return False
        if found.supersedes and not wanted.created_at_ms:  # it may keep the earlier date
            old = self._cited[found.supersedes]
            dates = hlc_wall_ms(old.header.hlc), getattr(content_in(old), "created_at_ms", 0)
            found = replace(found, created_at_ms=0) if found.created_at_ms in dates else found
        cited = cited[:-1] if found.expires_at_ms else cited
        return replace(found, supersedes=None) == wanted and self._cites(cited, requested)

    def forget(self, item: Arguments, delta: Delta) -> bool:
        body = body_of(delta)
        return (
            isinstance(body, ForgetBody)
            and not (item.get("dry_run") or delta.header.parents)
            and body.reason == normalised(item.get("reason", ""))
            and self._are_versions(body.targets, delta, item)
        )

    # The graph.

    def link(self, item: Arguments, delta: Delta) -> bool:
        if (found := _fact_in(delta)) is None:
            return False
        wanted = checked_fact(
            _expanded(item["subject"], found.subject),
            item["relation"],
            _expanded(item["object"], found.object),
            _time(item.get("valid_from"), found.valid_from_ms),
            _time(item.get("valid_until"), found.valid_until_ms),
            item.get("observed_by") or self._agent,
        )
        is_cited = self._cites(delta.header.parents, item.get("parents", ()))
        return found == wanted and is_cited and self._is_in_place(delta)

    def dispute(self, item: Arguments, delta: Delta) -> bool:
        return self._stance(CONTRADICTS, item, delta)

    def confirm(self, item: Arguments, delta: Delta) -> bool:
        return self._stance(CONFIRMS, item, delta)

    def _stance(self, relation: str, item: Arguments, delta: Delta) -> bool:
        found = _fact_in(delta)
        if found is None or not found.object.startswith(item["id"].lower()):
            return False
        reason = item.get("because", "").strip() or found.object
        homes = () if item.get("namespace") else self._named(item["id"])
        return (
            found == checked_fact(reason, relation, found.object, observed_by=self._agent)
            and self._cites(delta.header.parents, item.get("parents", ()))
            and (
                self._is_in_place(delta)
                or any(each.header.namespace == delta.header.namespace for each in homes)
            )
        )

    def invalidate(self, item: Arguments, delta: Delta) -> bool:
        body, reason = body_of(delta), item.get("reason", "").strip()
        return (
            isinstance(body, InvalidateBody)
            and delta.header.parents == (body.target,)
            and any(
                (each.id, each.header.namespace) == (body.target, delta.header.namespace)
                for each in self._named(item["id"])
            )
            and body.valid_until_ms == (_time(item.get("valid_until"), body.valid_until_ms) or 0)
            and body.reason == (reason and checked_name(reason))
        )

    def register(self, item: Arguments, delta: Delta) -> bool:
        return self._names(delta, "define", item["name"], item.get("aliases", ()))

    def merge(self, item: Arguments, delta: Delta) -> bool:
        return self._names(delta, "merge", item["into"], [item["name"]])

    def split(self, item: Arguments, delta: Delta) -> bool:
        """Only the node knows the entity that the name leaves."""
        return self._names(delta, "split", getattr(body_of(delta), "name", "?"), [item["name"]])

    def _names(self, delta: Delta, action: str, name: str, aliases: Sequence[str]) -> bool:
        body = body_of(delta)
        return (
            isinstance(body, EntityBody)
            and body
            == EntityBody(body.salt, action, checked_name(name), tuple(map(checked_name, aliases)))
            and not delta.header.parents
            and self._is_in_place(delta)
        )


CHECKS: Final[dict[str, tuple[Callable[[RequestCheck, Arguments, Delta], bool], str]]] = {
    "remember": (RequestCheck.remember, ""),
    "remember_many": (RequestCheck.remember, "items"),
    "update": (RequestCheck.update, ""),
    "import_updates": (RequestCheck.update, "items"),
    "forget": (RequestCheck.forget, ""),
    "link": (RequestCheck.link, ""),
    "link_many": (RequestCheck.link, "links"),
    "dispute": (RequestCheck.dispute, ""),
    "confirm": (RequestCheck.confirm, ""),
    "kg_invalidate": (RequestCheck.invalidate, ""),
    "import_invalidations": (RequestCheck.invalidate, "items"),
    "entity_register": (RequestCheck.register, ""),
    "entity_register_many": (RequestCheck.register, "entities"),
    "entity_merge": (RequestCheck.merge, ""),
    "entity_split": (RequestCheck.split, ""),
}
"""For each operation that the client signs: its check, and the argument that lists its items."""


def _with_node_times(wanted: Content, found: Content, fields: Arguments) -> Content:
    """Takes the node's value for each time that depends on its clock, if it is close enough."""
    names = "valid_from_ms", "valid_until_ms", "created_at_ms"
    relative = [name for name in names if fields.get(name) == "now"]
    relative += ["expires_at_ms"] if fields.get("ttl_s") else []
    times = {name: getattr(found, name) for name in relative}
    close: dict[str, Any] = {
        name: at_ms
        for name, at_ms in times.items()
        if abs(at_ms - getattr(wanted, name)) <= CLOCK_SKEW_MS_MAX
    }
    return replace(wanted, **close)


def _time(requested: str | int | None, found_ms: int) -> int | None:
    at_ms = time_of(requested, "time")
    is_close = requested == "now" and abs(found_ms - (at_ms or 0)) <= CLOCK_SKEW_MS_MAX
    return found_ms if is_close else at_ms


def _fact_in(delta: Delta) -> Fact | None:
    body = body_of(delta)
    return fact_of(body) if isinstance(body, LinkBody | LinkBodyV2) else None


def _expanded(requested: str, found: str) -> str:
    """The node expands eight or more digits of a memory's id to the full id."""
    is_id = len(found) == 64 and not found.strip("0123456789abcdef")
    return found if is_id and len(requested) >= 8 and found.startswith(requested) else requested
