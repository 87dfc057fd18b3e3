"""What users see of deltas, peers and records: plain values, ids in hex, times in milliseconds."""

from __future__ import annotations

import hashlib
import json
from bisect import bisect_left
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Any, Final, Protocol

from hive.errors import MalformedFrame, NotFound
from hive.memory.bodies import (
    Body,
    Content,
    content_of,
    fields_of,
    parse_body_untrusted,
)
from hive.memory.delta import ACTION_OF, Delta, Header, Kind, commitment_of
from hive.memory.expiry import expires_at_ms, has_expired
from hive.memory.fork import ForkProof
from hive.memory.log import Head, Held, State
from hive.memory.metadata import parse_metadata
from hive.memory.receipt import parse_receipt_untrusted
from hive.memory.reissue import cited_parents
from hive.memory.tasks import task_of
from hive.node import clocks
from hive.node.labels import NodeLabels
from hive.protocol.core import Core
from hive.protocol.membership.place import Place
from hive.protocol.ports import StoreReader, binding_forgets, is_dropped
from hive.trust.capability import covers_namespace
from hive.trust.chain import Chain
from hive.trust.envelope import Signed
from hive.trust.issuing import names_of
from hive.trust.records import AgentRecord, NodeRecord, RootRecord
from hive.trust.state import TrustState
from hive.wire.ids import DeltaId, Digest, Inception, RecordId
from hive.wire.schema import Record

View = dict[str, Any]

PAGE_COUNT: Final = 1_024
"""Deltas of a log that are read at once."""
TAIL_COUNT: Final = 16
"""The same where only its newest may be wanted."""
LINE_TEXT_MAX: Final = 200
"""Characters of a text in a line of a log."""


def body_of(delta: Delta) -> Body | None:
    """The decoded body; None where it is missing, forgotten, damaged or means nothing."""
    if not delta.body or is_damaged(delta):
        return None
    try:
        return parse_body_untrusted(delta.header.kind, delta.body)
    except MalformedFrame:
        return None


def is_damaged(delta: Delta) -> bool:
    """Whether the disk gave another body than was written: not its author's word any more."""
    fits = not delta.body or commitment_of(delta.body) == delta.header.commitment
    return not (fits and delta.is_its_own)


def text_of(delta: Delta) -> str:
    """The text of a memory; "" for what has none."""
    content = content_in(delta)
    return content.text if content else ""


def content_in(delta: Delta) -> Content | None:
    """The content of a memory or supersede delta whose body is present and intact."""
    return content_of(body_of(delta))


def content_digests(reader: StoreReader, author: Inception, namespace: str) -> list[str]:
    """The `content_digest` of every memory of an agent in a namespace."""
    heads = [head for head in reader.heads_of(author) if head.namespace == namespace]
    found = (content_in(each.delta) for head in heads for each in log_of(reader, head))
    return [content_digest(each.text, each.tags) for each in found if each]


def content_digest(text: str, tags: Sequence[str]) -> str:
    """The SHA-256, in hex, of a text and its tags; that of the text alone where it has none."""
    content = "\0" + json.dumps((text, *tags)) if tags else text
    return hashlib.sha256(content.encode("utf-8")).hexdigest()


def log_of(reader: StoreReader, head: Head) -> Iterator[Held]:
    """All that is held of a log, page by page."""
    for first in range(1, head.sequence + 1, PAGE_COUNT):
        yield from reader.chain_slice(head.chain, first, PAGE_COUNT)


def absent_count(reader: StoreReader, ids: Iterable[DeltaId]) -> int:
    """How many of these are not held, not even as a void."""
    return sum(not reader.has(id) for id in ids)


def authors(trust: TrustState, name: str) -> frozenset[Inception]:
    """Every agent of this name, of whatever organisation, or the one whose inception it is in hex.

    Raises `NotFound` where nobody is.
    """
    agents = (signed.record for signed in trust.named(name, clocks.read().wall_us // 1_000))
    found = {each.inception for each in agents if isinstance(each, AgentRecord)}
    if not found:
        raise NotFound(
            f"no agent {name!r} is known to this node",
            hint="run `hive log` without this filter to see the authors",
        )
    return frozenset(map(Inception, found))


def newest(
    reader: StoreReader,
    namespace: str | None,
    wanted: frozenset[Inception] | None,
    count: int,
    before: Held | None = None,
) -> list[Held]:
    """The newest deltas of all logs, or the newest before one; newest first. Reads few others."""
    names = [n for n in reader.namespaces() if namespace is None or covers_namespace(namespace, n)]
    return newest_in(reader, names, wanted, count, before)


def newest_in(
    reader: StoreReader,
    names: Sequence[str],
    wanted: frozenset[Inception] | None,
    count: int,
    before: Held | None,
) -> list[Held]:
    """Like `newest`, in exactly these namespaces."""
    if wanted is None:
        heads = [head for name in names for head in reader.heads(name)]
    else:
        heads = [h for author in wanted for h in reader.heads_of(author) if h.namespace in names]
    found: list[Held] = []
    for head in sorted(heads, key=lambda head: head.hlc, reverse=True):
        oldest = found[-1].delta.header.hlc if len(found) == count else 0
        if head.hlc < oldest:
            break
        last = head.sequence if before is None else _last_before(reader, head, before)
        found += _end_of(reader, head.chain, last, count, oldest)
        found.sort(key=_moment, reverse=True)
        del found[count:]
    return found


def _moment(held: Held) -> tuple[int, DeltaId]:
    """Where it stands among all."""
    return held.delta.header.hlc, held.delta.id


def _last_before(reader: StoreReader, head: Head, before: Held) -> int:
    """The last position of a log that is older; stamps rise along it."""

    def is_older(sequence: int) -> bool:
        page = reader.chain_slice(head.chain, sequence, TAIL_COUNT)  # a disk may have changed some
        return not page or _moment(page[0]) < _moment(before)

    positions = range(1, head.sequence + 1)
    return bisect_left(positions, True, key=lambda sequence: not is_older(sequence))


def _end_of(reader: StoreReader, chain: Digest, last: int, count: int, oldest: int) -> list[Held]:
    """The end of a log up to a position, as far as it may count."""
    found: list[Held] = []
    while last > 0 and len(found) < count:
        first = max(1, last - TAIL_COUNT + 1)
        page = reader.chain_slice(chain, first, last - first + 1)
        found += page
        last = first - 1
        if not page or page[0].delta.header.hlc < oldest:
            break
    return found


class Expiries(Protocol):
    """The peer's `Expiry`, or the facade `Retention`."""

    def has_ended(self, header: Header) -> bool: ...


def has_ended(expiry: Expiries, header: Header) -> bool:
    """Whether reads leave a delta out. An expiry hides it even while its removal has to wait."""
    return expiry.has_ended(header) or has_expired(header, clocks.read().wall_us // 1_000)


def as_of_now(expiry: Expiries, held: Held) -> Held:
    """A delta whose life is over has no body, also where the sweep is still to come."""
    is_over = held.delta.body and has_ended(expiry, held.delta.header)
    return replace(held, delta=replace(held.delta, body=b"")) if is_over else held


def admitted_at_ms(delta: Delta) -> int:
    """When the admitting node says that it admitted the delta."""
    return parse_receipt_untrusted(delta.receipt).receipt.admitted_at_ms if delta.receipt else 0


def provenance(core: Core, delta: Delta) -> View:
    """Who said it, through which node, and the verified chain up to the root."""
    leaf = core.trust.chain_of(RecordId(delta.header.leaf))
    proof = parse_receipt_untrusted(delta.receipt) if delta.receipt else None
    node_record = RecordId(proof.receipt.node_record) if proof else None
    writer = core.trust.chain_of(node_record) if node_record else None
    label = NodeLabels(core.trust).of(writer) if writer else ""
    return {
        "author": delta.header.author.hex(),
        "author_name": leaf.name if leaf else "",
        "org_name": leaf.org_name if leaf else "",
        "foreign": leaf is None or leaf.org != core.own.org,
        "custody": leaf.custody_class if leaf else "",
        **({"task": task} if (task := task_of(delta.header.parents)) else {}),
        "writer": delta.header.writer.hex(),
        "writer_name": writer.name if writer else "",
        **({"writer_label": label} if writer and label != writer.name else {}),
        "writer_org_name": writer.org_name if writer else "",
        "region": writer.region if writer else "",
        "hlc_ms": delta.header.hlc >> 16,
        "admitted_at_ms": proof.receipt.admitted_at_ms if proof else 0,
        "time_attested_by": "admitting node",
        "chain": chain_view(core, leaf),
    }


def chain_view(core: Core, chain: Chain | None) -> list[View]:
    """The records of a chain, root first."""
    if chain is None:
        return []
    found = [core.trust.recalled(record) for record in chain.record_ids]
    return [record_view(signed) for signed in found if signed is not None]


def record_view(signed: Signed[Record]) -> View:
    """Kind, name and id of a trust record."""
    name = getattr(signed.record, "name", "")
    if isinstance(signed.record, RootRecord):
        name = f"{signed.record.name} R({signed.record.number})"
    return {"kind": signed.record.LABEL, "name": name, "id": signed.id.hex()}


def held_view(core: Core, held: Held) -> View:
    """A held delta with all that is known of it."""
    delta, header = held.delta, held.delta.header
    body = body_of(delta)
    return {
        "id": delta.id.hex(),
        "kind": Kind(header.kind).name.lower(),
        "state": state_of(core, held),
        "namespace": header.namespace,
        "sequence": header.sequence,
        "previous": header.previous.hex(),
        "parents": [parent.hex() for parent in cited_parents(header)],
        "epochs": list(header.epochs),
        "residency": list(header.residency),
        **(
            {}
            if core.access.is_public(header.namespace)
            else {"blinded_id": delta.blinded_id.hex()}
        ),
        "body": body_view(body),
        "forgotten_by": forgotten_by(core.reader, held),
        **provenance(core, delta),
        **_authorisation(core, delta),
    }


def _authorisation(core: Core, delta: Delta) -> View:
    """The admitting node's cluster, and the author's capabilities that covered the write."""
    header, trust = delta.header, core.trust
    receipt = parse_receipt_untrusted(delta.receipt).receipt if delta.receipt else None
    signed = trust.recalled(RecordId(receipt.node_record)) if receipt else None
    node = signed.record if signed and isinstance(signed.record, NodeRecord) else None
    leaf = trust.chain_of(RecordId(header.leaf))
    if not (receipt and node and leaf):
        return {"cluster": "", "capabilities": []}
    write = ACTION_OF[header.kind], header.namespace, node.region, receipt.admitted_at_ms
    return {
        "cluster": Place.of(node.region, node.cell).cluster,
        "capabilities": [
            {
                "prefix": each.prefix,
                "actions": list(names_of(each.actions)),
                "regions": list(each.regions),
                "assertions": list(each.assertions),
            }
            for each in leaf.capabilities
            if each.allows(*write)
        ],
    }


def forgotten_by(reader: StoreReader, held: Held) -> list[str]:
    """The deltas that took one back: each says who did, when and why."""
    return [each.forgetting.hex() for each in binding_forgets(reader, held.delta)]


def state_of(core: Core, held: Held) -> str:
    """The state of a delta; of a live one without a body, whether it ended or is missing."""
    if is_damaged(held.delta):
        return "damaged"
    if held.state is not State.LIVE or held.delta.body:
        return held.state.name.lower()
    return "expired" if is_dropped(core.reader, held) else "missing"


def body_view(body: Body | None) -> View:
    """The fields of a body, without its salt."""
    if body is None:
        return {}
    return fields_of(body)


def memory_view(core: Core, delta: Delta, content: Content) -> View:
    """One version of a memory, with its provenance."""
    return content_view(delta, content) | provenance(core, delta)


def content_view(delta: Delta, content: Content) -> View:
    """The part of `memory_view` that depends on the delta alone."""
    return {
        "id": delta.id.hex(),
        "text": content.text,
        "namespace": delta.header.namespace,
        "source": content.source,
        "tags": list(content.tags),
        "valid_from_ms": content.valid_from_ms,
        "valid_until_ms": content.valid_until_ms,
        "title": content.title,
        "kind": content.kind,
        "priority": content.priority,
        "confidence": content.confidence,
        "metadata": parse_metadata(content.metadata),
        "created_at_ms": content.created_at_ms or delta.header.hlc >> 16,
        "supersedes": content.supersedes.hex() if content.supersedes else None,
        **({} if content.key is None else {"key": content.key}),
        **({"expires_at_ms": at_ms} if (at_ms := expires_at_ms(delta.header)) else {}),
        **content.attributes(),
    }


def log_view(core: Core, held: Held) -> View:
    """One line of a log."""
    leaf = core.trust.chain_of(RecordId(held.delta.header.leaf))
    text = text_of(held.delta)
    return {
        "id": held.delta.id.hex(),
        "kind": Kind(held.delta.header.kind).name.lower(),
        "state": state_of(core, held),
        "namespace": held.delta.header.namespace,
        "sequence": held.delta.header.sequence,
        "author_name": leaf.name if leaf else "",
        "org_name": leaf.org_name if leaf else "",
        "foreign": leaf is None or leaf.org != core.own.org,
        "hlc_ms": held.delta.header.hlc >> 16,
        "text": text[:LINE_TEXT_MAX],
        "is_cut": len(text) > LINE_TEXT_MAX,
    }


def fork_view(core: Core, proof: ForkProof) -> View:
    """A proven fork: its author, its position and the two conflicting deltas."""
    header = proof.first.header
    leaf = core.trust.chain_of(RecordId(header.leaf))
    return {
        "author": header.author.hex(),
        "author_name": leaf.name if leaf else "",
        "org_name": leaf.org_name if leaf else "",
        "namespace": header.namespace,
        "sequence": header.sequence,
        "first": proof.first.id.hex(),
        "second": proof.second.id.hex(),
        "kind": Kind(header.kind).name.lower(),
    }
