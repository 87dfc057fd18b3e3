"""Records what a call disclosed or was denied, before `Api.call` returns its result.

Every interface runs its operations through `Api.call`, so an operation needs no code to be audited
if its result names each delta that it quotes under `id` or `ids`. One that returns content in
another form, such as a bundle, reports it with `Call.disclose`. `tests/architecture/test_audit.py`
checks that every operation does one or the other.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any, Final

from hive.api.call import Call, Caller
from hive.api.operation import Operation
from hive.errors import HiveError, NotPermitted, Refused, ResourceError
from hive.memory.namespaces import is_namespace
from hive.memory.reads import Read
from hive.node import clocks
from hive.node.node import Node
from hive.protocol import refusals
from hive.protocol.commands import Declined
from hive.protocol.read_log import RecordReads
from hive.trust.capability import RECALL, covers_namespace
from hive.wire.ids import DeltaId, Inception

OPAQUE_KEYS: Final = frozenset(("metadata", "body", "content", "chain", "tags", "reach", "records"))
"""Parts of a result that are not searched for ids: users' own JSON, and reports."""
CONTENT_KEYS: Final = ("text", "title", "key", "subject", "reason", "metadata", "body")
UNATTRIBUTED_KEYS: Final = ("suggestions", "entities")
"""Parts of a result that quote names from the whole scope of the query, without ids."""
_ID: Final = re.compile("[0-9a-f]{64}")
_ID_PREFIX: Final = re.compile("(?:[0-9a-f]{2}){4,32}")
_NOT_WRITABLE: Final = (refusals.STORE_FULL, refusals.STORE_FAILED, refusals.OVER_QUOTA)


async def record_answer(
    call: Call, operation: Operation, arguments: Mapping[str, Any], result: Mapping[str, Any]
) -> None:
    """Records the audited reads and denials of a call. Raises `ResourceError` if it cannot."""
    node, is_read = call.node, operation.is_read
    found = {name: dict.fromkeys(ids) for name, ids in call.disclosed.items()}
    for namespace, id in _quoted(call, operation, result):
        found.setdefault(namespace, {})[id] = None
    of = node.access.policies.of
    found = {name: ids for name, ids in found.items() if of(name).audits_reads}
    if arguments.get("reach") == "federation":  # only a holder can keep a log, and has recorded it
        found = {name: ids for name, ids in found.items() if _is_stored(node, name)}
    denied = _denied_ids(call)
    prefix = _prefix_in(arguments)
    if is_read and _is_audited_here(node, prefix):
        if not (call.may_read(prefix) or call.namespaces(prefix, 1)):
            denied.setdefault(prefix, [])
        elif not found and not operation.is_feed:
            found[prefix] = {}
    if any(result.get(key) for key in UNATTRIBUTED_KEYS):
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
    command = RecordReads(tuple(reads), expects_more=call.shared.reading_count > 0)
    await _record(node, command, was_carried_out=bool(call.stored))


async def record_failure(
    node: Node,
    caller: Caller,
    call: Call | None,
    operation: Operation,
    arguments: Mapping[str, Any],
    error: HiveError,
) -> None:
    """Records the denials behind an error. `call` is None if the caller was refused first.

    The call is refused anyway. If the denial cannot be recorded, the caller still gets the original
    error, because another one would tell it that an id exists.
    """
    denied = _denied_ids(call) if call else {}
    is_read = operation.read_only or operation.needs & RECALL
    if is_read and isinstance(error, NotPermitted | Refused):
        if _is_audited_here(node, prefix := _prefix_in(arguments)):
            denied.setdefault(prefix, [])
        for namespace, id in _named_ids(node, arguments) if call is None else ():
            denied.setdefault(namespace, []).append(id)
    if not denied:
        return
    agent = caller.agent
    if agent is None and isinstance(name := arguments.get("agent"), str):
        agent = node.agents.find(name)
    reads = _denials(_entry(node, caller, agent, operation.name), denied)
    with suppress(ResourceError):  # `_record` has logged it
        await _record(node, RecordReads(tuple(reads)))


async def record_copy(call: Call, operation: str, namespaces: Sequence[str]) -> None:
    """Records a read of whole namespaces. Call it before writing them to a file, as in a backup."""
    of = call.node.access.policies.of
    if audited := [name for name in namespaces if of(name).audits_reads]:
        base = _entry(call.node, call.caller, call.caller.agent, operation)
        reads = tuple(replace(base, namespace=name, is_whole=True) for name in audited)
        await _record(call.node, RecordReads(reads))


def _quoted(call: Call, operation: Operation, result: object) -> Iterator[tuple[str, bytes]]:
    """The namespace and id of each delta that a result discloses.

    For an operation that is not a read, such as a forget, an id counts only with its content.
    """
    node, is_read = call.node, operation.is_read
    waiting: list[Any] = [result]
    while waiting:
        item = waiting.pop()
        if not isinstance(item, dict):
            waiting += [each for each in reversed(item) if isinstance(each, dict | list | tuple)]
            continue
        waiting += [
            value
            for key, value in item.items()
            if value and isinstance(value, (dict, list, tuple)) and key not in OPAQUE_KEYS
        ]
        if not (is_read or any(map(item.get, CONTENT_KEYS))):
            continue
        id, namespace = item.get("id"), item.get("namespace")
        if is_read and isinstance(id, str) and isinstance(namespace, str):
            yield namespace, bytes.fromhex(id)
            continue
        for each in (id, *(item.get("ids", ()) if "aliases" in item else ())):
            if isinstance(each, str) and _ID.fullmatch(each):
                header = node.history.header_of(DeltaId(bytes.fromhex(each)))
                if header is not None:
                    yield header.namespace, bytes.fromhex(each)


def _prefix_in(arguments: Mapping[str, Any]) -> str:
    prefix = arguments.get("prefix") or arguments.get("namespace")
    return prefix if isinstance(prefix, str) and is_namespace(prefix) else ""


def _named_ids(node: Node, arguments: Mapping[str, Any]) -> Iterator[tuple[str, bytes]]:
    """The stored, audited deltas that the arguments of a rejected call name."""
    ids = arguments.get("ids")
    for each in (arguments.get("id"), *(ids[:256] if isinstance(ids, list) else ())):
        if isinstance(each, str) and _ID_PREFIX.fullmatch(each):
            for id in node.store.ids_with_prefix(bytes.fromhex(each), 1):
                header = node.history.header_of(id)
                if header and _is_audited_here(node, header.namespace):
                    yield header.namespace, id


def _is_audited_here(node: Node, namespace: str) -> bool:
    is_audited = bool(namespace) and node.access.policies.of(namespace).audits_reads
    if is_audited and node.settings.is_outside_strict_interest(namespace):
        is_audited = bool(node.store.namespaces(namespace, "", 1))  # a log would subscribe to it
    return is_audited and node.access.may_hold(node.own.peer, namespace)


def _is_stored(node: Node, namespace: str) -> bool:
    return _is_audited_here(node, namespace) and bool(node.store.heads(namespace, 1))


def _audited_in_scope(call: Call, prefix: str) -> Iterator[str]:
    for audited in call.node.access.policies.audited:
        name = prefix if covers_namespace(audited, prefix) else audited
        if covers_namespace(prefix, name) and (readable := call.namespaces(name, 1)):
            yield name if _is_audited_here(call.node, name) else readable[0]


def _denied_ids(call: Call) -> dict[str, list[bytes]]:
    return {name: ids for name, ids in call.denied.items() if _is_audited_here(call.node, name)}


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
    if node.departure.is_erased:
        return  # a former member can sign no log, and must be able to export its own data
    if node.store.is_read_only:
        cause, remedy = "this home is read-only", "make it writable, or ask another node"
    elif isinstance(answer := await node.driver.ask(command), Declined):
        reason, detail = answer.refusal.reason, answer.refusal.detail
        cause = f"{reason.cause} ({reason.code}{': ' * bool(detail)}{detail})"
        remedy = reason.remedy if reason in _NOT_WRITABLE else "see `hive doctor`"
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
