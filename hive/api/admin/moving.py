"""Operator operations before and after a move; `hive.moving` does the move."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from typing import Annotated, Final, NotRequired, TypedDict

import trio

from hive.api.admin.agents import agent_page
from hive.api.calls.arguments import Id
from hive.api.calls.call import Call
from hive.api.calls.operation import operation
from hive.api.calls.pacing import paced_map, to_base64
from hive.api.coordination.listings import displaced_ids
from hive.api.cut_off.lookup import restorable
from hive.api.cut_off.restoring import restored_as
from hive.errors import DAMAGED_HINT, MalformedFrame, NotFound, StateError, StoreDamaged, StoreError
from hive.federation.file import orgs_of
from hive.lazy_dataclass import dataclass
from hive.memory.deltas.delta import ACTION_OF, PERMANENT_KINDS, Delta, Kind
from hive.memory.deltas.log import State
from hive.memory.moved import original_body
from hive.memory.proofs.bundle import parse_bundle_untrusted, write_bundle
from hive.memory.reissue import origins_of
from hive.node import views
from hive.node.coordination.requests import is_coordinated
from hive.node.coordination.table import key_of
from hive.node.home import ROOT
from hive.node.identity.agent_table import AgentFilter
from hive.node.inventory.stored import lost_in_move
from hive.node.monitoring.recovery import unconfirmed_members
from hive.node.node import Node
from hive.node.outbox.families import Families
from hive.node.views import View
from hive.protocol.ports import is_dropped
from hive.protocol.state.confirmation import CONFIRM_HINT
from hive.trust.links import keys_of
from hive.trust.offline_recall import RECALL_DAYS, recall_days
from hive.trust.records import RootRecord
from hive.wire.ids import DeltaId, RecordId

AGENT_PAGE_COUNT: Final = 1_000


class Survey(TypedDict):
    """What a move would take along."""

    owned: Annotated[list[str], "The organisation's namespace prefixes."]
    namespaces: Annotated[dict[str, int], "The number of entries to move in each."]
    kinds: Annotated[dict[str, int], "The same entries by kind."]
    actions: Annotated[int, "The capability bits that writing them needs."]
    agents: list[View]
    org: str
    region: str
    is_personal: Annotated[bool, "The home holds the root of a federation of one organisation."]
    foreign_count: Annotated[int, "Other organisations' entries, which stay behind."]
    pending_count: Annotated[int, "Writes that await approval, which are lost."]
    regions: Annotated[NotRequired[list[str]], "The organisation's regions; empty means all."]
    recall_days: Annotated[NotRequired[int], "The offline window that the node's record states."]
    is_issuer: Annotated[NotRequired[bool], "The node holds the organisation's issuer key."]
    dropped: Annotated[NotRequired[list[str]], "What this home has that a move does not keep."]


@dataclass(frozen=True, slots=True)
class Inventory:
    """The deltas that a home's organisation wrote."""

    ids: list[DeltaId]
    """All of them, oldest first."""
    erased: set[DeltaId]
    """Those that are forgotten or expired, even if a sweep has yet to remove their bodies."""
    survey: Survey
    queued: Sequence[Delta] = ()
    """The outbox, oldest first. Its forgets count in `forgotten`."""
    forgotten: frozenset[DeltaId] = frozenset()


@operation(read_only=True)
async def move_survey(call: Call) -> Survey:
    """Count what `hive join --move` would move. Fails if this home cannot be moved."""
    return (await take_inventory(call)).survey


async def take_inventory(call: Call) -> Inventory:
    """Reads every delta. Raises a `HiveError` if a move would lose something."""
    node = call.node
    await node.outbox.review()
    await _require_movable(call)
    outbox, foreign_count = list(node.outbox.entries.values()), 0
    forgotten = {DeltaId(id) for each in outbox for id in getattr(each.body, "targets", ())}
    found: dict[DeltaId, tuple[int, str, int]] = {}
    erased, updates = set[DeltaId](), set[DeltaId]()
    keys: dict[str, dict[str, None]] = {}
    for head in (head for name in node.store.namespaces() for head in node.store.heads(name)):
        last = node.store.delta(head.delta)
        org = node.trust.org_of(RecordId(last.delta.header.leaf)) if last else node.own.org
        if org is None:
            raise StoreDamaged(f"an author in {head.namespace} is unknown", hint=DAMAGED_HINT)
        if org != node.own.org:
            foreign_count += head.sequence
            continue
        count = 0
        for count, held in enumerate(views.log_of(node.store, head), 1):
            if not count % 128:
                await trio.lowlevel.checkpoint()
            if held.state is State.VOID:
                continue
            id, header = held.delta.id, held.delta.header
            found[id] = header.hlc, header.namespace, header.kind
            if header.kind in PERMANENT_KINDS:  # forgets and read logs stay among the originals
                continue
            if header.kind == Kind.SUPERSEDE:
                updates.add(id)
            is_over = node.retention.has_ended(header) or is_dropped(node.store, held)
            if held.state is State.FORGOTTEN:
                forgotten.add(id)
            if id in forgotten or is_over:
                erased.add(id)
            elif views.body_of(held.delta) is None:
                raise StoreDamaged(
                    f"the content of {id.hex()[:12]} is unreadable", hint=DAMAGED_HINT
                )
            elif is_coordinated(node, head.namespace) and (key := key_of(node, held)) is not None:
                keys.setdefault(head.namespace, {})[key] = None
        if count != head.sequence:
            raise StoreDamaged(f"a log in {head.namespace} is damaged", hint=DAMAGED_HINT)
    await node.key_order.settle(node.store.namespaces())
    erased.update(id for id in found if id in node.graph.uncommitted)
    for namespace, names in keys.items():
        erased.update(await displaced_ids(call, namespace, list(names)))
    while updates:  # an expiry or a forget may be about to erase other versions too
        life = await node.lives.of(updates.pop(), whole=True)
        erased.update(set(life.stored_ids).difference(life.history()))
        updates.difference_update(each.id for each in life.versions)
    moving = [found[id] for id in found if id not in erased and found[id][2] not in PERMANENT_KINDS]
    queued = [each.held.delta for each in outbox if each.write.kind != Kind.FORGET]
    erased.update(each.id for each in queued if node.retention.has_ended(each.header))
    families = await Families(node.lives, node.own.org, outbox, forgotten).all()
    versions = (families[each.id].life.get(each.id) for each in outbox if each.content)
    erased.update(each.id for each in versions if each and each.is_forgotten)
    moving += [(0, x.header.namespace, x.header.kind) for x in queued if x.id not in erased]
    orgs = [each.record for each in orgs_of(node.trust) if each.record.inception == node.own.org]
    carried = {each.write.action for each in outbox}
    kinds = Counter(Kind(kind) for _, _, kind in moving)
    own, issuer = node.trust.recalled(node.own.record), node.identity.issuer_service
    survey = Survey(
        owned=list(dict.fromkeys(name for each in orgs for name in each.namespaces)),
        namespaces=dict(Counter(namespace for _, namespace, _ in moving)),
        kinds={kind.name.lower(): count for kind, count in sorted(kinds.items())},
        actions=sum(ACTION_OF[kind] for kind in kinds),
        agents=await all_agents(node),
        org=orgs[-1].name,
        region=node.own.region,
        is_personal=_is_personal(node),
        foreign_count=foreign_count,
        regions=list(orgs[-1].regions),
        recall_days=recall_days(own.record) if own else RECALL_DAYS,
        is_issuer=issuer.is_open or issuer.closed is not None,
        dropped=lost_in_move(node.home.path, node.store),
        pending_count=sum(
            bool(bodies) and id not in carried for id, _, bodies in node.approvals.held_writes()
        ),
    )
    ids = sorted(found, key=lambda id: (found[id][0], id))
    return Inventory(ids, erased, survey, queued, frozenset(forgotten))


async def all_agents(node: Node) -> list[View]:
    page = await agent_page(node, AgentFilter(), AGENT_PAGE_COUNT)
    agents: list[View] = page["agents"]
    while page["next"]:
        page = await agent_page(node, AgentFilter(after=page["next"]), AGENT_PAGE_COUNT)
        agents += page["agents"]
    return agents


def _is_personal(node: Node) -> bool:
    root_keys = [key for each in node.trust.records_of(RootRecord) for key in keys_of(each.record)]
    has_root = ROOT in node.keyring.names() and node.keyring.signer(ROOT).public in root_keys
    return has_root and node.trust.org_count == 1


async def _require_movable(call: Call) -> None:
    node = call.node
    if any(each.write.refusal for each in node.outbox.entries.values()):
        raise StateError(
            "the outbox has refused writes, which a move would erase",
            hint="save them with `hive outbox list --json`, then `hive outbox discard` them",
        )
    if unconfirmed_members(node)[0]:
        raise StateError("this home was restored, and may lack revocations", hint=CONFIRM_HINT)
    if node.settings.postgres_url:
        raise StateError(
            "this home has a Postgres copy, which forgets would no longer reach",
            hint="remove `postgres_url` from config.toml and drop the database, then try again",
        )
    if await restorable(call, "", lambda delta: not restored_as(call, delta), 1):
        raise StateError(
            "this home keeps cut-off entries, which a move would erase",
            hint="see `hive cut-off list`, then `hive cut-off restore` or `hive cut-off drop` them",
        )


@operation(read_only=True)
async def originals_bundle(
    call: Call,
    ids: Annotated[Sequence[Id], "Only these, by their old or new ids."] = (),
    part: Annotated[int, "The `next` of the previous part."] = 0,
) -> View:
    """Export what was moved here as it was first signed, for verification in the old federation."""
    files = call.node.home.originals
    if not files:
        raise NotFound("this home keeps no originals", hint="`hive join --move` creates them")
    reissues = await paced_map(call.find, ids)
    wanted = {origin.id for each in reissues for origin in origins_of(each.delta.header)}
    for number in range(max(0, part), len(files)):
        try:
            content = await trio.Path(files[number]).read_bytes()
            kept = await trio.to_thread.run_sync(parse_bundle_untrusted, content)
        except MalformedFrame as error:
            hint = "put back this file from a backup of the home"
            raise StoreError(f"{files[number]}: {error}", hint=hint) from None
        if selected := [each for each in kept.deltas if not ids or each.id in wanted]:
            deltas = await paced_map(lambda each: _with_body(call, each), selected)
            records = [each.to_bytes() for each in kept.records]
            made = await trio.to_thread.run_sync(write_bundle, records, deltas)
            following = number + 1 if number + 1 < len(files) else 0
            return {"bundle": await to_base64(made), "count": len(deltas), "next": following}
    if part:
        return {"bundle": "", "count": 0, "next": 0}
    raise NotFound("none of these ids was moved here", hint="export them without --originals")


def _with_body(call: Call, original: Delta) -> Delta:
    """The original with its body, if a reissue still has the content."""

    def former_ids(id: DeltaId) -> list[DeltaId]:
        header = call.node.history.header_of(id)
        return [origin.id for origin in origins_of(header)] if header else []

    for held in filter(None, map(call.get, call.node.store.reissues_of(original.id))):
        copy = views.body_of(call.node.retention.as_of_now(held).delta)
        if copy and (body := original_body(original.header, copy, former_ids)):
            call.disclose(held.delta.header.namespace, [held.delta.id])
            return replace(original, body=body)
    return original
