"""Records what a call disclosed or was denied, before `Api.call` returns its result.

Every interface runs its operations through `Api.call`, so an operation needs no code to be audited.
The log gets the source of each stored text in a result (`hive.memory.stored_text`), and each `id`
that a read lists. An operation that returns content in another form, such as a bundle, reports it
with `Call.disclose`.

An error can quote stored content too, so a failed call records what its handler had looked up.

What the less obvious routes record:

- A link that is shown with an entity's canonical name: also the statements that define the name, in
  their own namespace.
- An error after a lookup, such as a `Conflict` or an alias that is taken: the namespace, and the
  ids that the call named.
- A write that changes nothing, because another agent wrote the same: that id.
- The preview of a forget, or the content of a pending write: the ids; for a pending write, only the
  namespace.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any, Final

from hive.api.calls.call import Call, Caller
from hive.api.calls.operation import Operation
from hive.api.durability import acknowledged_ids
from hive.api.graph.arguments import scope_of
from hive.errors import HiveError, LocalError, Refused, ResourceError
from hive.graph.query.view import View
from hive.graph.storage.index import GraphIndex
from hive.memory.deltas.audit import Read
from hive.memory.namespaces import is_namespace
from hive.memory.stored_text import INDEX, Stored, TextSource, parts_of, sources_in
from hive.node import clocks
from hive.node.memories.admission import is_denial
from hive.node.namespace_aliases import real_namespace
from hive.node.node import Node
from hive.node.presentation.erased_scopes import ERASED
from hive.node.runtime.followers.graph_indexer import need_of
from hive.protocol.audit import RecordReads
from hive.protocol.commands import Declined
from hive.trust.capability import RECALL, covers_namespace
from hive.wire.ids import DeltaId, Inception

_ID: Final = re.compile("[0-9a-f]{64}")
_ID_PREFIX: Final = re.compile("[0-9A-Fa-f]{6,64}")


async def record_answer(
    call: Call, operation: Operation, arguments: Mapping[str, Any], result: Mapping[str, Any]
) -> None:
    """Records the audited reads and denials of a call. Raises `ResourceError` if it cannot."""
    node, is_read = call.node, operation.is_read
    found = {name: dict.fromkeys(ids) for name, ids in call.disclosed.items()}
    objects = [part for part in parts_of(result) if not isinstance(part, Stored)]
    sources = sources_in(result)
    quoted = list(_listed(call, objects)) if is_read else []
    # A pending write has no header yet, and a name from an index has no single delta.
    unlisted = set(sources).difference(TextSource(id, namespace) for namespace, id in quoted)
    quoted += [(x.namespace, x.id) for x in sources if x in unlisted and _has_header(node, x.id)]
    quoted += _unchanged(call, operation, result)
    # A recall resolves the names of its links in every readable namespace.
    quoted += await _namings(call, "" if "hits" in result else call.scope.name, objects)
    for namespace, id in quoted:
        found.setdefault(namespace, {})[id] = None
    of = node.access.policies.of
    found = {name: ids for name, ids in found.items() if of(name).audits_reads}
    if arguments.get("reach") == "federation":  # only a holder can keep a log, and has recorded it
        found = {name: ids for name, ids in found.items() if _is_stored(node, name)}
    denied, prefix = _denied(call, operation), _prefix_in(arguments)
    if _looks_up(operation) and _is_audited_here(node, prefix):
        if _is_unreadable(call, prefix):
            denied.setdefault(prefix, [])
        elif is_read and not found and not operation.is_feed:
            found[prefix] = {}
    if call.summarises_scope or INDEX in sources:
        for name in _audited_in_scope(call, prefix):
            found.setdefault(name, {})
    if not (found or denied):
        return
    base = _entry(node, call.caller, call.agent if call.acts_as_agent else None, operation.name)
    reads = [
        replace(base, namespace=name, ids=tuple(ids), is_whole=name in call.copied)
        for name, ids in found.items()
    ]
    reads += _denials(base, denied)
    expects_more = call.shared.reading_count > 0 or node.calls.queued_count > 0
    command = RecordReads(tuple(reads), expects_more=expects_more)
    await _record(node, command, was_carried_out=bool(call.stored))


async def record_failure(
    node: Node,
    caller: Caller,
    call: Call | None,
    operation: Operation,
    arguments: Mapping[str, Any],
    error: HiveError,
) -> None:
    """Records the reads and denials behind an error. `call` is None if the caller was refused.

    Raises `ResourceError` if a read cannot be recorded. If a denial cannot, the caller still gets
    the original error, because another one would tell it that an id exists.
    """
    denied = _denied(call, operation) if call else {}
    found = _consulted(call, operation) if call and isinstance(error, LocalError) else {}
    named = call.scope.name if call else ""
    if not is_namespace(named) and (named := _prefix_in(arguments)):
        named = real_namespace(node, named)
    is_read = operation.read_only or operation.needs & RECALL
    is_refused = is_denial(error) or (is_read and isinstance(error, Refused))
    if is_refused and (is_read or operation.needs) and not (call and call.denied):
        for namespace, id in _named_ids(node, arguments):
            denied.setdefault(namespace, []).append(id)
        if not (named or {"id", "ids"} & arguments.keys()) and operation.place == "namespace":
            named = caller.task.prefix if caller.task else node.settings.namespace
        if _is_audited_here(node, named):
            denied.setdefault(named, [])
    elif call and _looks_up(operation) and _is_audited_here(node, named):
        with suppress(Refused):  # the agent's record has ended during the call
            denied |= {named: []} if named not in denied and _is_unreadable(call, named) else {}
    if not (found or denied):
        return
    agent = caller.agent
    if agent is None and isinstance(name := arguments.get("agent"), str):
        agent = node.agents.find(name)
    base = _entry(node, caller, agent, operation.name)
    reads = [replace(base, namespace=name, ids=tuple(ids)) for name, ids in found.items()]
    command = RecordReads((*reads, *_denials(base, denied)))
    try:
        await _record(node, command, was_carried_out=bool(call and call.stored))
    except ResourceError:  # `_record` has logged it
        if reads:
            raise


def _consulted(call: Call, operation: Operation) -> dict[str, dict[bytes, None]]:
    """The audited namespaces and ids that a handler read before it failed."""
    if not operation.needs:
        return {}
    found = {name: dict[bytes, None]() for name, may in call.checked_destinations.items() if may}
    for namespace, id in call.found:
        found.setdefault(namespace, {})[id] = None
    return {name: ids for name, ids in found.items() if _is_audited_here(call.node, name)}


async def record_copy(call: Call, operation: str, namespaces: Sequence[str]) -> None:
    """Records a read of whole namespaces. Call it before writing them to a file, as in a backup."""
    node, of = call.node, call.node.access.policies.of
    audited = [name for name in namespaces if of(name).audits_reads]
    if audited := [x for x in audited if node.store.heads(x, 1) or _is_audited_here(node, x)]:
        base = _entry(call.node, call.caller, call.caller.agent, operation)
        reads = tuple(replace(base, namespace=name, is_whole=True) for name in audited)
        await _record(call.node, RecordReads(reads))


async def _namings(
    call: Call, prefix: str, objects: Sequence[Mapping[str, Any]]
) -> list[tuple[str, bytes]]:
    """The audited entity statements behind the canonical names that a result's links show.

    Such a statement can be in another namespace than the link.
    """
    names = {
        (each["org"], name)
        for each in objects
        if "subject_entity" in each
        for end in ("subject", "object")
        if each[end] != each[f"{end}_entity"]
        for name in (each[end], each[f"{end}_entity"])
    }
    readable = (
        [x for name in _audited_prefixes(call, prefix) for x in call.namespaces(name)]
        if names
        else []
    )
    if not readable:
        return []
    scope = scope_of(call, readable)

    def read(index: GraphIndex) -> list[tuple[str, bytes]]:
        view = View(index, scope, sys.maxsize)  # the query read the same rows within its budget
        return [
            (each.origin.namespace, each.id)
            for org, name in sorted(names)
            for each in view.namings(name)
            if each.origin.org == org
        ]

    # The query has already waited for the rows that it used.
    return await call.node.graph.read_always(
        read, need=need_of(scope)._replace(accepts=lambda lane: False)
    )


def _unchanged(
    call: Call, operation: Operation, result: Mapping[str, Any]
) -> Iterator[tuple[str, bytes]]:
    """Other agents' deltas that a write found equal to its own, which confirms their content."""
    ids = set(acknowledged_ids(result)).difference(call.stored) if operation.is_write else ()
    for id in sorted(ids):
        header = call.node.history.header_of(id)
        if header and header.author != call.agent:
            yield header.namespace, id


def _listed(call: Call, objects: Sequence[Mapping[str, Any]]) -> Iterator[tuple[str, bytes]]:
    """The namespace and id of each delta that a read lists, with or without its text."""
    for item in objects:
        id, namespace = item.get("id"), item.get("namespace")
        if not (isinstance(id, str) and _ID.fullmatch(id)):
            continue
        if isinstance(namespace, str) and not namespace.endswith(f"/{ERASED}"):
            yield namespace, bytes.fromhex(id)
        elif header := call.node.history.header_of(DeltaId(bytes.fromhex(id))):
            yield header.namespace, bytes.fromhex(id)


def _has_header(node: Node, id: bytes) -> bool:
    return bool(id) and node.history.header_of(DeltaId(id)) is not None


def _prefix_in(arguments: Mapping[str, Any]) -> str:
    prefix = arguments.get("prefix") or arguments.get("namespace")
    return prefix if isinstance(prefix, str) and is_namespace(prefix) else ""


def _named_ids(node: Node, arguments: Mapping[str, Any]) -> Iterator[tuple[str, bytes]]:
    """The stored, audited deltas that the arguments of a rejected call name."""
    ids = arguments.get("ids")
    for each in (arguments.get("id"), *(ids[:256] if isinstance(ids, list) else ())):
        if isinstance(each, str) and _ID_PREFIX.fullmatch(each):
            for id in node.store.ids_with_prefix(bytes.fromhex(each[: len(each) // 2 * 2]), 16):
                header = node.history.header_of(id) if id.hex().startswith(each.lower()) else None
                if header and _is_audited_here(node, header.namespace):
                    yield header.namespace, id


def _is_audited_here(node: Node, namespace: str) -> bool:
    is_audited = bool(namespace) and node.access.policies.of(namespace).audits_reads
    if is_audited and node.settings.is_outside_strict_interest(namespace):
        is_audited = bool(node.store.namespaces(namespace, "", 1))  # a log would subscribe to it
    return is_audited and node.access.may_hold(node.own.peer, namespace)


def _is_stored(node: Node, namespace: str) -> bool:
    return _is_audited_here(node, namespace) and bool(node.store.heads(namespace, 1))


def _audited_prefixes(call: Call, prefix: str) -> Iterator[str]:
    for audited in call.node.access.policies.audited:
        name = prefix if covers_namespace(audited, prefix) else audited
        if covers_namespace(prefix, name):
            yield name


def _audited_in_scope(call: Call, prefix: str) -> Iterator[str]:
    for name in _audited_prefixes(call, prefix):
        if readable := call.namespaces(name, 1):
            yield name if _is_audited_here(call.node, name) else readable[0]


def _looks_up(operation: Operation) -> bool:
    """Whether it searches the namespace that it names, as reads and forgets do."""
    return operation.is_read or (operation.is_write and operation.destructive)


def _is_unreadable(call: Call, prefix: str) -> bool:
    return not (call.may_read(prefix) or call.namespaces(prefix, 1))


def _denied(call: Call, operation: Operation) -> dict[str, list[bytes]]:
    """The audited ids that the caller named in vain, and the namespaces of such keys."""
    checked = call.checked_destinations if operation.needs and not call.stored else {}
    denied = {name: list[bytes]() for name, may in checked.items() if not may} | call.denied
    return {name: ids for name, ids in denied.items() if _is_audited_here(call.node, name)}


def _denials(base: Read, denied: Mapping[str, Sequence[bytes]]) -> list[Read]:
    return [
        replace(base, namespace=name, ids=tuple(dict.fromkeys(ids)), is_denied=True)
        for name, ids in denied.items()
    ]


def _entry(node: Node, caller: Caller, agent: Inception | None, operation: str) -> Read:
    """An entry without its namespace and ids."""
    own, record = node.trust.chain_of(node.own.record), agent and node.agents.record_of(agent)
    chain = node.trust.chain_of(record) if record else None
    return Read(
        at_ms=clocks.read().wall_us // 1_000,
        operation=operation,
        namespace="",
        org=node.own.org,
        org_name=own.org_name if own else "",
        node=node.own.inception,
        node_name=node.own.name,
        agent=agent or b"",
        agent_name=chain.name if chain else "",
        task=caller.task.name if caller.task else "",
        is_operator=caller.is_operator,
    )


async def _record(node: Node, command: RecordReads, *, was_carried_out: bool = False) -> None:
    if node.identity.departure.is_erased:
        # A former member can sign no log in a shared namespace, but may read its own data there.
        private = tuple(read for read in command.reads if node.access.is_private(read.namespace))
        if not private or node.records.live_chain(node.own.record) is None:
            return
        command = replace(command, reads=private)
    if node.store.is_read_only:
        cause, remedy = "this home is read-only", "make it writable, or ask another node"
    elif isinstance(answer := await node.driver.ask(command), Declined):
        reason, detail = answer.refusal.reason, answer.refusal.detail
        cause = f"{reason.cause} ({reason.code}{': ' * bool(detail)}{detail})"
        remedy = reason.remedy
    else:
        return
    name = command.reads[0].namespace
    node.metrics.counts["reads_not_recorded"] += 1
    node.log.write("error", "read_not_recorded", namespace=name, reason=cause)
    outcome = "the change was made, but its result is withheld" if was_carried_out else "refused"
    raise ResourceError(
        f"{outcome}: reads of {name} are audited, and this one cannot be recorded: {cause}",
        hint=remedy,
    )
