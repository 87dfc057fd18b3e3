"""Collects erasure receipts from the holders of deltas, and issues certificates of them.

Receipts are kept in the store, so a holder stays confirmed after it goes offline.
"""

from __future__ import annotations

import base64
import json
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import Annotated, Final

import trio

from hive.api.calls.call import Call
from hive.api.calls.pacing import paced_map
from hive.api.calls.schema import Range
from hive.api.erasure.certificates import (
    FORMAT,
    LABEL,
    Certificate,
    CertifiedEntry,
    CertifiedRequest,
    is_complete,
    signed_digest,
)
from hive.errors import StateError
from hive.memory.deltas.delta import Header
from hive.memory.deltas.log import Held, State
from hive.memory.life_cycle import BodyState
from hive.memory.proofs.bundle import needed_records
from hive.node import clocks
from hive.node.erasure.remains import remains_of, versions_of
from hive.node.labels import NodeLabels
from hive.node.views import View
from hive.policy.regions import admits
from hive.protocol.consensus.members import Member
from hive.protocol.erasure.receipts import NOT_A_HOLDER, AskHolder, HolderAnswer, erasable
from hive.protocol.ports import PutMeta, StoreReader, is_dropped, noted
from hive.trust.identity.departures import departures
from hive.trust.records import OrgRecord
from hive.wire.clock import SECOND_US
from hive.wire.ids import DeltaId, RecordId, peer_id
from hive.wire.version import EXTENSIONS

ASKED_AT_ONCE: Final = 32
ASKED_OF_ONE_AT_ONCE: Final = 4

Wait = Annotated[int, Range(1, 60), "How long to wait for each holder."]
Rows = dict[str, View]
"""What each node, by hex inception, answered about one delta."""


def is_erased(store: StoreReader, held: Held) -> bool:
    """Whether a delta is forgotten or has lost its body to expiry. Its bytes may await a pass."""
    return held.state is State.FORGOTTEN or is_dropped(store, held)


def org_names(call: Call) -> dict[bytes, str]:
    chains = (call.node.trust.chain_of(each.id) for each in call.node.trust.records_of(OrgRecord))
    return {chain.org: chain.org_name for chain in chains if chain}


def _key(id: DeltaId) -> str:
    return f"erasure-receipts/{id.hex()}"


def _saved(call: Call, id: DeltaId, *, without_own: bool = False) -> Rows:
    found: Rows = noted(call.node.store, _key(id), json.loads) or {}
    if without_own:
        found.pop(call.node.own.inception.hex(), None)
    return found


def _is_provable(call: Call, row: View) -> bool:
    """Whether a row has a receipt, and this node still has the record that verifies it."""
    if "receipt" not in row:
        return False
    id = RecordId(bytes.fromhex(row["receipt"]["node_record"]))
    return bool(call.node.trust.recalled(id) or call.node.store.record(id))


async def with_remains(
    call: Call, ids: Sequence[DeltaId], *, with_forgotten: bool = False
) -> list[DeltaId]:
    """Adds the versions and parts that these memories still have, so that a proof shows them.

    `with_forgotten` also adds the versions that another forget has named. An edit that shares a
    forgotten text is not added, because each holder's receipt for that text covers it.
    """
    versions = (await versions_of(call.node, ids)).values()
    remains = await remains_of(call.node, (each.id for each in versions if not each.is_forgotten))
    named = [x.id for x in versions if x.body == BodyState.FORGOTTEN and not x.is_cut_off]
    added = [*(each.delta.id for each in remains), *(named if with_forgotten else ())]
    return list(dict.fromkeys([*ids, *added]))


async def collect_receipts(
    call: Call, erased: Sequence[Held], wait_s: int, pending_writes: Sequence[Held] = ()
) -> dict[DeltaId, Rows]:
    """Asks each holder about the deltas that it has not confirmed, until it fails to answer.

    Only the node that requested a pending write has held it.
    """
    writers = {each.delta.id: each.delta.header.writer for each in pending_writes}
    # A saved receipt of this node can become untrue, as after a failover or a late edit.
    unerased = {x.delta.id for x in erased if await call.node.storage.eraser.needs_pass(x)}
    erased = [*erased, *pending_writes]
    names, labels = org_names(call), NodeLabels(call.node.trust)
    limiter, silent = trio.CapacityLimiter(ASKED_AT_ONCE), set[Member]()
    found: dict[DeltaId, Rows] = {held.delta.id: {} for held in erased}
    questions: dict[Member, list[Held]] = defaultdict(list)
    writes: list[PutMeta] = []

    def saved(held: Held) -> Rows:
        return _saved(call, held.delta.id, without_own=held.delta.id in unerased)

    def plan(held: Held) -> None:
        earlier = saved(held)
        for member in _holders(call, held.delta.header):
            is_holder = writers.get(held.delta.id) in (None, member.node)
            if is_holder and not _is_provable(call, earlier.get(member.node.hex(), {})):
                questions[member].append(held)

    async def ask(member: Member, queue: Iterator[Held]) -> None:
        label = labels.label(member.org, member.name, member.node)
        for held in queue:
            answer = HolderAnswer("no_answer")
            async with limiter:
                if member not in silent:
                    answer = await _ask(call, member, held, wait_s)
            if answer.state == "no_answer":
                silent.add(member)
            row = _row(member, names.get(member.org, ""), answer)
            found[held.delta.id][member.node.hex()] = row | {"label": label}

    def merge(held: Held) -> None:
        rows = found[held.delta.id]
        earlier = saved(held)  # a concurrent call may have added receipts
        for node, row in earlier.items():
            is_silent = node not in rows or rows[node]["state"] in ("no_answer", "not_asked")
            is_excused = is_silent and row["state"] == NOT_A_HOLDER
            if is_excused or ("receipt" in row and "receipt" not in rows.get(node, {})):
                rows[node] = row
            rows.setdefault(node, {**row, "state": "not_asked"})
        if rows != earlier:
            writes.append(PutMeta(_key(held.delta.id), json.dumps(rows).encode()))

    await paced_map(plan, erased)
    async with trio.open_nursery() as nursery:
        for member, asked in questions.items():
            queue = iter(asked)
            for _ in asked[:ASKED_OF_ONE_AT_ONCE]:
                nursery.start_soon(ask, member, queue)
    async with call.shared.editing:
        await paced_map(merge, erased)
        if writes:
            await trio.to_thread.run_sync(call.node.store.apply, writes)
    return {id: _of_holders(rows) for id, rows in found.items()}


def _of_holders(rows: Rows) -> Rows:
    return {node: row for node, row in rows.items() if row["state"] != NOT_A_HOLDER}


def orgs_without_known_nodes(call: Call, namespace: str, rows: Rows) -> list[str]:
    """The names of the holding organisations of which no node could be asked."""
    seen = {row["org"] for row in rows.values()}
    seen |= {each.org.hex() for each in call.node.governance.known_nodes()}
    unseen = [org for org in call.node.access.holders.of(namespace) if org.hex() not in seen]
    return sorted(org_names(call).get(org, org.hex()) for org in unseen)


async def issue_certificate(
    call: Call,
    ids: Sequence[DeltaId],
    receipts: Mapping[DeltaId, Rows],
    *,
    case: str = "",
    requests: Sequence[CertifiedRequest] = (),
    report_digest: str = "",
    unsearched: Sequence[str] = (),
) -> Certificate:
    """Signs, with the node's key, what `collect_receipts` found for the erased among these ids.

    `unsearched` are the actions of pending writes that could not be searched.
    """
    node = call.node
    issuer = node.trust.chain_of(node.own.record)
    key = node.signers.find(issuer.key.digest) if issuer else None
    if issuer is None or key is None:
        raise StateError("this node has no key to sign a certificate", hint="see `hive doctor`")
    nodes: dict[str, dict[str, str]] = {}
    cited = {issuer.leaf: None}
    departed, former_members = departures(node.trust), set[str]()

    def entry(id: DeltaId) -> CertifiedEntry:
        held = erasable(node.store, id)
        rows = receipts.get(id) or ({} if held else _of_holders(_saved(call, id)))
        state = "forgotten" if rows else "not_forgotten" if held else "not_stored"
        unknown = orgs_without_known_nodes(call, held.delta.header.namespace, rows) if held else []
        # A former member can never sign a receipt, so it is named instead of awaited. It keeps
        # what it wrote itself, so such an entry stays outstanding.
        author = node.trust.org_of(RecordId(held.delta.header.leaf)) if held else None
        gone = {each.name for org, each in departed.items() if org != author}
        former_members.update(gone & {*unknown, *(row["org_name"] for row in rows.values())})
        unknown = [name for name in unknown if name not in gone]
        found = CertifiedEntry(
            id=id.hex(), state=state, receipts=[], unconfirmed={}, orgs_without_known_nodes=unknown
        )
        for holder, row in sorted(rows.items()):
            if row["org_name"] in gone:
                continue
            nodes[holder] = {name: row[name] for name in ("name", "org_name", "region")}
            if author and author in departed and row["org"] == author.hex():
                found["unconfirmed"][holder] = "kept_by_former_member"
                continue
            if not _is_provable(call, row):
                found["unconfirmed"][holder] = "not_asked" if "receipt" in row else row["state"]
                continue
            receipt = row["receipt"]
            if node.records.is_revoked(record := RecordId(bytes.fromhex(receipt["node_record"]))):
                found["unconfirmed"][holder] = "revoked"
                continue
            cited[record] = None
            found["receipts"].append(
                {
                    "node": holder,
                    "node_record": receipt["node_record"],
                    "at_ms": receipt["at_ms"],
                    "signature": receipt["signature"],
                }
            )
        return found

    entries = await paced_map(entry, ids)
    entries += [
        CertifiedEntry(
            id=id, state="not_searched", receipts=[], unconfirmed={}, orgs_without_known_nodes=[]
        )
        for id in unsearched
    ]
    records = needed_records(node.trust, cited, node.store.record)
    certificate = Certificate(
        format=FORMAT,
        case=case,
        issued_at_ms=clocks.read().wall_us // 1_000,
        issuer_record=issuer.leaf.hex(),
        is_complete=is_complete(entries),
        from_roster=node.governance.is_enabled,
        former_members=sorted(former_members),
        requests=list(requests),
        nodes=nodes,
        entries=entries,
        report_digest=report_digest,
        records=[base64.b64encode(each).decode() for each in records],
        signature="",
    )
    signature = await trio.to_thread.run_sync(
        lambda: key.signer.sign(LABEL, signed_digest(certificate))
    )
    return {**certificate, "signature": signature.hex()}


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
