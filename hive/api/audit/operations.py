"""Operator operations that query and export the read logs.

An owner's operator sees every node's log. The operator of another holder sees only the logs that
its own organisation's nodes wrote.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Sequence
from itertools import islice
from typing import Annotated, Final, Literal, TypedDict

import trio

from hive.api.audit.entries import Found, Position, cut_off_records, newest_first
from hive.api.calls.arguments import Cursor, HistoryFilters, Id, Prefix, Time
from hive.api.calls.call import Call
from hive.api.calls.filters import parse_filter
from hive.api.calls.operation import Cost, operation
from hive.api.calls.pacing import to_base64
from hive.api.calls.results import Warned
from hive.api.calls.schema import Range
from hive.errors import ConfigError, StateError
from hive.memory.deltas.audit import Read, is_read_log
from hive.memory.deltas.delta import Delta, Header
from hive.memory.deltas.log import Head
from hive.memory.proofs.audit import Manifest, Span, write_read_log
from hive.memory.proofs.bundle import (
    DELTA_COUNT_MAX,
    PART_BYTES_MAX,
    cited_records,
    needed_records,
    write_bundle,
)
from hive.memory.reissue import first_signed_ms, origins_of
from hive.node.concurrency.pacing import paced_map
from hive.node.home import NODE
from hive.node.presentation.erased_scopes import shown_name
from hive.node.trust import signing
from hive.policy.table import overlaps
from hive.protocol.ports import StoreReader
from hive.trust.capability import covers_namespace
from hive.wire.clock import HLC_AHEAD_MS_MAX
from hive.wire.ids import RecordId

EXPORT_PAGE_COUNT: Final = 128
Count = Annotated[int, Range(1, 10_000), "The most entries to return."]


class ReadEntry(TypedDict):
    """One answer or denial in one namespace."""

    at_ms: int
    outcome: Literal["read", "denied"]
    operation: Annotated[str, "An operation, or `reach:KIND` for another node's question."]
    namespace: str
    ids: Annotated[list[str], "The deltas that were returned, or asked for and denied."]
    whole: Annotated[bool, "The whole namespace was copied, so the ids are not listed."]
    operator: Annotated[bool, "The node's operator made the call, for `agent` if that is set."]
    agent: str
    agent_name: str
    task: str
    org: str
    org_name: str
    node: Annotated[str, "The node that the reader used."]
    node_name: str
    recorded_by: Annotated[str, "ORG/NODE of the node that answered and signed the record."]
    record: Annotated[str, "The id of the signed delta that holds this entry."]
    cut_off: Annotated[bool, "A revocation or a fork has taken the record out of its log."]


class ReadEntries(Warned):
    """Entries, newest first. `cursor` is empty on the last page."""

    reads: list[ReadEntry]
    cursor: str


class ExportedReadLog(TypedDict):
    """One file of an export."""

    file: Annotated[str, "The file in base64."]
    record_count: int
    next: Annotated[str, "The `place` of the next file; empty after the last."]
    residency: dict[str, list[str]]


@operation(read_only=True, cost=Cost.STORE)
async def audit_log(
    call: Call,
    prefix: Prefix = "",
    reader: Annotated[
        str | None, "Only this agent: NAME, ORG/NAME, a hex id or `operator`."
    ] = None,
    org: Annotated[str | None, "Only readers of this organisation."] = None,
    outcome: Literal["read", "denied"] | None = None,
    since: Time | None = None,
    until: Time | None = None,
    count: Count = 100,
    cursor: Cursor = "",
) -> ReadEntries:
    """List the recorded reads and denials at or below a namespace, newest first."""
    times: HistoryFilters = {"since": since, "until": until}
    period = parse_filter(call, times)
    since_ms, until_ms = period.since_ms or 0, period.until_ms

    def is_wanted(read: Read) -> bool:
        return (
            covers_namespace(prefix, read.namespace)
            and (not reader or reader in _names_of(read))
            and (not org or org in (read.org_name, read.org.hex()))
            and outcome in (None, _outcome(read))
            and since_ms <= read.at_ms
            and (until_ms is None or read.at_ms < until_ms)
        )

    policies = call.node.access.policies
    above = [
        each for each in policies.prefixes if each != prefix and covers_namespace(each, prefix)
    ]
    if not any(overlaps(each, prefix) for each in policies.audited):
        call.warnings.append(_not_audited(prefix or "any namespace"))
    _warn_if_partial(call, prefix)
    names = [*call.namespaces(prefix), *above]
    page = await _page(call, names, is_wanted, since_ms, count, cursor)
    if (reader or org) and not (page["reads"] or cursor):
        call.warnings.append("nothing matches: check the names with `hive audit access NAMESPACE`")
    return page


@operation(read_only=True, cost=Cost.ANSWER)
async def audit_reads(call: Call, id: Id, count: Count = 100, cursor: Cursor = "") -> ReadEntries:
    """List who read or was denied any version of a memory, also if it has been forgotten."""
    node, held = call.node, call.find(id)
    header = held.delta.header
    life = await node.lives.of(held.delta.id, whole=True)
    versions = {held.delta.id, *(each.id for each in life.versions)}
    headers = list(filter(None, map(node.history.header_of, versions)))
    ids = {*versions, *(origin.id for each in headers for origin in origins_of(each))}
    written_ms = min(map(first_signed_ms, (header, *headers))) - HLC_AHEAD_MS_MAX

    def is_wanted(read: Read) -> bool:
        is_copy = read.is_whole and read.namespace == header.namespace
        return is_copy or not ids.isdisjoint(read.ids)

    if not node.access.policies.of(header.namespace).audits_reads:
        call.warnings.append(_not_audited(header.namespace))
    _warn_if_partial(call, header.namespace)
    return await _page(call, [header.namespace], is_wanted, written_ms, count, cursor)


@operation(read_only=True, cost=Cost.STORE)
async def audit_export(
    call: Call,
    prefix: Prefix = "",
    place: Annotated[str, "The `next` of the previous file of a long export."] = "",
) -> ExportedReadLog:
    """Export the signed read logs at or below a namespace, for `hive verify`."""
    node, (part, chain, first) = call.node, _parse_place(place)
    heads = sorted(await _heads(call, call.namespaces(prefix)), key=lambda head: head.chain)
    if not heads:
        raise StateError(
            f"this node has no read log for {prefix or 'any namespace'}",
            hint="set `audit_reads = true` in its policy, and run this on a node of an owner",
        )
    spans, deltas, rest = await trio.to_thread.run_sync(_part, node.store, heads, chain, first)
    cited = await trio.to_thread.run_sync(cited_records, deltas)
    records = needed_records(node.trust, (*cited, node.own.record), node.store.record)
    bundle = await trio.to_thread.run_sync(write_bundle, records, deltas)
    manifest = Manifest(
        node_record=node.own.record,
        at_ms=call.now_ms,
        prefix=prefix,
        part=part,
        is_last=not rest,
        spans=tuple(spans),
        bundle_sha256=hashlib.sha256(bundle).digest(),
    )
    subject = Manifest.id_of(manifest.to_body())
    signature = await signing.run(node.signers.named(NODE).sign, Manifest.LABEL, subject)
    regions = {each.namespace: node.access.rules.regions(each.namespace) for each in spans}
    return {
        "file": await to_base64(write_read_log(manifest, signature, bundle)),
        "record_count": len(deltas),
        "next": rest and f"{part + 1}:{rest}",
        "residency": {name: list(each) for name, each in regions.items() if each},
    }


def _part(
    store: StoreReader, heads: Sequence[Head], chain: bytes, first: int
) -> tuple[list[Span], list[Delta], str]:
    """What fits in one file from a position on, and the position of the rest."""
    spans: list[Span] = []
    deltas: list[Delta] = []
    size = 0
    for head in (each for each in heads if each.chain >= chain):
        start = at = first if head.chain == chain else 1
        while at <= head.sequence:
            count = min(EXPORT_PAGE_COUNT, head.sequence + 1 - at)
            page = [held.delta for held in store.chain_slice(head.chain, at, count)]
            size += sum(len(each.to_bytes()) for each in page)
            if len(deltas) + count > DELTA_COUNT_MAX or size > PART_BYTES_MAX:
                break
            deltas += page
            at += count
        if at > start:
            spans.append(Span(head.namespace, head.chain, start, at - 1))
        if at <= head.sequence:
            return spans, deltas, f"{head.chain.hex()}:{at}"
    return spans, deltas, ""


def _parse_place(place: str) -> tuple[int, bytes, int]:
    part, chain, first = _parse_position(place) if place else (1, b"", 1)
    return max(1, part), chain, max(1, first)


def _parse_position(text: str) -> Position:
    try:
        first, middle, last = text.split(":")
        found = int(first), bytes.fromhex(middle), int(last)
    except ValueError:
        found = -1, b"", -1
    if not (0 <= found[0] < 2**63 and 0 <= found[2] < 2**63):
        raise ConfigError("the cursor is not valid", hint="pass the one of the previous result")
    return found


def _not_audited(where: str) -> str:
    return f"reads are not being recorded in {where}: set `audit_reads = true` in a policy"


def _warn_if_partial(call: Call, prefix: str) -> None:
    """Warns if this node lacks or hides entries, so that an empty list does not mislead."""
    node, stored = call.node, call.node.store.namespaces
    for audited in filter(lambda each: overlaps(each, prefix), node.access.policies.audited):
        name = prefix if covers_namespace(audited, prefix) else audited
        if not (prefix or node.own.org in node.access.holders.of(name)):
            continue
        is_replicated = any(covers_namespace(wanted, name) for wanted in node.network.interest)
        is_stored = is_replicated or bool(stored(name, "", 1))
        if not (node.access.may_hold(node.own.peer, name) and is_stored):
            call.warnings.append(f"this node has no read log of {name}: ask a node that stores it")
        elif node.own.org not in node.access.holders.owners(name):
            call.warnings.append(f"only the owners of {name} see what other organisations recorded")


def _may_see(call: Call, header: Header) -> bool:
    node = call.node
    is_owner = node.own.org in node.access.holders.owners(header.namespace)
    return is_owner or node.trust.org_of(RecordId(header.leaf)) == node.own.org


async def _heads(call: Call, namespaces: Sequence[str]) -> list[Head]:
    """The read logs of these namespaces that the operator may see."""
    node = call.node

    def is_visible(head: Head) -> bool:
        if node.own.org in node.access.holders.owners(head.namespace):
            return True
        header = node.history.header_of(head.delta)
        return header is not None and _may_see(call, header)

    def of(namespace: str) -> list[Head]:
        return [
            each for each in node.store.heads(namespace) if is_read_log(each) and is_visible(each)
        ]

    governed = [name for name in namespaces if node.access.policies.of(name)]
    return [head for some in await paced_map(of, governed) for head in some]


async def _page(
    call: Call,
    namespaces: Sequence[str],
    is_wanted: Callable[[Read], bool],
    since_ms: int,
    count: int,
    cursor: str,
) -> ReadEntries:
    store, before = call.node.store, _parse_position(cursor) if cursor else None
    heads, names = await _heads(call, namespaces), set(namespaces)
    cut_off = await trio.to_thread.run_sync(cut_off_records, store)
    cut_off = [x for x in cut_off if x.header.namespace in names and _may_see(call, x.header)]

    def search() -> list[Found]:
        entries = newest_first(store, heads, cut_off, before, since_ms)
        return list(islice((each for each in entries if is_wanted(each.read)), count + 1))

    found = await trio.to_thread.run_sync(search)
    following = ""
    if len(found) > count:
        stamp, id, index = found[count - 1].position
        following = f"{stamp}:{id.hex()}:{index}"
    return {"reads": await paced_map(lambda x: _view(call, x), found[:count]), "cursor": following}


def _names_of(read: Read) -> tuple[str, ...]:
    agent = (read.agent_name, f"{read.org_name}/{read.agent_name}", read.agent.hex())
    return (*agent, "operator") if read.is_operator else agent


def _outcome(read: Read) -> Literal["read", "denied"]:
    return "denied" if read.is_denied else "read"


def _view(call: Call, found: Found) -> ReadEntry:
    read, header = found.read, found.delta.header
    writer = call.node.trust.chain_of(RecordId(header.leaf))
    return {
        "at_ms": read.at_ms,
        "outcome": _outcome(read),
        "operation": read.operation,
        "namespace": shown_name(call.node.store, read.namespace),
        "ids": [id.hex() for id in read.ids],
        "whole": read.is_whole,
        "operator": read.is_operator,
        "agent": read.agent.hex(),
        "agent_name": read.agent_name,
        "task": read.task,
        "org": read.org.hex(),
        "org_name": read.org_name,
        "node": read.node.hex(),
        "node_name": read.node_name,
        "recorded_by": f"{writer.org_name}/{writer.name}" if writer else header.writer.hex(),
        "record": found.delta.id.hex(),
        "cut_off": found.is_cut_off,
    }
