"""The node's side of client signing. `hive.client.signing` is the other side.

`signing_prepare` runs a write operation without storing anything, and returns its result with the
unsigned deltas. The client checks and signs them, and `signing_commit` passes them to ingress.
The node keeps nothing in between, so a client that never commits holds no lock.

Operations check more than ingress does, such as whether the agent may read what it cites. A commit
therefore needs a ticket, which proves that this node prepared exactly these deltas for this agent.
"""

from __future__ import annotations

import base64
import hmac
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Annotated, Any, Final, TypedDict

from hive.api.calls.arguments import DURABILITY_TIMEOUT_S, ITEM_COUNT_MAX, Durability, Timeout
from hive.api.calls.call import Call
from hive.api.calls.operation import Cost, operation
from hive.api.calls.results import WrittenIds
from hive.api.calls.schema import ECHO_MAX, Range
from hive.api.registry import find_operation
from hive.api.service import Api
from hive.errors import ConfigError, MalformedFrame, NotFound, NotPermitted, StateError
from hive.memory.deltas.authoring import Unsigned, drafts_of, recompose
from hive.memory.deltas.bodies import ForgetBody
from hive.memory.deltas.delta import BATCH_COUNT_MAX, Delta, Kind, parse_delta_untrusted
from hive.memory.reissue import cited_parents, origins_of
from hive.node.concurrency.pacing import paced_map
from hive.node.credentials.preparation import Preparation
from hive.node.issuer.client import not_granted_error
from hive.node.issuer.messages import RENEW_AGENT, RenewalLetter
from hive.node.presentation import views
from hive.policy.model import CLIENT_CUSTODY
from hive.trust.crypto.keys import SIGNATURE_BYTES
from hive.trust.envelope import Signed
from hive.trust.records import AgentRecord
from hive.wire.ids import ZERO_DIGEST

CITED_COUNT_MAX: Final = 65_536

Base64 = Annotated[str, "Base64."]


class PreparedBatch(TypedDict):
    """Up to 64 consecutive deltas of one log, which share a signature."""

    deltas: Annotated[list[Base64], Range(1, BATCH_COUNT_MAX)]
    ticket: Base64


class SignedBatch(PreparedBatch):
    """A batch as it was prepared, with the agent's signature."""

    signature: Base64


class Prepared(TypedDict):
    """`result` holds once every batch is committed. Without batches there is nothing to sign."""

    result: dict[str, Any]
    batches: list[PreparedBatch]
    cited: Annotated[list[Base64], "The deltas that the batches name, and their earlier versions."]


class OwnRecord(TypedDict):
    """The agent's newest record, and the namespace of a write that names none."""

    record: Base64
    default_namespace: str


@operation(agents=True, read_only=True, cost=Cost.ANSWER)
async def signing_prepare(
    call: Call,
    operation: Annotated[str, "The name of a write operation."],
    arguments: dict[str, Any],
) -> Prepared:
    """For a client that keeps its agent's key: compose the deltas of a write, unsigned."""
    _own_record(call)
    found = find_operation(operation)
    if found is None or found.read_only or not (found.needs and found.stores_deltas):
        raise ConfigError(
            f"{operation[:ECHO_MAX]!r} is not an operation that writes deltas",
            hint="call it directly",
        )
    preparation = Preparation()
    caller = replace(call.caller, agent=call.agent, preparation=preparation)
    result = await Api(call.node).call(operation, arguments, caller)
    batches = [
        PreparedBatch(
            deltas=[_encode(preparation.deltas[id].delta.to_bytes()) for id in batch.ids],
            ticket=_encode(await _ticket(call, batch)),
        )
        for batch in preparation.batches
    ]
    deltas = [held.delta for held in preparation.deltas.values()]
    for each in deltas:
        if each.header.kind == Kind.ENTITY:  # a merge or a split quotes stored names
            call.disclose(each.header.namespace)
    cited = await _cited(call, deltas, arguments) if deltas else []
    return {"result": result, "batches": batches, "cited": cited}


async def _cited(call: Call, deltas: Sequence[Delta], arguments: Mapping[str, Any]) -> list[str]:
    """What the client needs to check that a target is the memory that it asked for."""
    wanted = {id: None for delta in deltas for id in _named_by(delta)}
    for prefix in _ids_in(arguments):
        with suppress(NotFound):  # a version that only other holders have
            wanted[call.find(prefix).delta.id] = None
    found: dict[bytes, Delta] = {}
    while wanted and len(found) < CITED_COUNT_MAX:
        level = [call.quote(held) for held in await paced_map(call.get, wanted) if held]
        found |= {delta.id: delta for delta in level}
        earlier = (id for delta in level for id in _earlier_versions(delta))
        wanted = {id: None for id in earlier if id not in found}
    for delta in found.values():
        call.disclose(delta.header.namespace, [delta.id])
    return [_encode(delta.to_bytes()) for delta in found.values()]


def _named_by(delta: Delta) -> Iterable[bytes]:
    body = views.body_of(delta) if delta.header.kind == Kind.FORGET else None
    return body.targets if isinstance(body, ForgetBody) else cited_parents(delta.header)


def _earlier_versions(delta: Delta) -> Iterable[bytes]:
    replaced = delta.header.parents[:1] if delta.header.kind == Kind.SUPERSEDE else ()
    return *replaced, *(origin.id for origin in origins_of(delta.header))


def _ids_in(arguments: Mapping[str, Any]) -> Iterable[str]:
    for each in (arguments, *arguments.get("items", ())):
        yield from filter(
            None, (each.get("id"), *(each.get("ids") or ()), *each.get("parents", ()))
        )


async def _ticket(call: Call, batch: Unsigned) -> bytes:
    return await call.shared.cursors.own_key(call.node, "prepared", call.agent, batch.subject)


@operation(agents=True, cost=Cost.ANSWER)
async def signing_commit(
    call: Call,
    batches: Annotated[Sequence[SignedBatch], Range(1, ITEM_COUNT_MAX)],
    durability: Durability = "",
    timeout_s: Timeout = DURABILITY_TIMEOUT_S,
) -> WrittenIds:
    """For a client that keeps its agent's key: store prepared deltas. It is safe to repeat."""
    call.require_durability(durability, timeout_s)
    checked = [await _checked(call, each) for each in batches]
    new = (batch for batch, _ in checked if not call.node.store.has(batch.ids[-1]))
    placed = ((batch.head.namespace, draft) for batch in new for draft in drafts_of(batch))
    await call.check_all(placed, is_signed=True)
    for batch, signature in checked:
        await call.write_signed(batch, signature)
    return {"ids": [id.hex() for batch, _ in checked for id in batch.ids]}


async def _checked(call: Call, given: SignedBatch) -> tuple[Unsigned, bytes]:
    try:
        batch = recompose([parse_delta_untrusted(_decode(each)) for each in given["deltas"]])
    except MalformedFrame:
        batch = None
    if not (batch and hmac.compare_digest(_decode(given["ticket"]), await _ticket(call, batch))):
        raise NotPermitted(
            "this node did not prepare these deltas for this agent",
            hint="send the deltas and ticket from `signing_prepare` unchanged",
        )
    return batch, _signature(given["signature"])


@operation(agents=True, cost=Cost.ANSWER)
async def signing_renew(
    call: Call,
    signature: Annotated[
        str, "The signature of the renewal request, in base64. Without it, nothing is renewed."
    ] = "",
) -> OwnRecord:
    """For a client that keeps its agent's key: get its record, or renew it, even if expired."""
    node, signed = call.node, _own_record(call)
    if signature:
        key, zero = signed.record.key, ZERO_DIGEST
        letter = RenewalLetter(RENEW_AGENT, signed.id, zero, key, zero, _signature(signature))
        reply, heard = await node.renewer.request(letter, is_online=node.address is not None)
        if reply is None:
            raise not_granted_error(f"{signed.record.name!r} was not renewed", heard)
        await node.admit(reply.records)
        signed = _own_record(call)
    return {"record": _encode(signed.to_bytes()), "default_namespace": call.default_namespace}


def _own_record(call: Call) -> Signed[AgentRecord]:
    found = call.node.trust.recalled(call.chain.leaf)
    record = found.record if found else None
    if not (found and isinstance(record, AgentRecord) and record.custody_class == CLIENT_CUSTODY):
        raise StateError(
            f"the key of agent {call.chain.name} is on its node",
            hint="connect without `key`, or issue an agent with `hive agent issue --public-key`",
        )
    return Signed(record, found.body, found.signatures, found.id)


def _signature(text: str) -> bytes:
    if len(signature := _decode(text)) != SIGNATURE_BYTES:
        raise ConfigError("invalid signature", hint=f"send {SIGNATURE_BYTES} bytes in base64")
    return signature


def _encode(octets: bytes) -> str:
    return base64.b64encode(octets).decode()


def _decode(untrusted: str) -> bytes:
    try:
        return base64.b64decode(untrusted, validate=True)
    except ValueError:
        raise ConfigError("a value is not valid base64", hint="see docs/reference/api.md") from None
