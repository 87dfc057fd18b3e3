"""Collects erasure receipts from the holders of deltas, and issues certificates of them.

Receipts are kept in the store, so a holder stays confirmed after it goes offline. A receipt ends
with the key that signed it, so the holder is asked again after a rotation.
"""

from __future__ import annotations

import base64
import json
from collections import defaultdict
from collections.abc import Container, Iterator, Mapping, Sequence
from typing import Annotated, Final

import trio

from hive.api.calls.call import Call
from hive.api.calls.schema import Range
from hive.api.erasure.certificates import (
    FORMAT,
    FORMAT_WITH_RETIRED,
    HEADERS_KEEP,
    LABEL,
    ONLY_ON_RETIRED,
    SCOPE_GAP,
    Certificate,
    CertifiedEntry,
    CertifiedRequest,
    RetiredNode,
    is_complete,
    signed_digest,
)
from hive.api.erasure.copies import COPY_MAY_EXIST, was_copied_without_link
from hive.api.erasure.holders import Holders
from hive.api.erasure.scope_gaps import Gap
from hive.api.projects.erasure import all_copies, has_former_copy
from hive.api.roster_gaps import warn_of_roster_gaps
from hive.errors import StateError
from hive.memory.deltas.log import Held, State
from hive.memory.life_cycle import BodyState
from hive.memory.proofs.bundle import needed_records
from hive.node import clocks
from hive.node.concurrency import turns
from hive.node.concurrency.pacing import paced_map
from hive.node.erasure.former_holders import former_holder_labels, former_holder_warnings
from hive.node.erasure.remains import remains_of, versions_of
from hive.node.presentation.labels import NodeLabels
from hive.node.presentation.views import View
from hive.node.standbys.kinds.receipts import UNANSWERED, ErasureReceipts
from hive.protocol.erasure.receipts import NOT_A_HOLDER, AskHolder, HolderAnswer, erasable
from hive.protocol.ports import PutMeta, StoreReader, is_dropped, noted
from hive.protocol.roster.members import Member
from hive.protocol.roster.nodes import RosterEntry
from hive.trust.identity.departures import departures
from hive.trust.records import OrgRecord
from hive.wire.clock import SECOND_US
from hive.wire.ids import DeltaId, RecordId

ASKED_AT_ONCE: Final = 32
ASKED_OF_ONE_AT_ONCE: Final = 4
RETIRED: Final = "retired"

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
    return ErasureReceipts.prefix + id.hex()


def _saved(call: Call, id: DeltaId, *, without_own: bool = False) -> Rows:
    found: Rows = noted(call.node.store, _key(id), json.loads) or {}
    if without_own:
        found.pop(call.node.own.inception.hex(), None)
    return found


def _signer_of(row: View) -> RecordId:
    return RecordId(bytes.fromhex(row["receipt"]["node_record"]))


def _is_confirmed(call: Call, row: View) -> bool:
    """Whether a row has a receipt whose key is not known to be revoked or rotated."""
    return "receipt" in row and not call.node.records.is_revoked(_signer_of(row))


def _is_provable(call: Call, row: View) -> bool:
    """Whether a row is confirmed, and this node still has the record that verifies its receipt."""
    if not _is_confirmed(call, row):
        return False
    id = _signer_of(row)
    return bool(call.node.trust.recalled(id) or call.node.store.record(id))


async def with_remains(
    call: Call, ids: Sequence[DeltaId], *, with_forgotten: bool = False
) -> list[DeltaId]:
    """Adds the versions and parts that these memories still have, so that a proof shows them.

    `with_forgotten` also adds the versions that another forget has named. An edit that shares a
    forgotten text is not added, because each holder's receipt for that text covers it. Copies in
    other namespaces have other holders, so they are added even if they are erased.
    """
    versions_by_id = await versions_of(call.node, ids)
    versions = versions_by_id.values()
    remains = await remains_of(call.node, (each.id for each in versions if not each.is_forgotten))
    named = [x.id for x in versions if x.body == BodyState.FORGOTTEN and not x.is_cut_off]
    added = [*(each.delta.id for each in remains), *(named if with_forgotten else ())]
    stored = filter(
        None, await paced_map(call.node.store.delta, dict.fromkeys([*ids, *versions_by_id]))
    )
    for copies in await all_copies(call, list(stored)):
        added += [held.delta.id for held in copies.deltas.values()]
    return list(dict.fromkeys([*ids, *added]))


async def collect_receipts(
    call: Call, erased: Sequence[Held], wait_s: int, pending_writes: Sequence[Held] = ()
) -> dict[DeltaId, Rows]:
    """Asks each holder about the deltas that it has not confirmed, until it fails to answer.

    A row of the result has no receipt by a revoked key.
    """
    namespaces = {held.delta.header.namespace for held in erased}
    orgs = {org for name in namespaces for org in call.node.access.holders.of(name)}
    await warn_of_roster_gaps(call, orgs)
    holders = Holders(call)
    pending = {held.delta.id for held in pending_writes}
    await holders.check_renewals(wait_s)
    # A saved receipt of this node can become untrue, as after a failover or a late edit.
    unerased = {x.delta.id for x in erased if await call.node.storage.eraser.needs_pass(x)}
    erased = [*erased, *pending_writes]
    names, labels = org_names(call), NodeLabels(call.node.trust)
    limiter, silent = trio.CapacityLimiter(ASKED_AT_ONCE), set[RosterEntry]()
    found: dict[DeltaId, Rows] = {held.delta.id: {} for held in erased}
    questions: dict[RosterEntry, list[Held]] = defaultdict(list)
    writes: list[PutMeta] = []

    def saved(held: Held) -> Rows:
        return _saved(call, held.delta.id, without_own=held.delta.id in unerased)

    def plan(held: Held) -> None:
        earlier, header = saved(held), held.delta.header
        is_pending = held.delta.id in pending
        for holder in holders.of_pending_write(header.writer) if is_pending else holders.of(header):
            node = holder.member.node
            # An expired node is asked in any case: an answer shows that it was renewed.
            is_left_out = holder.is_removed and holders.left_before(node, header)
            if not is_left_out and not _is_provable(call, earlier.get(node.hex(), {})):
                questions[holder].append(held)

    async def ask(holder: RosterEntry, queue: Iterator[Held]) -> None:
        member = holder.member
        label = labels.label(member.org, member.name, member.node)
        for held in queue:
            answer = HolderAnswer("no_answer")
            async with limiter:
                if holder not in silent:
                    answer = await _ask(call, holder, held, wait_s)
            if answer.state == "no_answer":
                silent.add(holder)
            is_clone = held.delta.id in pending and member.node != held.delta.header.writer
            if is_clone and answer.state == "not_stored":  # its copy predates the write
                answer = HolderAnswer(NOT_A_HOLDER)
            row = _row(member, names.get(member.org, ""), answer)
            found[held.delta.id][member.node.hex()] = row | {"label": label}

    def merge(held: Held) -> None:
        rows = found[held.delta.id]
        earlier = saved(held)  # a concurrent call may have added receipts
        for node, row in earlier.items():
            rows[node] = _merged(call, row, rows.get(node))
        for node, row in list(rows.items()):
            is_silent = row["state"] in UNANSWERED and "receipt" not in row
            if is_silent and holders.left_before(bytes.fromhex(node), held.delta.header):
                del rows[node]
        if rows != earlier:
            writes.append(PutMeta(_key(held.delta.id), json.dumps(rows).encode()))
        found[held.delta.id] = _reported(call, holders, rows)

    await paced_map(plan, erased)
    with turns.waiting():
        async with trio.open_nursery() as nursery:
            for holder, asked in questions.items():
                queue = iter(asked)
                for _ in asked[:ASKED_OF_ONE_AT_ONCE]:
                    nursery.start_soon(ask, holder, queue)
    async with call.shared.editing:
        await paced_map(merge, erased)
        if writes:
            await trio.to_thread.run_sync(call.node.store.apply, writes)
            call.node.kinds.receipts.publish(writes)
    return found


def _merged(call: Call, earlier: View, new: View | None) -> View:
    """A holder's row after a new answer, or after a request in which it was not asked.

    A receipt of a revoked key stays beside the new state, to show that the node had confirmed.
    """
    if new and "receipt" in new:
        return new
    is_silent = new is None or new["state"] in UNANSWERED
    if _is_confirmed(call, earlier) or (is_silent and earlier["state"] == NOT_A_HOLDER):
        return earlier
    return earlier | (new or {"state": "not_asked"})


def _reported(call: Call, holders: Holders, rows: Rows) -> Rows:
    """The holders among saved rows, with the retired ones marked and without revoked receipts."""
    found: Rows = {}
    for node, saved in rows.items():
        if saved["state"] == NOT_A_HOLDER:
            continue
        row = found[node] = dict(saved)
        if _is_provable(call, row):
            continue
        if retired := holders.retirement(holders.entry_of(row)):
            row.update(state=RETIRED, reason=retired.reason, retired_at_ms=retired.at_ms)
            row["had_confirmed"] = row.pop("receipt", None) is not None
        elif "receipt" in row and not _is_confirmed(call, row):
            del row["receipt"]
            row["state"] = "not_asked" if row["state"] == "erased" else row["state"]
    return found


def orgs_without_known_nodes(
    call: Call, namespace: str, rows: Rows, known: Container[bytes] | None = None
) -> list[str]:
    """The names of the holding organisations of which no node could be asked.

    `known` is `Holders.orgs_with_known_nodes`, if the caller has it.
    """
    known = Holders(call).orgs_with_known_nodes() if known is None else known
    asked = {row["org"] for row in rows.values() if row["state"] != RETIRED}
    holding = call.node.access.holders.of(namespace)
    unseen = [org for org in holding if org not in known and org.hex() not in asked]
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
    gaps: Sequence[Gap] = (),
) -> Certificate:
    """Signs, with the node's key, what `collect_receipts` found for the erased among these ids.

    `unsearched` are the actions of pending writes that could not be searched.
    """
    node = call.node
    issuer = node.trust.chain_of(node.own.record)
    key = node.signers.find(issuer.key.digest) if issuer else None
    if issuer is None or key is None:
        raise StateError("this node has no key to sign a certificate", hint="see `hive doctor`")
    call.warnings += former_holder_warnings(node.home, node.store, node.own.org)
    if node.trust.own_exits():
        call.warnings.append(
            "this organisation is no longer a member, so its nodes' receipts do not count and "
            "no certificate can be complete. Run `hive compact` and `hive subject find` on each"
        )
    left_behind = former_holder_labels(node.home, node.store, node.own.org)
    contents = _Contents(call)
    entries = await paced_map(lambda id: contents.entry(id, receipts.get(id)), ids)
    entries += map(contents.unsearched_entry, unsearched)
    entries += [_empty_entry(gap.id, f"{SCOPE_GAP}{gap.cause}:{gap.prefix}") for gap in gaps]
    records = needed_records(node.trust, [issuer.leaf, *contents.cited], node.store.record)
    certificate = Certificate(
        format=FORMAT,
        case=case,
        issued_at_ms=clocks.read().wall_us // 1_000,
        issuer_record=issuer.leaf.hex(),
        is_complete=is_complete(entries),
        from_roster=node.governance.is_enabled,
        former_members=sorted(contents.former_members | left_behind),
        requests=list(requests),
        nodes=contents.nodes,
        entries=entries,
        report_digest=report_digest,
        records=[base64.b64encode(each).decode() for each in records],
        signature="",
    )
    if contents.retired:
        certificate["format"] = FORMAT_WITH_RETIRED
        certificate["retired_nodes"] = sorted(
            contents.retired.values(), key=lambda each: (each["retired_at_ms"], each["node"])
        )
    signature = await trio.to_thread.run_sync(
        lambda: key.signer.sign(LABEL, signed_digest(certificate))
    )
    return {**certificate, "signature": signature.hex()}


class _Contents:
    """Makes a certificate's entries, and collects the nodes and records that they mention."""

    def __init__(self, call: Call) -> None:
        self._call, self._holders = call, Holders(call)
        self._known_orgs = self._holders.orgs_with_known_nodes()
        self._departed = departures(call.node.trust)
        self.nodes: dict[str, dict[str, str]] = {}
        self.retired: dict[str, RetiredNode] = {}
        self.former_members: set[str] = set()
        self.cited: dict[RecordId, None] = {}

    def entry(self, id: DeltaId, collected: Rows | None) -> CertifiedEntry:
        call, held = self._call, erasable(self._call.node.store, id)
        rows = collected or ({} if held else _reported(call, self._holders, _saved(call, id)))
        state = "forgotten" if rows else "not_forgotten" if held else "not_stored"
        unknown, author = list[str](), None
        if held:
            header = held.delta.header
            unknown = orgs_without_known_nodes(call, header.namespace, rows, self._known_orgs)
            author = call.node.trust.org_of(RecordId(header.leaf))
        elif rows and all(row["state"] == RETIRED for row in rows.values()):
            state = ONLY_ON_RETIRED
        # A former member can never sign a receipt, so it is named instead of awaited. It keeps
        # what it wrote itself, so such an entry stays outstanding.
        gone = {each.name for org, each in self._departed.items() if org != author}
        self.former_members |= gone & {*unknown, *(row["org_name"] for row in rows.values())}
        found = _empty_entry(id.hex(), state)
        found["orgs_without_known_nodes"] = [name for name in unknown if name not in gone]
        for _, row in sorted(rows.items()):
            if row["state"] == RETIRED:
                self._name_retired(row)
            elif row["org_name"] not in gone:
                self._add_holder(found, row)
        if held and (was_copied_without_link(call, held) or has_former_copy(call, held)):
            found["unconfirmed"][call.node.own.inception.hex()] = COPY_MAY_EXIST
        return found

    def unsearched_entry(self, id: str) -> CertifiedEntry:
        """A pending write whose node did not send its content. A retired node never will."""
        call = self._call
        action = call.node.approvals.action(bytes.fromhex(id))
        holders = self._holders.of_pending_write(action.proposal.node) if action else []
        if not (holders and all(map(self._holders.retirement, holders))):
            return _empty_entry(id, "not_searched")
        names, answer = org_names(call), HolderAnswer("revoked")
        members = (each.member for each in holders)
        rows = {x.node.hex(): _row(x, names.get(x.org, ""), answer) for x in members}
        for row in _reported(call, self._holders, rows).values():
            self._name_retired(row)
        return _empty_entry(id, ONLY_ON_RETIRED)

    def _add_holder(self, entry: CertifiedEntry, row: View) -> None:
        holder = row["node"]
        described = {name: row[name] for name in ("name", "org_name", "region")}
        self.nodes[holder] = described | {"headers_keep": HEADERS_KEEP}
        if bytes.fromhex(row["org"]) in self._departed:
            entry["unconfirmed"][holder] = "kept_by_former_member"
        elif not _is_provable(self._call, row):
            entry["unconfirmed"][holder] = "not_asked" if "receipt" in row else row["state"]
        else:
            receipt = row["receipt"]
            self.cited[_signer_of(row)] = None
            entry["receipts"].append(
                {
                    "node": holder,
                    "node_record": receipt["node_record"],
                    "at_ms": receipt["at_ms"],
                    "signature": receipt["signature"],
                }
            )

    def _name_retired(self, row: View) -> None:
        first = RetiredNode(
            node=row["node"],
            name=row["name"],
            org_name=row["org_name"],
            reason=row["reason"],
            retired_at_ms=row["retired_at_ms"],
            entry_count=0,
            confirmed_count=0,
        )
        named = self.retired.setdefault(row["node"], first)
        named["entry_count"] += 1
        named["confirmed_count"] += row["had_confirmed"]


def _empty_entry(id: str, state: str) -> CertifiedEntry:
    return CertifiedEntry(
        id=id, state=state, receipts=[], unconfirmed={}, orgs_without_known_nodes=[]
    )


async def _ask(call: Call, holder: RosterEntry, held: Held, wait_s: int) -> HolderAnswer:
    node, member, peer = call.node, holder.member, holder.peer
    if peer != node.own.peer:
        if holder.is_removed:
            return HolderAnswer("revoked")
        name = held.delta.header.namespace
        is_holder = member.org in node.access.holders.of(name) and node.access.may_be_in(
            (member.region,), name
        )
        was_holder = node.access.is_former_holder(member.org, member.region, held.delta.header)
        if call.node.address is None or not (is_holder or was_holder):
            return HolderAnswer("not_asked")
    answer = await call.node.driver.ask(AskHolder(peer, held, wait_s * SECOND_US))
    return answer if isinstance(answer, HolderAnswer) else HolderAnswer("not_asked")


def _row(member: Member, org_name: str, answer: HolderAnswer) -> View:
    row: View = {
        "node": member.node.hex(),
        "name": member.name,
        "org": member.org.hex(),
        "org_name": org_name,
        "region": member.region,
        "generation": member.generation,
        "not_after_ms": member.not_after_ms,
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
