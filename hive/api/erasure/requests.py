"""Erasure requests between organisations, and their replies.

Both are unindexed memories in `NAMESPACE/subject-requests`, so they are signed, replicate to the
holders of the data and obey its residency. An organisation that may not write there uses
`commons/subject-requests`. A request is therefore built to be safe in any namespace:

- It names entries by blinded id, which only their holders can resolve.
- It carries the term encrypted under the salted bodies of the entries that contain it. Only a
  holder of one can decrypt the term, and erasing them destroys the keys on every node.

Each side derives the state `erased` from its own store, so it need not trust the other's reply.

A plain term would need a forget of its own, which a policy could hold back.
"""

from __future__ import annotations

import base64
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import field
from typing import Annotated, Final, NotRequired, TypedDict

import trio

from hive.api.calls.call import Call
from hive.api.calls.drafts import memory_draft
from hive.api.erasure.receipts import is_erased, org_names
from hive.batches import batched
from hive.errors import ConfigError, MalformedFrame, NotPermitted
from hive.lazy_dataclass import dataclass
from hive.memory.deltas.bodies import Content
from hive.memory.deltas.delta import Delta, Kind
from hive.memory.deltas.log import Held
from hive.memory.deltas.metadata import encode_metadata, parse_metadata
from hive.memory.erasure.subject_requests import (
    ENTRY_COUNT_MAX,
    KEY_COUNT_MAX,
    LOOKUP_BYTES,
    REPLY_KIND,
    REQUEST_KIND,
    SEGMENT,
    Reply,
    RequestPart,
    reference_to,
)
from hive.memory.erasure.terms import Term
from hive.memory.namespaces import COMMONS, is_namespace
from hive.memory.stored_text import TextSource, stored
from hive.node import clocks
from hive.node.concurrency.pacing import paced_map
from hive.node.erasure.matching import Matcher
from hive.node.presentation import views
from hive.policy.decisions import ALLOW
from hive.protocol.erasure.receipts import erasable
from hive.store.lmdb.store import LmdbStore
from hive.trust.capability import REMEMBER
from hive.trust.crypto.secrets_at_rest import NONCE_BYTES, open_secret, seal_secret
from hive.trust.identity.departures import departures
from hive.wire.clock import hlc_wall_ms
from hive.wire.ids import RecordId, digest
from hive.wire.schema import Record

_CANDIDATE_COUNT_MAX: Final = 4_096
_PIECE_COUNT_MAX: Final = 64
_PADDING_BYTES: Final = 64


@dataclass(slots=True)
class Request:
    """What one organisation asks of another in one case."""

    sender: bytes
    case: bytes
    to: bytes
    first: Delta
    entries: dict[bytes, None] = field(default_factory=dict)
    terms: list[tuple[bytes, bytes]] = field(default_factory=list)
    """The reference of an entry, and the term encrypted under it."""
    reply: tuple[Reply, Delta] | None = None

    @property
    def id(self) -> bytes:
        return digest("hive/subject-request", self.sender + self.case + self.to)


class SubjectRequest(TypedDict):
    """A request that one organisation sent to another."""

    id: str
    case: Annotated[str, "The sender's case."]
    is_incoming: bool
    from_org: str
    to_org: str
    sent_at_ms: int
    state: Annotated[str, "open, accepted, declined, erased or departed."]
    reason: str
    ids: Annotated[list[str], "Those of its entries that this node stores."]
    entry_count: int
    erased_count: int
    term: NotRequired[Annotated[str, "Only while an entry that contains it is stored here."]]


def _resolve(call: Call, reference: bytes, org: bytes) -> Held | None:
    """The stored delta behind a reference, if this organisation wrote it."""
    store, start = call.node.store, reference[:LOOKUP_BYTES]
    ids = store.ids_with_prefix(start, _CANDIDATE_COUNT_MAX)
    for id in (*ids, *store.cut_off_ids(start, _CANDIDATE_COUNT_MAX)):
        if (held := erasable(store, id)) and reference_to(held.delta) == reference:
            return held if _org_of(call, held.delta) == org else None
    return None


def _org_of(call: Call, delta: Delta) -> bytes:
    return call.node.trust.org_of(RecordId(delta.header.leaf)) or b""


def _key(delta: Delta) -> bytes:
    return digest("hive/subject-term", delta.body)


def _encrypt(term: Term, delta: Delta) -> bytes:
    plain, nonce = term.text.encode(), clocks.entropy(NONCE_BYTES)
    return nonce + seal_secret(_key(delta), nonce, plain + b" " * (-len(plain) % _PADDING_BYTES))


def term_of(call: Call, request: Request) -> Term | None:
    """The term, if this node still stores an entry that contains it."""
    for reference, box in request.terms:
        held = _resolve(call, reference, request.to)
        if held and held.delta.body:
            plain = open_secret(_key(held.delta), box[:NONCE_BYTES], box[NONCE_BYTES:])
            with suppress(ConfigError):  # the sender may have encrypted anything
                term = Term((plain or b"").decode("utf-8", "replace").strip())
                if _concerns(call, term, held.delta, request):
                    call.disclose(held.delta.header.namespace, (held.delta.id,))
                    term.text = stored(term.text, TextSource.of(held.delta))
                    return term
    return None


def _concerns(call: Call, term: Term, delta: Delta, request: Request) -> bool:
    """Whether the term is in a delta, names its scope, or spans two listed parts of an item."""
    if term.may_be_in(delta.body) or term.scope_in(delta.header.namespace):
        return True
    matcher = Matcher(term)
    nearby = (_resolve(call, each, request.to) for each, _ in request.terms[:_PIECE_COUNT_MAX])
    return matcher.is_candidate(delta.body) and any(matcher.fields(x.delta) for x in nearby if x)


def is_message(delta: Delta) -> bool:
    """Whether a delta is a request or a reply, whose metadata is not text."""
    return delta.header.namespace.endswith(f"/{SEGMENT}") and _parse(delta) is not None


def _parse(delta: Delta) -> RequestPart | Reply | None:
    """The request or reply in a delta; None for anything else that an agent wrote there."""
    content = views.content_in(delta) if delta.header.kind == Kind.MEMORY else None
    if content is None or content.kind not in (REQUEST_KIND, REPLY_KIND):
        return None
    try:
        body = base64.b64decode(parse_metadata(content.metadata)["record"], validate=True)
        if content.kind == REQUEST_KIND:
            return RequestPart.from_body_untrusted(body)
        return Reply.from_body_untrusted(body)
    except KeyError, TypeError, ValueError, MalformedFrame:
        return None


def _messages(store: LmdbStore) -> Iterator[tuple[RequestPart | Reply, Delta]]:
    names = (name for name in store.namespaces() if name.endswith(f"/{SEGMENT}"))
    for head in (head for name in names for head in store.heads(name)):
        for held in views.log_of(store, head):
            if message := _parse(held.delta):
                yield message, held.delta


async def stored_requests(call: Call) -> list[Request]:
    """The requests that this organisation sent or received, oldest first."""
    messages = await trio.to_thread.run_sync(lambda: list(_messages(call.node.store)))
    messages.sort(key=lambda each: (isinstance(each[0], Reply), each[1].header.hlc, each[1].id))
    found: dict[bytes, Request] = {}

    def take(each: tuple[RequestPart | Reply, Delta]) -> None:
        (message, delta), org = each, _org_of(call, each[1])
        if isinstance(message, Reply):
            if (answered := found.get(message.request)) and answered.to == org:
                answered.reply = message, delta
        elif call.node.own.org in (org, message.to) and org != message.to and message.entries:
            new = Request(org, message.case, message.to, delta)
            request = found.setdefault(new.id, new)
            request.entries |= dict.fromkeys(message.entries)
            request.terms += zip(message.entries, message.terms, strict=False)

    await paced_map(take, messages)
    return list(found.values())


async def request_view(call: Call, request: Request) -> SubjectRequest:
    """A request and its state as this node sees it, without the term."""
    resolved = await paced_map(lambda each: _resolve(call, each, request.to), request.entries)
    present = [held for held in resolved if held]
    erased_count = sum(is_erased(call.node.store, held) for held in present)
    reply, delta = request.reply or (None, None)
    state, reason = "open", ""
    if erased_count == len(resolved):
        state = "erased"
    elif request.to in departures(call.node.trust):
        state = "departed"
    elif reply and delta and reply.entry_count >= len(resolved):
        state = "accepted" if reply.is_accepted else "declined"
        if not call.node.retention.is_hidden(delta.id):
            reason = stored(views.text_of(delta), TextSource.of(delta))
    names = org_names(call)
    return {
        "id": request.id.hex(),
        "case": request.case.hex(),
        "is_incoming": request.to == call.node.own.org,
        "from_org": names.get(request.sender, request.sender.hex()),
        "to_org": names.get(request.to, request.to.hex()),
        "sent_at_ms": hlc_wall_ms(request.first.header.hlc),
        "state": state,
        "reason": reason,
        "ids": [held.delta.id.hex() for held in present],
        "entry_count": len(resolved),
        "erased_count": erased_count,
    }


def _channel(call: Call, preferred: str, to: bytes) -> str:
    """A namespace that `to` holds, and in which the agent may write without an approval."""
    node = call.node
    for name in (preferred, f"{COMMONS}/{SEGMENT}"):
        if (
            is_namespace(name)
            and to in node.access.holders.of(name)
            and call.allows(REMEMBER, name)
        ):
            write = call.chain, Kind.MEMORY, name, node.own.region, call.now_ms
            if node.access.decide_write(*write).effect == ALLOW:
                return name
    raise NotPermitted(
        f"the agent may write neither in {preferred} nor in {COMMONS}/{SEGMENT} without approval, "
        "or the other organisation does not hold them",
        hint="name an agent that may with --agent, or tell the organisation yourself",
    )


async def _write(call: Call, namespace: str, kind: str, text: str, message: Record) -> None:
    metadata = encode_metadata({"record": base64.b64encode(message.to_body()).decode()})
    content = Content(text, kind=kind, metadata=metadata, indexed=False, verbatim=True)
    await call.write(namespace, (memory_draft(content),))


async def send_request(
    call: Call, case: bytes, to: bytes, term: Term, deltas: Sequence[Delta]
) -> None:
    """Asks an organisation to erase its deltas of one namespace. Raises if that is not allowed."""
    segments = deltas[0].header.namespace.split("/")
    position = term.scope_position(deltas[0].header.namespace)
    # A request outlives the erasure, so its namespace must not have the scope's id.
    namespace = _channel(call, "/".join([*segments[: position or None], SEGMENT]), to)
    matcher, is_scope = Matcher(term), bool(position)
    await paced_map(matcher.fields, deltas)  # so that a split term then matches both its pieces
    has_term = await paced_map(lambda delta: is_scope or bool(matcher.fields(delta)), deltas)
    ranked = sorted(zip(has_term, deltas, strict=True), key=lambda each: not each[0])
    for page in batched(ranked, ENTRY_COUNT_MAX):
        entries = tuple(reference_to(delta) for _, delta in page)
        terms = tuple(_encrypt(term, delta) for is_key, delta in page[:KEY_COUNT_MAX] if is_key)
        text = "An erasure request: see `hive subject requests`."
        await _write(call, namespace, REQUEST_KIND, text, RequestPart(case, to, entries, terms))


async def send_reply(call: Call, request: Request, reason: str, *, is_accepted: bool) -> None:
    """Tells the sender of a request the decision, unless the last reply says the same."""
    reply = Reply(request.id, is_accepted, len(request.entries))
    if request.reply and (request.reply[0], views.text_of(request.reply[1])) == (reply, reason):
        return
    namespace = _channel(call, request.first.header.namespace, request.sender)
    await _write(call, namespace, REPLY_KIND, reason, reply)
