"""What users see of deltas, peers and records: plain values, ids in hex, times in milliseconds."""

from __future__ import annotations

import hashlib
import json
from bisect import bisect_left
from collections.abc import Callable, Collection, Container, Iterable, Iterator, Sequence
from typing import Any, Final

from hive.errors import MalformedFrame, NotFound
from hive.memory.deltas.audit import is_read_log
from hive.memory.deltas.bodies import (
    Body,
    Content,
    content_of,
    fields_of,
    parse_body_untrusted,
)
from hive.memory.deltas.delta import ACTION_OF, Delta, Header, Kind
from hive.memory.deltas.expiry import expires_at_ms
from hive.memory.deltas.log import Head, Held, State
from hive.memory.deltas.metadata import parse_metadata
from hive.memory.deltas.receipt import parse_receipt_untrusted, stored_receipt
from hive.memory.deltas.tasks import task_of
from hive.memory.proofs.fork import ForkProof
from hive.memory.reissue import cited_parents, origins_of
from hive.memory.stored_text import TextSource, stored
from hive.node import clocks
from hive.node.presentation.labels import NodeLabels
from hive.protocol.core import Core
from hive.protocol.ports import StoreReader, binding_forgets, is_dropped
from hive.protocol.state.place import Place
from hive.trust.envelope import Signed
from hive.trust.identity.issuing import names_of
from hive.trust.records import AgentRecord, NodeRecord, RootRecord
from hive.trust.verification.chain import Chain
from hive.trust.verification.state import TrustState
from hive.wire.clock import hlc_wall_ms
from hive.wire.ids import DeltaId, Digest, Inception, RecordId
from hive.wire.schema import Record

View = dict[str, Any]

PAGE_COUNT: Final = 1_024
"""Deltas read from a log at once."""
TAIL_COUNT: Final = 16
"""Deltas read at once from the end of a log."""
FEW_LOG_COUNT: Final = 16
LINE_TEXT_MAX: Final = 200
"""Characters of a memory's text that `hive log` shows."""
_KIND_NAMES: Final[dict[int, str]] = {kind: kind.name.lower() for kind in Kind}


def body_of(delta: Delta) -> Body | None:
    """The decoded body; None if it is missing, forgotten, damaged or malformed."""
    if not delta.body or delta.is_damaged:
        return None
    try:
        return parse_body_untrusted(delta.header.kind, delta.body)
    except MalformedFrame:
        return None


def is_damaged(delta: Delta) -> bool:
    """True if the stored bytes no longer match the delta's id or its body's commitment."""
    return delta.is_damaged


def text_of(delta: Delta) -> str:
    """The text of a memory; "" for any other delta."""
    content = content_in(delta)
    return content.text if content else ""


def content_in(delta: Delta) -> Content | None:
    """The content of a memory or supersede delta whose body is present and intact."""
    return content_of(body_of(delta))


def logs_of(
    reader: StoreReader, authors: Collection[Inception], namespaces: Sequence[str]
) -> list[Head]:
    """An agent can have many namespaces, and a namespace many agents, so it tries both indexes."""
    heads: list[Head] = []
    for name in namespaces:
        own = reader.heads(name, FEW_LOG_COUNT + 1)
        heads += own
        if len(own) > FEW_LOG_COUNT:
            heads = [head for author in sorted(authors) for head in reader.heads_of(author)]
            break
    names = set(namespaces)
    return [head for head in heads if head.author in authors and head.namespace in names]


def content_digests(
    reader: StoreReader,
    author: Inception,
    namespace: str,
    left_out: Container[bytes] = (),
    as_shown: Callable[[Held], Held] = lambda held: held,
) -> list[str]:
    """The `content_digest` of every memory of an agent in a namespace."""
    heads = logs_of(reader, [author], [namespace])
    deltas = (as_shown(held).delta for head in heads for held in log_of(reader, head))
    found = (content_in(each) for each in deltas if each.id not in left_out)
    return [content_digest(each.text, each.tags) for each in found if each]


def content_digest(text: str, tags: Sequence[str]) -> str:
    """The hex SHA-256 of a text and its tags, or of the text alone if there are no tags."""
    content = "\0" + json.dumps((text, *tags)) if tags else text
    return hashlib.sha256(content.encode("utf-8")).hexdigest()


def log_of(reader: StoreReader, head: Head) -> Iterator[Held]:
    """Every stored delta of a log, read in pages."""
    for first in range(1, head.sequence + 1, PAGE_COUNT):
        yield from reader.chain_slice(head.chain, first, PAGE_COUNT)


def absent_count(reader: StoreReader, ids: Iterable[DeltaId]) -> int:
    """How many of these deltas are not stored. A void header counts as stored."""
    return sum(not reader.has(id) for id in ids)


def authors(trust: TrustState, name: str) -> frozenset[Inception]:
    """The agents of any organisation with this name or hex inception. Raises `NotFound`."""
    agents = (signed.record for signed in trust.named(name, clocks.read().wall_us // 1_000))
    found = {each.inception for each in agents if isinstance(each, AgentRecord)}
    if not found:
        raise NotFound(
            f"no agent {name!r} is known to this node",
            hint="run `hive log` without this filter to see the authors",
        )
    return frozenset(map(Inception, found))


def newest_in(
    reader: StoreReader,
    names: Sequence[str],
    wanted: frozenset[Inception] | None,
    count: int,
    before: Held | None,
) -> list[Held]:
    """Like `newest`, in exactly these namespaces."""
    if wanted is None:
        heads = [head for name in names for head in reader.heads(name) if not is_read_log(head)]
    else:
        heads = logs_of(reader, wanted, names)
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
    """The sort key of a delta."""
    return held.delta.header.hlc, held.delta.id


def _last_before(reader: StoreReader, head: Head, before: Held) -> int:
    """The last sequence number in a log that is older than `before`, by binary search."""

    def is_older(sequence: int) -> bool:
        page = reader.chain_slice(head.chain, sequence, TAIL_COUNT)  # damaged ones are skipped
        return not page or _moment(page[0]) < _moment(before)

    positions = range(1, head.sequence + 1)
    return bisect_left(positions, True, key=lambda sequence: not is_older(sequence))


def _end_of(reader: StoreReader, chain: Digest, last: int, count: int, oldest: int) -> list[Held]:
    """The deltas up to sequence `last`, read backwards until `count` or the time `oldest`."""
    found: list[Held] = []
    while last > 0 and len(found) < count:
        first = max(1, last - TAIL_COUNT + 1)
        page = reader.chain_slice(chain, first, last - first + 1)
        found += page
        last = first - 1
        if not page or page[0].delta.header.hlc < oldest:
            break
    return found


def ended_state(held: Held, now: Held) -> View:
    """The `state` that a view of `now` needs, if `as_of_now` took the body of an expired delta."""
    return {"state": "expired"} if now is not held and now.state is State.LIVE else {}


def admitted_at_ms(delta: Delta) -> int:
    """The time in the writer node's receipt; 0 without a receipt."""
    return parse_receipt_untrusted(delta.receipt).receipt.admitted_at_ms if delta.receipt else 0


def provenance(core: Core, delta: Delta) -> View:
    """The author, the writer node and the author's verified chain up to the root."""
    leaf = core.trust.chain_of(RecordId(delta.header.leaf))
    receipt = stored_receipt(delta.receipt) if delta.receipt else None
    writer = core.trust.chain_of(RecordId(receipt.node_record)) if receipt else None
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
        "hlc_ms": hlc_wall_ms(delta.header.hlc),
        "admitted_at_ms": receipt.admitted_at_ms if receipt else 0,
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
    """A stored delta with its body, state and provenance."""
    delta, header = held.delta, held.delta.header
    return {
        "id": delta.id.hex(),
        "kind": Kind(header.kind).name.lower(),
        "state": state_of(core, held),
        "namespace": header.namespace,
        "sequence": header.sequence,
        "previous": header.previous.hex(),
        "parents": [parent.hex() for parent in cited_parents(header)],
        **_origins(header),
        "epochs": list(header.epochs),
        "residency": list(header.residency),
        **(
            {}
            if core.access.is_public(header.namespace)
            else {"blinded_id": delta.blinded_id.hex()}
        ),
        "body": stored_body(delta),
        "forgotten_by": forgotten_by(core.reader, held),
        **provenance(core, delta),
        **_authorisation(core, delta),
    }


def _origins(header: Header) -> View:
    found = [{"id": x.id.hex(), "signed_at_ms": x.signed_at_ms} for x in origins_of(header)]
    return {"origins": found} if found else {}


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
    """The ids of the forgets that erased a delta."""
    return [each.forgetting.hex() for each in binding_forgets(reader, held.delta)]


def state_of(core: Core, held: Held) -> str:
    """The state to show. A live delta without a body is `expired` or `missing`."""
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


def stored_body(delta: Delta) -> View:
    """The `body_view` of a delta, as stored text."""
    return stored(body_view(body_of(delta)), TextSource.of(delta))


def content_view(delta: Delta, content: Content) -> View:
    """The fields of a memory that depend on its delta alone."""
    header = delta.header
    source = TextSource(delta.id, header.namespace)
    view = {
        "id": delta.id.hex(),
        "text": stored(content.text, source),
        "namespace": header.namespace,
        "source": content.source and stored(content.source, source),
        "tags": [stored(tag, source) for tag in content.tags] if content.tags else [],
        "valid_from_ms": content.valid_from_ms,
        "valid_until_ms": content.valid_until_ms,
        "title": content.title and stored(content.title, source),
        "kind": content.kind and stored(content.kind, source),
        "priority": content.priority,
        "confidence": content.confidence,
        "metadata": stored(parse_metadata(content.metadata), source) if content.metadata else {},
        "created_at_ms": content.created_at_ms or hlc_wall_ms(header.hlc),
        "supersedes": content.supersedes.hex() if content.supersedes else None,
    }
    if content.key is not None:
        view["key"] = stored(content.key, source)
    if at_ms := expires_at_ms(header):
        view["expires_at_ms"] = at_ms
    for name, value in content.attributes().items():
        view[name] = stored(value, source)
    return view


def log_view(core: Core, held: Held, content: Content | None) -> View:
    """One line of a log. `content` is the result of `content_in`."""
    delta = held.delta
    header = delta.header
    leaf = core.trust.chain_of(RecordId(header.leaf))
    text = content.text if content else ""
    return {
        "id": delta.id.hex(),
        "kind": _KIND_NAMES[header.kind],
        "state": "live" if content and held.state is State.LIVE else state_of(core, held),
        "namespace": header.namespace,
        "sequence": header.sequence,
        "author_name": leaf.name if leaf else "",
        "org_name": leaf.org_name if leaf else "",
        "foreign": leaf is None or leaf.org != core.own.org,
        "hlc_ms": hlc_wall_ms(header.hlc),
        "text": stored(text[:LINE_TEXT_MAX], TextSource(delta.id, header.namespace)),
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
