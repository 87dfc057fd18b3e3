"""Operator operations that erase forgotten text from the disk and collect receipts for it."""

from __future__ import annotations

import json
from typing import Annotated, Final

import trio

from hive.api.arguments import Id
from hive.api.call import Call
from hive.api.cut_off.lookup import find_to_forget
from hive.api.operation import operation
from hive.api.schema import Range
from hive.errors import StateError
from hive.memory.delta import Header
from hive.memory.log import Held, State
from hive.node.labels import NodeLabels
from hive.node.views import View
from hive.policy.regions import admits
from hive.protocol.consensus.members import Member
from hive.protocol.persistence.erasure import AskHolder, HolderAnswer, Progress, erasable
from hive.protocol.ports import PutMeta, is_dropped, noted
from hive.trust.records import OrgRecord
from hive.wire.clock import SECOND_US
from hive.wire.ids import RecordId, peer_id
from hive.wire.version import EXTENSIONS

ASKED_AT_ONCE: Final = 32


@operation()
async def compact(call: Call) -> View:
    """Remove forgotten and expired text from this node's files now, while it keeps running."""
    before, after = await call.node.eraser.erase()
    return {"bytes_before": before, "bytes": after}


@operation()
async def forget_status(
    call: Call,
    id: Id,
    wait_s: Annotated[int, Range(1, 60), "How long to wait for each holder."] = 5,
) -> View:
    """List the holders that have signed a receipt for erasing a delta, and those that have not."""
    named, store = find_to_forget(call, id), call.node.store
    held = erasable(store, named.delta.id) or named
    id, namespace = held.delta.id.hex(), held.delta.header.namespace
    if held.state is not State.FORGOTTEN and not is_dropped(store, held):
        raise StateError(f"{id[:12]} is not forgotten", hint=f"see `hive show {id[:12]}`")
    chains = (call.node.trust.chain_of(each.id) for each in call.node.trust.records_of(OrgRecord))
    org_names = {chain.org: chain.org_name for chain in chains if chain}
    key, limiter = f"erasure-receipts/{id}", trio.CapacityLimiter(ASKED_AT_ONCE)
    rows: dict[str, View] = {}

    def saved() -> dict[str, View]:
        found: dict[str, View] = noted(store, key, json.loads) or {}
        if call.node.eraser.progress(held) is Progress.PENDING:  # again, as after a failover
            found.pop(call.node.own.inception.hex(), None)
        return found

    async def ask(member: Member) -> None:
        async with limiter:
            answer = await _ask(call, member, held, wait_s)
        row = _row(member, org_names.get(member.org, ""), answer)
        rows[member.node.hex()] = row | {
            "label": labels.label(member.org, member.name, member.node)
        }

    earlier, labels = saved(), NodeLabels(call.node.trust)
    async with trio.open_nursery() as nursery:
        for member in _holders(call, held.delta.header):
            if "receipt" not in earlier.get(member.node.hex(), {}):
                nursery.start_soon(ask, member)
    async with call.shared.editing:
        earlier = saved()  # a concurrent call may have added receipts
        for node, row in earlier.items():
            if "receipt" in row:
                rows[node] = row
            rows.setdefault(node, {**row, "state": "not_asked"})
        if rows != earlier:
            await trio.to_thread.run_sync(store.apply, [PutMeta(key, json.dumps(rows).encode())])
    listed = sorted(rows.values(), key=lambda row: (row["org_name"], row["name"], row["node"]))
    seen = {row["org"] for row in listed} | {
        each.org.hex() for each in call.node.governance.known_nodes()
    }
    unseen = [org for org in call.node.access.holders.of(namespace) if org.hex() not in seen]
    return {
        "id": id,
        "namespace": namespace,
        "confirmed": [row for row in listed if "receipt" in row],
        "unconfirmed": [row for row in listed if "receipt" not in row],
        "from_roster": call.node.governance.is_enabled,
        "orgs_without_known_nodes": sorted(org_names.get(org, org.hex()) for org in unseen),
    }


def _holders(call: Call, header: Header) -> list[Member]:
    """Includes organisations and regions that a policy has since excluded: they may have a copy."""
    node, name = call.node, header.namespace
    orgs, policy = node.access.holders.of(name), node.access.policies.of(name)
    epochs = [*header.epochs, *(v.epoch for v in policy.versions if v.epoch > header.epochs[0])]
    bounds = [policy.at(epoch).regions or header.residency for epoch in epochs]
    bounds.append(node.access.rules.regions(name))
    return [
        each
        for each in call.node.governance.known_nodes()
        if each.node == node.own.inception
        or (
            (each.org in orgs or policy.was_holder(each.org))
            and any(admits(regions, each.region) for regions in bounds)
        )
    ]


async def _ask(call: Call, member: Member, held: Held, wait_s: int) -> HolderAnswer:
    node, peer = call.node, peer_id(member.node, member.org)
    if peer != node.own.peer:
        if node.records.is_revoked(RecordId(member.record)):
            return HolderAnswer("revoked")
        name = held.delta.header.namespace
        is_holder = member.org in node.access.holders.of(name) and node.access.may_be_in(
            (member.region,), name
        )
        if call.node.address is None or not is_holder:
            return HolderAnswer("not_asked")
        if node.network.is_older_than(peer, EXTENSIONS):
            return HolderAnswer("old_protocol")
    answer = await call.node.driver.ask(AskHolder(peer, held, wait_s * SECOND_US))
    return answer if isinstance(answer, HolderAnswer) else HolderAnswer("not_asked")


def _row(member: Member, org_name: str, answer: HolderAnswer) -> View:
    row: View = {
        "node": member.node.hex(),
        "name": member.name,
        "org": member.org.hex(),
        "org_name": org_name,
        "region": member.region,
        "state": answer.state,
    }
    if answer.receipt and answer.signer:
        row["receipt"] = {
            "at_ms": answer.receipt.at_ms,
            "body": answer.receipt.to_body().hex(),
            "signature": answer.signature.hex(),
            "algorithm": answer.signer.key.algorithm,
            "key": answer.signer.key.octets.hex(),
            "node_record": answer.signer.leaf.hex(),
        }
    return row
